// Publishes a simulated site's log: durable heads with the proofs that a witness requested, and
// receipts. Also replays another site's log.

import { snapshotStateAt } from '../../../protocol/accounting/verify/pruned-log.ts'
import { formatCheckpoint, parseCheckpoint } from '../../../protocol/base/checkpoint.ts'
import { toHex, type KeyPair } from '../../../protocol/base/crypto.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import {
  consistencyProof,
  frontierAt,
  inclusionProof,
  root,
} from '../../../protocol/base/merkle.ts'
import { parseNote, signNote, type Signer } from '../../../protocol/base/note.ts'
import { formatTlogProof } from '../../../protocol/base/tlog-proof.ts'
import type { Effect, Included } from '../../../protocol/machine/model/effects.ts'
import type { EventOf } from '../../../protocol/machine/model/events.ts'
import type { StoredReceipt } from '../../../protocol/machine/model/log-records.ts'
import { receiptsPerMessage, type MessageOf } from '../../../protocol/machine/model/messages.ts'
import { findUnclosedPeer, whyUnderstated } from '../../../protocol/rules/audit/allocations.ts'
import { openReplay } from '../../../protocol/rules/audit/replay.ts'
import { loadLedger } from '../../../protocol/rules/ledger/snapshot.ts'
import { logOrigin } from '../../../protocol/rules/ledger/statement.ts'
import {
  entryKey,
  nodeKey,
  numberKey,
  type LedgerHead,
} from '../../../protocol/rules/ledger/tables.ts'

type Read = (table: string, key: string) => unknown

/** Returns undefined if the disk is behind the requested size. */
export function headShown(
  read: Read,
  logKey: KeyPair,
  { known, also }: Pick<Extract<Effect, { kind: 'sendHead' }>, 'known' | 'also'>,
): MessageOf<'head'> | undefined {
  const head = read('ledgerHead', 'head') as LedgerHead | undefined
  const size = head?.frontier.size ?? 0
  if (!head || Math.max(known, also) > size) return undefined
  const name = logOrigin(head.site, head.federation, head.epoch)
  const text = formatCheckpoint({ origin: name, size, rootHash: root(head.frontier) })
  const nodeAt = (level: number, index: number): Uint8Array =>
    read('ledgerNodes', nodeKey(level, index)) as Uint8Array
  const proofFrom = (from: number): string[] => consistencyProof(from, size, nodeAt).map(toHex)
  return {
    kind: 'head',
    note: signedOnce(text, { name, key: logKey }),
    from: known,
    proof: proofFrom(known),
    also,
    also_proof: proofFrom(also),
  }
}

const newest = new WeakMap<KeyPair, { readonly text: string; readonly note: string }>()

/** As in the daemon, a log that has not grown is not signed again. */
function signedOnce(text: string, signer: Signer): string {
  const before = newest.get(signer.key)
  if (before?.text === text) return before.note
  const note = signNote(text, signer)
  newest.set(signer.key, { text, note })
  return note
}

/** Returns a receipt for the entry under a head that this site signed. */
export function proofShown(
  read: Read,
  { hold, index, note }: Extract<Effect, { kind: 'proveHold' }>,
): MessageOf<'hold_proof'> | undefined {
  const open = parseNote(note, { bytesMax: 16_384 })
  const checkpoint = open.ok ? parseCheckpoint(open.value.text) : open
  if (!open.ok || !checkpoint.ok) return undefined
  const { size } = checkpoint.value
  const nodeAt = (level: number, at: number): Uint8Array =>
    read('ledgerNodes', nodeKey(level, at)) as Uint8Array
  const hashes = inclusionProof(index, size, nodeAt)
  return {
    kind: 'hold_proof',
    hold,
    proof: formatTlogProof({ index, hashes, note: open.value }),
  }
}

/** Returns receipts for the requested entries that are on disk. */
export function receiptsShown(
  read: Read,
  logKey: KeyPair,
  { to, numbers }: Extract<Effect, { kind: 'giveReceipts' }>,
): MessageOf<'receipts'> | undefined {
  const head = read('ledgerHead', 'head') as LedgerHead | undefined
  const shown = headShown(read, logKey, { known: 0, also: 0 })
  const note = shown && parseNote(shown.note, { bytesMax: 16_384 })
  if (!head || !note?.ok) return undefined
  const nodeAt = (level: number, at: number): Uint8Array =>
    read('ledgerNodes', nodeKey(level, at)) as Uint8Array
  const { size } = head.frontier
  const proofs = numbers.slice(0, receiptsPerMessage).flatMap(({ e, n }) => {
    const index = read('ledgerNumbers', numberKey(to, head.site, { e, n }))
    if (typeof index !== 'number' || index >= size) return []
    const hashes = inclusionProof(index, size, nodeAt)
    return [{ e, n, proof: formatTlogProof({ index, hashes, note: note.value }) }]
  })
  return { kind: 'receipts', proofs }
}

/** Whether the first `size` entries on a payer's disk satisfy all rules and have that root. */
export function replayed(
  read: Read,
  {
    home,
    size,
    root: expected,
    epoch,
    closedBy,
    spending,
  }: Extract<Effect, { kind: 'replayPayer' }>,
  mayGrant: (site: SiteName) => boolean = () => false,
  snapshots: ReadonlyMap<number, string> = new Map(),
): { readonly holds: boolean; readonly detail: string } {
  const noteAt = (index: number) => read('ledgerEntries', entryKey(index)) as string | undefined
  const isIssued = ([index]: [number, string]): boolean =>
    index < size && !!snapshotStateAt(Buffer.from(noteAt(index) ?? ''), home, index)
  const start = noteAt(0) === undefined ? [...snapshots].findLast(isIssued) : undefined
  const book = start && loadLedger(start[1])
  const replay = openReplay(home, () => true, { mayGrant, ...(book?.ok && { from: book.value }) })
  for (let index = replay.head().size; index < size; index++) {
    const note = noteAt(index)
    if (note === undefined) return { holds: false, detail: `${home} has dropped its first entries` }
    const [fault] = replay.leaf(Buffer.from(note))
    if (fault) return { holds: false, detail: fault.detail }
  }
  const summary = replay.summary()
  const understated = book && spending && whyUnderstated(summary, spending)
  if (understated) return { holds: false, detail: understated }
  const open = summary && findUnclosedPeer(summary, { epoch, sites: closedBy })
  if (open !== undefined) return { holds: false, detail: `${open} has not closed` }
  const holds = toHex(replay.head().root) === expected
  return { holds, detail: holds ? '' : 'another log was cosigned' }
}

/**
 * Returns entries of the site's own log, or undefined if a peer has only repeated existing ones.
 */
export function entriesRead(
  read: Read,
  { search, entries }: Extract<Effect, { kind: 'readEntries' }>,
): Omit<EventOf<'entriesRead'>, 'at'> | undefined {
  const notes = entries
    .map((name) => {
      const index = 'index' in name ? name.index : read('ledgerNumbers', name.number)
      return (typeof index === 'number' ? read('ledgerEntries', entryKey(index)) : '') as string
    })
    .map((note) => note ?? '')
  return notes[0] === search.note ? undefined : { kind: 'entriesRead', search, notes }
}

/** Like the daemon's `readPlaces`, over all keys of the places on disk. */
export function placesTaken(
  read: Read,
  keys: Iterable<string>,
  site: SiteName,
  places: readonly string[],
): Omit<EventOf<'placeTaken'>, 'at'>[] {
  const there = new Map(places.map((place) => [place, [] as string[]]))
  for (const key of keys) there.get(key.slice(0, key.lastIndexOf('/')))?.push(key)
  return places.flatMap((place) => {
    const [first, second] = there.get(place)!.map((key): Included => {
      const kept = read('receipts', key.slice(place.length + 1)) as StoredReceipt
      const index = read('ledgerNumbers', numberKey(site, kept.peer, kept)) as number
      return { leaf: read('ledgerEntries', entryKey(index)) as string, proof: kept.proof }
    })
    return first && second ? [{ kind: 'placeTaken', first, second }] : []
  })
}

/** Returns the size of a head that this site signed and whose root is not in the tree on disk. */
export function deniedIn(
  read: Read,
  { roots }: Pick<Extract<Effect, { kind: 'sendHead' }>, 'roots'>,
): number | undefined {
  const nodeAt = (level: number, at: number): Uint8Array =>
    read('ledgerNodes', nodeKey(level, at)) as Uint8Array
  const size = (read('ledgerHead', 'head') as LedgerHead | undefined)?.frontier.size ?? 0
  const known = roots.filter((one) => one.size <= size)
  return known.find((one) => toHex(root(frontierAt(one.size, nodeAt))) !== one.root)?.size
}
