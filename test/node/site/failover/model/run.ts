// Runs three daemons with the production leader token and takeover over the modeled file system.
// Any of them freezes or dies between any two operations. A run checks that:
//
// - every commit that a leader has acknowledged or read is in the database of each later leader;
// - no name of the token is used twice;
// - after the faults, a new daemon becomes the leader without a repair.

import { openGeneration } from '../../../../../node/site/failover/generation.ts'
import { takeToken } from '../../../../../node/site/failover/leader-token.ts'
import type { FailoverPorts } from '../../../../../node/site/failover/ports.ts'
import {
  databaseOf,
  firstToken,
  formatToken,
  leaderDirectory,
} from '../../../../../node/site/failover/token-name.ts'
import type { Store } from '../../../../../node/store/level.ts'
import { messageOf } from '../../../../../node/system/failure.ts'
import { seededRandom, type Random } from '../../../../sim/random.ts'
import { createDatabase } from './database.ts'
import { createFileSystem, type FileSystem, type Lines } from './file-system.ts'
import { modelPorts, type Faults } from './ports.ts'
import { createProcess, type Process } from './process.ts'

export interface Outcome {
  readonly violation?: Violation | undefined
  readonly transcript: Lines
  readonly leaders: number
  readonly acknowledged: number
}

export interface Violation {
  readonly kind: 'acknowledged_lost' | 'read_lost' | 'name_reused' | 'no_leader'
  readonly detail: string
}

interface World {
  readonly random: Random
  readonly files: FileSystem
  readonly transcript: string[]
  /** The commits with which each generation started. */
  readonly leaders: Map<number, Lines>
  readonly exposed: Exposed[]
}

/** Commits that a leader has revealed externally. */
interface Exposed {
  readonly how: 'acknowledged' | 'read'
  readonly generation: number
  readonly ids: Lines
}

const stepsWithFaults = 800
const stepsToRecover = 2_000
/** While one process takes this many steps, the others are frozen. */
const bursts = [1, 2, 3, 5, 8, 20, 50, 80, 120]
const noFaults: Faults = { staleness: () => 0, fails: () => false }

export async function runModel(seed: number, run: number): Promise<Outcome> {
  const world = createWorld(seededRandom(seed, `failover ${run}`))
  await runWithFaults(world)
  const hasRecovered = await recover(world)
  const { transcript, leaders, exposed } = world
  const stuck = { kind: 'no_leader', detail: transcript.at(-1) ?? '' } as const
  return {
    violation: findLoss(world) ?? findReusedName(world) ?? (hasRecovered ? undefined : stuck),
    transcript,
    leaders: leaders.size,
    acknowledged: exposed.filter(({ how }) => how === 'acknowledged').length,
  }
}

function createWorld(random: Random): World {
  const files = createFileSystem()
  createDatabase(files, databaseOf(0), 'first')
  files.create(leaderDirectory)
  files.create(`${leaderDirectory}/${formatToken(firstToken)}`)
  const exposed: Exposed[] = [{ how: 'read', generation: 0, ids: ['first'] }]
  return { random, files, transcript: [], leaders: new Map(), exposed }
}

async function runWithFaults(world: World): Promise<void> {
  const { random } = world
  const [stale, failing, dying] = [
    [0, 100, 400],
    [0, 2, 10],
    [0, 30, 150],
  ].map((rates) => random.pick(rates))
  const faults: Faults = {
    staleness: () => (random.bernoulli(stale!) ? random.pick([1, 1, 2, 3, 10]) : 0),
    fails: () => random.bernoulli(failing!),
  }
  let started = 0
  const start = (): Process => startDaemon(world, `p${++started}`, faults)
  const processes = [start(), start(), start()]
  for (let steps = 0; steps < stepsWithFaults;) {
    const at = random.int(processes.length)
    const process = processes[at]!
    for (let left = random.pick(bursts); left > 0 && process.isAlive(); left--, steps++) {
      await process.step(random)
    }
    if (process.isAlive() && random.bernoulli(dying!)) {
      world.transcript.push(`${process.name} dies`)
      process.kill()
    }
    if (!process.isAlive()) processes[at] = start()
  }
}

/** Returns whether a new daemon becomes the leader while all others stay frozen. */
async function recover(world: World): Promise<boolean> {
  const before = world.leaders.size
  const process = startDaemon(world, 'last', noFaults)
  for (let steps = 0; steps < stepsToRecover && process.isAlive(); steps++) {
    await process.step(world.random)
    if (world.leaders.size > before) return true
  }
  return false
}

function startDaemon(world: World, name: string, faults: Faults): Process {
  const process = createProcess(name)
  const log = (line: string): void => {
    if (process.isAlive()) world.transcript.push(`${name} ${line}`)
  }
  runDaemon(world, process, modelPorts(world.files, process, faults, log))
    .catch((error: unknown) => log(`fails: ${messageOf(error)}`))
    .finally(() => process.kill())
  return process
}

async function runDaemon(world: World, process: Process, ports: FailoverPorts): Promise<void> {
  const { random } = world
  const token = await takeToken(ports, {
    site: 'a.example',
    holder: process.name,
    afterSeconds: random.between(1, 5),
    ifLed: 'wait',
  })
  const { generation } = token.current()
  const expose = (how: Exposed['how'], ids: Lines): void => {
    if (!process.isAlive()) return
    world.exposed.push({ how, generation, ids })
    ports.warn(`has ${how} ${ids.at(-1)}`)
  }
  let store: Store | undefined
  try {
    store = await openGeneration(ports, token)
    const ids = [...((await store.loadAll()).get('ids')?.keys() ?? [])]
    world.leaders.set(generation, ids)
    expose('read', ids)
    // As in the daemon, reads run outside the loop that commits, and may outlast it.
    for (let readers = random.int(4); readers > 0; readers--) {
      keepReading(store, random, (read) => expose('read', read)).catch(() => undefined)
    }
    for (let left = random.between(1, 12); left > 0; left--) {
      const id = `${process.name}/${left}`
      await store.commit([{ table: 'ids', key: id, value: true }])
      expose('acknowledged', [id])
    }
  } finally {
    await store?.close()
    token.release()
  }
}

async function keepReading(store: Store, random: Random, use: (ids: Lines) => void): Promise<void> {
  for (;;) {
    const ids: string[] = []
    if (random.bernoulli(500)) ids.push(...((await store.get('ids', '')) as Lines))
    else for await (const [id] of store.range('ids', '', '~')) ids.push(id)
    use(ids)
  }
}

function findLoss({ leaders, exposed }: World): Violation | undefined {
  for (const { how, generation, ids } of exposed) {
    for (const [later, found] of leaders) {
      const lost = later > generation ? ids.find((id) => !found.includes(id)) : undefined
      if (lost === undefined) continue
      const detail = `generation ${generation} has ${how} ${lost}, which generation ${later} lacks`
      return { kind: `${how}_lost`, detail }
    }
  }
  return undefined
}

function findReusedName({ files }: World): Violation | undefined {
  const names = files.open(leaderDirectory).versions.flat()
  const reused = names.find((name, at) => names.indexOf(name) !== at)
  return reused === undefined ? undefined : { kind: 'name_reused', detail: reused }
}
