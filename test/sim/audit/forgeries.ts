// Falsifies the last export of a site, which signs the result with its own keys. Each forgery
// states whether a partner's export proves it.

import type { Hash } from '../../../protocol/base/ids.ts'
import { unpack } from '../../../protocol/base/record.ts'
import { draft } from '../../../protocol/base/tables.ts'
import { tileWidth } from '../../../protocol/base/tiles.ts'
import { microcredits } from '../../../protocol/base/units.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import { issueStatement } from '../../../protocol/rules/ledger/ledger.ts'
import { stateOf } from '../../../protocol/rules/ledger/snapshot.ts'
import { signedAgain } from '../actors/liars.ts'
import { bookLines } from '../checks/book-lines.ts'
import type { Random } from '../random.ts'
import { must } from '../site/identity.ts'
import { entriesOf, entriesWith, replayedEntries, type Entry, type Export } from './exports.ts'

interface Scene {
  /** A dated, unpruned export of what is on the site's disk. */
  readonly own: Export
  readonly partner: Export
  readonly random: Random
}

interface Forgery {
  readonly forged: Export
  /** The invariant for which the site must be named, if the files prove the forgery. */
  readonly rule: string | undefined
  /** The end of the shortest period that the forgery affects. */
  readonly untilEpochMs: number
}

/** Returns undefined if the ledger offers nothing to falsify in this way. */
type Forger = (scene: Scene) => Forgery | undefined

export const forgers: Readonly<Record<string, Forger>> = {
  truncations: (scene) => hide(scene, () => false),
  omissions: (scene) =>
    hide(scene, ({ from, to }) => to === '*' || ![from, to].includes(scene.partner.site)),
  'backdated truncations': disguised(({ forged, untilEpochMs }) => ({
    ...forged.moment!,
    at: untilEpochMs - 1,
  })),
  'unconfirmed truncations': disguised(({ forged }) => ({ ...forged.moment!, confirmed: [] })),
  'undated truncations': disguised(() => undefined),
  rewrites: rewrite,
  'false snapshots': falsifySnapshot,
  'dropped decisions': dropDecisions,
}

/** Selects a statement of the site's current epoch that the partner's export has. */
function pickDelivered({ own, partner, random }: Scene): Entry | undefined {
  const delivered = replayedEntries(partner).filter(
    ({ from, to, e }) =>
      from === own.site && to === partner.site && e === own.identity.signer.epoch,
  )
  return delivered.length > 0 ? random.pick(delivered) : undefined
}

/** Removes a statement, and the later entries that are not to be kept. */
function hide(scene: Scene, isKept: (entry: Entry) => boolean): Forgery | undefined {
  const { own, partner } = scene
  const hidden = pickDelivered(scene)
  if (!hidden) return undefined
  const first = own.notes.indexOf(hidden.note)
  const notes = entriesOf(own).flatMap((one, index) =>
    index < first || isKept(one) ? one.note : [],
  )
  const { at, confirmed } = own.moment!
  const rule = hidden.at < at && confirmed.includes(partner.site) ? 'I3' : undefined
  return { forged: { ...own, notes }, rule, untilEpochMs: hidden.at + 1 }
}

/** The site avoids signing that its truncated export is complete. */
function disguised(momentOf: (forgery: Forgery) => Export['moment']): Forger {
  return (scene) => {
    const plain = hide(scene, () => false)
    return (
      plain && { ...plain, forged: { ...plain.forged, moment: momentOf(plain) }, rule: undefined }
    )
  }
}

/** The export ends with the changed statement, so that it is valid by itself. */
function rewrite(scene: Scene): Forgery | undefined {
  const { own } = scene
  const original = pickDelivered(scene)
  if (!original) return undefined
  const index = own.notes.indexOf(original.note)
  // The site no longer has a key that it has replaced.
  if (
    entriesOf(own)
      .slice(index)
      .some(({ kind, from }) => kind === 'key' && from === own.site)
  )
    return undefined
  const changed = signedAgain(own.machine, original.note, ({ at }) => ({ at: at + 1 }))
  const notes = [...own.notes.slice(0, index), changed]
  return { forged: { ...own, notes, moment: undefined }, rule: 'I2', untilEpochMs: original.at + 1 }
}

/** Raises the partner's debt in a new snapshot, and prunes the entries that would disprove it. */
function falsifySnapshot({ own, partner }: Scene): Forgery | undefined {
  const { machine, identity, moment } = own
  const view = draft<CoreTables>(machine.disk.load())
  const key = `${own.site}>${partner.site}`
  const account = view.get('ledgerAccounts', key)
  if (!account) return undefined
  view.put('ledgerAccounts', key, { ...account, posted: microcredits(account.posted + 1n) })
  const notes = [...own.notes]
  const place = { to: '*', at: moment!.at } as const
  const issue = (body: Parameters<typeof issueStatement>[2]): void =>
    void notes.push(must(issueStatement(view, identity.signer, body)).note)
  // Only whole bundles can be pruned.
  while (notes.length < tileWidth)
    issue({ ...place, kind: 'digest', day: notes.length, count: 0, root: '0'.repeat(64) as Hash })
  const size = notes.length
  const lines = bookLines(
    view,
    Array.from(machine.disk.records('archive'), ([name, text]) => [name, unpack(text)]),
  )
  issue({ ...place, kind: 'snapshot', size, state: stateOf(lines) })
  const snapshots = new Map([[size, `${lines.join('\n')}\n`]])
  const known = new Set(partner.notes)
  const isProven =
    partner.prunedBelow === 0 && entriesWith(own, partner.site).every(({ note }) => known.has(note))
  return {
    forged: { ...own, notes, snapshots, prunedBelow: size - (size % tileWidth) },
    rule: isProven ? 'I4' : undefined,
    untilEpochMs: 1,
  }
}

function dropDecisions({ own, random }: Scene): Forgery | undefined {
  const recorded = own.decisions.filter(({ id }) =>
    entriesOf(own).some(
      ({ from, e, note }) =>
        from === own.site && e === own.identity.signer.epoch && note.includes(id),
    ),
  )
  if (recorded.length === 0) return undefined
  const decisions = own.decisions.slice(0, random.pick(recorded).index)
  return { forged: { ...own, decisions }, rule: 'I14', untilEpochMs: 1 }
}
