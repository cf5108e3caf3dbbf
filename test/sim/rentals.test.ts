// Rentals and interruptible jobs in the simulator: fixed seeds with their outcomes, and one rental
// at two sites with a crash at each point, a restored disk or a dishonest host.

import type { JobId } from '../../protocol/base/ids.ts'
import { microcredits } from '../../protocol/base/units.ts'
import { readBidResponse, sealBidResponse } from '../../protocol/rules/market/bid.ts'
import { assert, suite } from '../harness.ts'
import { alterOf } from './actors/rentals.ts'
import { jobWith } from './actors/users.ts'
import { auditedWorlds } from './audit/audited-worlds.ts'
import { campaign } from './campaign.ts'
import { checkBooks } from './checks/accounting.ts'
import { checkRentals, watchRentals } from './checks/rentals.ts'
import { cutBetween } from './faults.ts'
import { noFaults, type Profile, type SiteProfile } from './profile.ts'
import { jobAt, rest } from './run.ts'
import { crash, type Machine } from './site/machine.ts'
import type { World } from './world-state.ts'
import { startEpochMs } from './world.ts'

const t = suite('simulated rentals')
const createWorld = auditedWorlds(t)

/** Runs the seeds, and returns the sums of their outcomes. */
async function outcomesOf(kind: string, seeds: readonly number[]): Promise<Record<string, number>> {
  const sums: Record<string, number> = {}
  for (const seed of seeds) {
    const lines: string[] = []
    const counts = await campaign({ first: seed, last: seed, overrides: { kind } }, (l) =>
      lines.push(l),
    )
    assert.equal(counts.failed, [], lines.join('\n'))
    for (const [name, n] of Object.entries(counts.outcomes)) sums[name] = (sums[name] ?? 0) + n
  }
  return sums
}

function assertAll(outcomes: Record<string, number>, names: readonly string[]): void {
  for (const name of names) assert.ok(outcomes[name]! > 0, `${name}: ${JSON.stringify(outcomes)}`)
}

t('[RENT-8] [RENT-10] without faults, confirmed rentals start on time', async () => {
  assertAll(await outcomesOf('calm-rentals', [2, 3, 5]), [
    'confirmed',
    'coallocated',
    'fellThrough',
  ])
})

t('[RENT-2] [RENT-9] [RENT-12] rentals maintain the invariants under faults', async () => {
  assertAll(await outcomesOf('rentals', [3, 4, 5, 8]), ['confirmed', 'coallocated', 'fellThrough'])
})

t('[SPARE-2] [SPARE-3] interruptible jobs maintain the invariants under faults', async () => {
  assertAll(await outcomesOf('interruptible', [3, 7, 12]), ['interruptible', 'preempted'])
})

const leaseSeconds = 40
const site: SiteProfile = {
  size: { cores: 4, memoryMib: 8_192, walltimeSecondsMax: 3_600 },
  coreHour: microcredits(3_600_000n),
  task: microcredits(500n),
  speedPermille: 1_000,
  creditLimit: microcredits(1_000_000_000n),
  skewMs: 0,
  attributes: [],
  rentals: { cores: 1, soonestSeconds: 1, aheadSeconds: 3_600, bookedCoreHoursMax: 0 },
}
const profile: Profile = {
  seed: 7,
  name: 'walk',
  sites: [site, { ...site, skewMs: 1_000 }],
  late: false,
  jobs: 0,
  rentals: 0,
  interruptiblePermille: 0,
  tasksMax: 0,
  minutes: 0,
  commitMsMax: 5,
  windowMs: 500,
  leaseSeconds,
  interimSeconds: 900,
  exposurePermille: 1_000,
  keepResultsSeconds: 6 * 3_600,
  outcome: { durationMs: 60_000, exitCode: 0, missing: [], lostAfterMs: undefined },
  faults: noFaults,
}

interface Pair {
  readonly world: World
  readonly home: Machine
  readonly host: Machine
  pass(ms: number): void
}

function openPair(): Pair {
  const world = createWorld(profile)
  const pass = (ms: number): void => world.time.runUntil(world.time.now() + ms)
  world.enrol()
  world.healed = true
  pass(5_000)
  watchRentals(world)
  return { world, home: world.machines[0]!, host: world.machines[1]!, pass }
}

/** Reserves one machine at each site for 10 seconds. */
function book({ world, home }: Pair, startsAfterMs: number): JobId {
  const job = jobWith({ tasks: '0-1', array: 1, walltime_seconds: 10, rerun: 0 })
  const machines = world.machines.map(({ identity }) => ({ site: identity.site, count: 1 }))
  const rental = { start_ms: startEpochMs + startsAfterMs, machines }
  world.submit(home, job, alterOf(home.identity.site, job, { rental }))
  return job.id
}

/** Runs to the end, and describes the job's state and the number of machines that started. */
function endOf({ world, home }: Pair, id: JobId): string {
  rest(world)
  checkRentals(world)
  checkBooks(world)
  // A home that was down until after the start rejects the submission.
  const { state } = jobAt(home, id) ?? { state: { kind: 'rejected' as const } }
  const started = world.machines.reduce((sum, { scheduler }) => sum + scheduler.starts.size, 0)
  return `${state.kind === 'ended' ? state.how : state.kind}, ${started} started`
}

/** Returns the end of a rental with a crash at point `at`, and the number of points. */
function crashingAt(at: number, { downMs = 2_000, cancels = false }): [string, number] {
  const pair = openPair()
  const { world, home, pass } = pair
  let points = 0
  world.downMs = () => downMs
  world.point = () => points++ === at
  const id = book(pair, 50_000)
  pass(20_000)
  if (cancels) world.cancel(home, id)
  return [endOf(pair, id), points]
}

/** The commit points repeat with short periods, so the stride is a prime. */
const stride = 13

t(
  '[RENT-9] after a crash at any point, a two-site rental starts at both sites or at neither',
  () => {
    const [whole, points] = crashingAt(-1, {})
    assert.equal(whole, 'done, 2 started')
    for (let at = 0; at < points; at += stride) {
      assert.match(crashingAt(at, {})[0], /^(done, 2|expired, 0) started$/, `crash ${at}`)
      assert.match(
        crashingAt(at, { downMs: 3_000 * leaseSeconds })[0],
        /^(done|failed|expired|rejected), /,
      )
    }
  },
)

t('[RENT-12] after a crash at any point, a cancelled rental does not start', () => {
  const [whole, points] = crashingAt(-1, { cancels: true })
  assert.equal(whole, 'cancelled, 0 started')
  for (let at = 0; at < points; at += stride) {
    assert.match(crashingAt(at, { cancels: true })[0], /, 0 started$/, `crash ${at}`)
  }
})

t('[RENT-8] a confirmed rental survives a network partition that outlasts the lease', () => {
  const pair = openPair()
  const { world, home, pass } = pair
  const id = book(pair, 200_000)
  pass(10_000)
  assert.equal(jobAt(home, id)!.rental!.confirmed, true)
  const reconnect = cutBetween(world.network, world.machines, new Set([home]))
  pass(600_000)
  reconnect()
  assert.equal(endOf(pair, id), 'done, 2 started')
})

for (const role of ['home', 'host'] as const) {
  t(
    `[RECOVER-4] no reservation remains after the ${role} is restored from a pre-rental backup`,
    () => {
      const pair = openPair()
      const { world, pass, [role]: restored } = pair
      const backup = restored.disk.copy()
      book(pair, 3_000_000)
      pass(10_000)
      const reserved = () => world.machines.map(({ scheduler }) => scheduler.reservations!.size)
      assert.equal(reserved(), [1, 1])
      world.downMs = () => 1_000
      crash(restored, 'its disk is restored')
      restored.disk.putBack(backup)
      Object.assign(restored, { restored: 'known', restores: 1 })
      pass(leaseSeconds * 1_000)
      assert.equal(reserved(), [0, 0])
    },
  )
}

t('[SPARE-2] a home ignores a bid that would let the host preempt an ordinary job', () => {
  const { world, home, host, pass } = openPair()
  const { site: from, signer } = host.identity
  const verifier = { name: signer.statement.name, publicKey: signer.statement.key.publicKey }
  let bids = 0
  host.lie = (effect) => {
    if (effect.kind !== 'send' || effect.message.kind !== 'answer') return [effect]
    const expected = { federation: host.federation!, from, verifier }
    const bid = assert.accepted(readBidResponse(effect.message.note, expected))
    if (bid.kind !== 'bid') return [effect]
    bids++
    const note = sealBidResponse({ ...bid, notice_s: 10 }, signer.statement)
    return [{ ...effect, message: { ...effect.message, note } }]
  }
  world.submit(home, jobWith({ place: 'remote' }))
  pass(5_000)
  assert.ok(bids > 0)
  assert.equal(home.process!.loop.tables.get('ledgerContracts')?.size ?? 0, 0)
})
