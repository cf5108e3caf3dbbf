// Simulates operators who snapshot and truncate logs. The state hash is logged, the snapshot file
// is stored, and the entries that it covers are dropped. Dropped entries are first copied to a
// mirror, as the daemon requires, so that the whole log can still be checked.

import type { SiteName } from '../../../protocol/base/ids.ts'
import { unpack } from '../../../protocol/base/record.ts'
import { draft } from '../../../protocol/base/tables.ts'
import type { Effect } from '../../../protocol/machine/model/effects.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import { stateOf } from '../../../protocol/rules/ledger/snapshot.ts'
import { parseStatement } from '../../../protocol/rules/ledger/statement.ts'
import { entryKey, openHead } from '../../../protocol/rules/ledger/tables.ts'
import { bookLines } from '../checks/book-lines.ts'
import { seededRandom, type Random } from '../random.ts'
import type { World } from '../world-state.ts'
import type { Machine, Process } from './machine.ts'

type Kept = Extract<Effect, { readonly kind: 'storeSnapshot' | 'writeSnapshot' | 'dropEntries' }>

export function startArchivists(world: World): void {
  const { profile, time, machines } = world
  const { snapshotEveryMs, restoreEveryMs } = profile.faults
  if (snapshotEveryMs === 0) return
  const random = seededRandom(profile.seed, 'archivists')
  const next = (): void => {
    const least = Math.floor(snapshotEveryMs / 4)
    time.after(random.between(least, Math.floor((snapshotEveryMs * 7) / 4)), () => {
      if (world.healed) return
      // A restored site needs entries from its peers, so operators bring them back from the
      // mirrors.
      act(world, random.pick(machines), restoreEveryMs > 0 ? undefined : random)
      next()
    })
  }
  next()
}

/** Any snapshot of the site can serve as the point below which entries are dropped. */
function act(world: World, machine: Machine, random: Random | undefined): void {
  const { site } = machine.identity
  const sizes = [...machine.snapshots.keys()]
  if (random?.bernoulli(500) && sizes.length > 0) {
    const snapshot = random.pick(sizes)
    const below = random.between(1, snapshot)
    world.ask(machine, {
      times: 3,
      ask: (request) => ({
        kind: 'pruneRequested',
        request,
        below,
        snapshot,
        sites: partiesBelow(machine, below),
      }),
      answered: (answer) => world.log(`${site} drops what is below ${below}: ${answer.kind}`),
    })
    return
  }
  world.ask(machine, {
    times: 3,
    ask: (request) => ({ kind: 'snapshotRequested', request }),
    answered: (answer) => world.log(`${site} makes a snapshot: ${answer.kind}`),
  })
}

/** Returns the sites that sent or received a statement among the entries below `below`. */
function partiesBelow({ disk, identity }: Machine, below: number): SiteName[] {
  const found = new Set<SiteName>()
  for (let index = 0; index < below; index++) {
    const note = disk.get('ledgerEntries', entryKey(index))
    const parsed = typeof note === 'string' ? parseStatement(note) : undefined
    if (!parsed?.ok || parsed.value.statement.kind === 'federation') continue
    const { from, to } = parsed.value.statement
    if (to === '*') continue
    found.add(from === identity.site ? to : from)
  }
  return [...found]
}

/** Performs the daemon's changes to the database and to the files beside it. */
export function performKept(machine: Machine, process: Process, effect: Kept): void {
  if (effect.kind === 'storeSnapshot') {
    machine.snapshots.set(effect.size, effect.text)
    return
  }
  if (effect.kind === 'writeSnapshot') return writeSnapshot(machine, process, effect.size)
  const { below } = effect
  const gone = [...machine.disk.records('ledgerEntries')].filter(([key]) => key < entryKey(below))
  for (const [key, text] of gone) machine.mirror.set(key, unpack(text) as string)
  machine.disk.install(gone.map(([key]) => ({ table: 'ledgerEntries', key, value: undefined })))
  process.loop.push({ kind: 'entriesDropped', below })
}

/** Takes up to five seconds, during which messages arrive and timers expire. */
function writeSnapshot(machine: Machine, process: Process, size: number): void {
  const { world } = machine
  world.time.after(seededRandom(world.profile.seed, `snapshot ${size}`).between(0, 5_000), () => {
    if (machine.process !== process) return
    const view = draft<CoreTables>(process.loop.tables)
    if (openHead(view).frontier.size !== size) {
      return process.loop.push({ kind: 'snapshotWritten', detail: 'the ledger has changed' })
    }
    const archived = [...machine.disk.records('archive')]
    const lines = bookLines(
      view,
      archived.map(([key, text]) => [key, unpack(text)]),
    )
    machine.snapshots.set(size, `${lines.join('\n')}\n`)
    process.loop.push({ kind: 'snapshotWritten', state: stateOf(lines), detail: '' })
  })
}
