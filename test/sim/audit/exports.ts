// Lets each site export its ledger at its own random times, as the daemon does, and encodes the
// files. An export adds no event to a site and no line to the transcript.

import type { LogFiles } from '../../../protocol/accounting/verify/log-files.ts'
import { formatCheckpoint } from '../../../protocol/base/checkpoint.ts'
import { toHex } from '../../../protocol/base/crypto.ts'
import type { Hash, SiteName } from '../../../protocol/base/ids.ts'
import { append, emptyFrontier, root } from '../../../protocol/base/merkle.ts'
import { signNote } from '../../../protocol/base/note.ts'
import { draft } from '../../../protocol/base/tables.ts'
import {
  encodeBundle,
  encodeTile,
  tilePath,
  tilesFor,
  tileWidth,
} from '../../../protocol/base/tiles.ts'
import { exportMoment, type ExportMoment } from '../../../protocol/machine/ledger/export-moment.ts'
import { isRecovering } from '../../../protocol/machine/links/readiness.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import {
  decisionsHeadName,
  sealDecisionsHead,
} from '../../../protocol/rules/ledger/decisions-head.ts'
import { decisionsName, decisionsText } from '../../../protocol/rules/ledger/decisions.ts'
import { exportTimeName, sealExportTime } from '../../../protocol/rules/ledger/export-time.ts'
import { logOrigin } from '../../../protocol/rules/ledger/statement.ts'
import { leavesOf } from '../checks/accounting.ts'
import { leafOf, type Leaf } from '../checks/log-bytes.ts'
import { seededRandom } from '../random.ts'
import type { Identity } from '../site/identity.ts'
import { rows, type Machine } from '../site/machine.ts'
import { raiseMark } from '../site/restoring.ts'
import type { World } from '../world-state.ts'

export interface Export {
  readonly machine: Machine
  readonly site: SiteName
  /** The keys that the site had then. */
  readonly identity: Identity
  /** In true time. */
  readonly takenEpochMs: number
  /** Includes the pruned entries, which only the checks see. */
  readonly notes: readonly string[]
  readonly prunedBelow: number
  readonly snapshots: ReadonlyMap<number, string>
  readonly decisions: readonly CoreTables['decisions'][]
  /** Undefined for an undated export, which stays verifiable. */
  readonly moment: ExportMoment | undefined
  readonly conditions: readonly string[]
}

export interface Exports {
  /** Oldest first. */
  readonly taken: readonly Export[]
  /** Sites with damaged entries, which cannot export a valid ledger. */
  readonly damaged: Set<Machine>
}

export interface AuditedWorld extends Pick<World, 'time' | 'healed'> {
  readonly machines: readonly Machine[]
  readonly profile: { readonly seed: number }
}

const pollMs = 1_000
const commitPollMs = 10

export function startExports(world: AuditedWorld, everyMs: number): Exports {
  const { time, profile } = world
  const taken: Export[] = []
  const damaged = new Set<Machine>()
  const begin = (machine: Machine): void => {
    const { process } = machine
    const moment = momentOf(machine)
    const finish = (): void => {
      if (!moment || !process?.alive || isQuarantined(machine) || damaged.has(machine)) return
      if (rows(machine, 'ledgerHead')[0]!.frontier.size < moment.entries)
        return void time.after(commitPollMs, finish)
      raiseMark(machine)
      machine.exportedEpochMs = Math.max(machine.exportedEpochMs, moment.at)
      taken.push(exportOf(machine, moment))
    }
    finish()
  }
  for (const machine of world.machines) {
    const random = seededRandom(profile.seed, `exports ${machine.identity.site}`)
    let before = ''
    const poll = (): void => {
      // A recovery lasts for seconds, so evenly spread exports would miss it.
      const conditions = machine.process ? conditionsOf(machine).join() : ''
      const isAimed = conditions !== before && random.bernoulli(500)
      before = conditions
      // The wait for quiescence may last for hours, with few statements.
      if (isAimed || random.int(world.healed ? 10 * everyMs : everyMs) < pollMs) begin(machine)
      time.after(random.between(1, 2 * pollMs), poll)
    }
    poll()
  }
  return { taken, damaged }
}

function isQuarantined({ process }: Machine): boolean {
  return process?.loop.tables.get('quarantine')?.has('own') === true
}

function momentOf({ process }: Machine): ExportMoment | undefined {
  if (!process) return undefined
  const { loop, clock } = process
  return exportMoment({
    view: draft<CoreTables>(loop.tables),
    now: loop.now(),
    doubt: clock?.doubt(),
  })
}

function conditionsOf(machine: Machine): string[] {
  const { process, world, identity, restores, mirror } = machine
  if (!process) return []
  const peers = world
    .sites()
    .filter((site) => site !== identity.site && world.machine(site)?.process)
  const conditions = {
    'a restarted site': world.time.now() - process.startedMs < 5_000,
    'a disconnected site': peers.some((peer) => !world.network.connected(identity.site, peer)),
    'a stepped clock': machine.skewMs !== machine.profile.skewMs || !!machine.systemClock?.errorMs,
    'a stale disk': machine.restored === 'unnoticed',
    'a recovering site':
      restores > 0 &&
      peers.some((peer) => isRecovering(draft<CoreTables>(process.loop.tables), peer)),
    'a restored site': restores > 0,
    'rotated keys': machine.renewals.length >= identity.signer.epoch,
    'a pruned site': mirror.size >= tileWidth,
  }
  return Object.entries(conditions).flatMap(([name, applies]) => (applies ? name : []))
}

/** Exports what is on disk. Without `moment`, the site must be idle or stopped. */
export function exportOf(machine: Machine, moment = momentOf(machine)): Export {
  const { identity, mirror, world } = machine
  return {
    machine,
    site: identity.site,
    identity,
    takenEpochMs: world.time.now(),
    notes: leavesOf(machine),
    prunedBelow: mirror.size - (mirror.size % tileWidth),
    snapshots: new Map(machine.snapshots),
    decisions: rows(machine, 'decisions').sort((a, b) => a.index - b.index),
    moment,
    conditions: conditionsOf(machine),
  }
}

export function nameOf({
  site,
  identity,
  notes,
  takenEpochMs,
  moment,
  conditions,
}: Export): string {
  const end = moment ? `ends ${new Date(moment.at).toISOString()}` : 'undated'
  const details = [`epoch ${identity.signer.epoch}`, `${notes.length} entries`, end, ...conditions]
  return `${site} at ${new Date(takenEpochMs).toISOString()}: ${details.join(', ')}`
}

export function filesOf(exported: Export): LogFiles {
  const { site, machine, identity, notes, prunedBelow, decisions, moment } = exported
  const leaves = notes.map((note) => Buffer.from(note))
  const levels: Uint8Array[][] = []
  let frontier = emptyFrontier
  for (const leaf of leaves) {
    const next = append(frontier, leaf)
    frontier = next.frontier
    for (const { level, hash } of next.nodes) (levels[level] ??= []).push(hash)
  }
  const [size, rootHash] = [leaves.length, root(frontier)]
  const origin = logOrigin(site, machine.federation!, identity.signer.epoch)
  const signer = { name: origin, key: identity.log }
  const files = new Map<string, Uint8Array>()
  const write = (path: string, text: string): void => void files.set(path, Buffer.from(text))
  write('checkpoint', signNote(formatCheckpoint({ origin, size, rootHash }), signer))
  write(decisionsHeadName, sealDecisionsHead(decisions, size, signer))
  if (decisions.length > 0) write(decisionsName, decisionsText(decisions))
  if (moment)
    write(
      exportTimeName,
      sealExportTime({ ...moment, entries: size, root: toHex(rootHash) as Hash }, signer),
    )
  if (prunedBelow > 0) write('pruned', `${prunedBelow}\n`)
  for (const [index, text] of exported.snapshots)
    if (index <= size) write(`snapshot/${index}`, text)
  for (const tile of tilesFor({ from: 0, size })) {
    const start = tile.index * tileWidth
    if (tile.level !== 'entries')
      files.set(
        tilePath(tile),
        encodeTile(tile, (level, index) => levels[level]![index]!),
      )
    else if (start >= prunedBelow)
      files.set(tilePath(tile), encodeBundle(leaves.slice(start, start + tile.width)))
  }
  return {
    name: nameOf(exported),
    read: (path, bytesMax) => Promise.resolve(files.get(path)?.subarray(0, bytesMax + 1)),
  }
}

export interface Entry extends Leaf {
  readonly from: string
  readonly to: string
  readonly e: number
  readonly n: number
  readonly at: number
}

const parsed = new WeakMap<readonly string[], readonly Entry[]>()

export function entriesOf({ notes }: Export): readonly Entry[] {
  const entries =
    parsed.get(notes) ??
    notes.map(leafOf).map((leaf) => {
      const { from, to = '*', e, n, at } = leaf.body
      return { ...leaf, from, to, e, n, at } as Entry
    })
  parsed.set(notes, entries)
  return entries
}

/** Returns the statements between the site of an export and another one. */
export function entriesWith(exported: Export, peer: string): Entry[] {
  return entriesOf(exported).filter(({ from, to }) => to === peer || (from === peer && to !== '*'))
}

/** Returns the entries from the snapshot on at which the audit of a pruned export starts. */
export function replayedEntries(exported: Export): readonly Entry[] {
  const { site, prunedBelow, snapshots } = exported
  const entries = entriesOf(exported)
  if (prunedBelow === 0) return entries
  const isStart = ({ kind, from, body }: Entry, index: number): boolean =>
    index >= prunedBelow &&
    kind === 'snapshot' &&
    from === site &&
    body['size'] === index &&
    snapshots.has(index)
  return entries.slice(entries.findIndex(isStart))
}
