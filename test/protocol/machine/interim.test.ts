// Tests interim claims, between two state machines: what is claimed and when, how much the home
// pays, and how the host handles a home that does not pay.

import type { Sid, TrancheId } from '../../../protocol/base/ids.ts'
import { rangesValues } from '../../../protocol/base/ranges.ts'
import { openInterimMax } from '../../../protocol/machine/host/meter.ts'
import { whyNoWorkWith } from '../../../protocol/machine/links/readiness.ts'
import type { Message } from '../../../protocol/machine/model/messages.ts'
import type { Self } from '../../../protocol/machine/model/tables.ts'
import type { SignedJob } from '../../../protocol/rules/jobs/job.ts'
import { parseStatement } from '../../../protocol/rules/ledger/statement.ts'
import { account, openHead, type HoldRecord } from '../../../protocol/rules/ledger/tables.ts'
import { assert, suite } from '../../harness.ts'
import { jobWith } from '../../sim/actors/users.ts'
import {
  capacity,
  carry,
  commit,
  federation,
  dispatch,
  homeTranches,
  hostTranches,
  pass,
  selfOf,
  submitJob,
  takeAll,
  view,
  within,
  type Site,
  type World,
} from './pair.ts'

const t = suite('interim payment claims for running tasks')

const interimSeconds = 100

/** Creates two sites whose contracts have a claim every 100 s, and a longer lease. */
function two(change: Partial<Self['market']> = {}): [World, Site, Site] {
  const { market } = selfOf({} as never, '' as never)
  const terms = { market: { ...market, interimSeconds, leaseSeconds: 600, ...change } }
  const [world, home, host] = federation(2, [terms, terms])
  return [world, home!, host!]
}

const hours = (change: Parameters<typeof jobWith>[0] = {}): SignedJob =>
  jobWith({
    place: 'remote',
    inputs: '',
    inputs_bytes: 0,
    walltime_seconds: 1_000,
    tasks: '1-2',
    array: 1,
    ...change,
  })

/** Starts all tasks of the host's only tranche. */
function startAll(world: World, host: Site): TrancheId {
  const [tranche] = hostTranches(host)
  const id = tranche!.id
  dispatch(world, host, { kind: 'trancheStaged', tranche: id })
  dispatch(world, host, { kind: 'trancheSubmitted', tranche: id, localId: '1' })
  for (const task of rangesValues(tranche!.tasks)) {
    const status = { kind: 'running', startedEpochMs: world.nowMs } as const
    dispatch(world, host, { kind: 'tasksObserved', tasks: [{ tranche: id, task, status }] })
  }
  carry(world)
  return id
}

type How = 'exited' | 'cancelled' | 'lost'

function end(world: World, host: Site, tranche: TrancheId, task: number, how: How): void {
  const startedEpochMs = view(host).get(
    'hostTasks',
    `${tranche}/${String(task).padStart(9, '0')}`,
  )!.started_ms
  const status = {
    kind: 'ended',
    how,
    exitCode: 0,
    startedEpochMs,
    endedEpochMs: world.nowMs,
  } as const
  dispatch(world, host, { kind: 'tasksObserved', tasks: [{ tranche, task, status }] })
  if (how === 'exited') {
    const tree = 'ab'.repeat(32) as Sid
    dispatch(world, host, {
      kind: 'taskCollected',
      tranche,
      task,
      tree,
      treeBytes: 1,
      missing: [],
    })
  }
  carry(world)
}

function holdOf(site: Site): HoldRecord {
  return [...view(site).entries('ledgerHolds')].map(([, hold]) => hold)[0]!
}

const statementsOf =
  (of: Site) =>
  (message: Message, from: Site): boolean =>
    message.kind === 'statements' && from === of

/** Returns the statements of this kind that `site` has issued, from its log. */
function said(site: Site, kind: string): { amount: bigint; final: number }[] {
  return [...view(site).entries('outbox')]
    .map(([, note]) => note)
    .flatMap((note) => {
      const parsed = parseStatement(note)
      const statement = parsed.ok ? parsed.value.statement : undefined
      return statement?.kind === kind ? [statement as never] : []
    })
}

t(
  '[METER-1] the host bills and the home accepts usage at each interval; the final claim is the total',
  () => {
    const [world, home, host] = two()
    submitJob(world, home, hours())
    const id = startAll(world, host)
    pass(world, 99_000)
    assert.equal(holdOf(host).claimed, 0n)
    pass(world, 2_000)
    // Two tasks of 100 s minus 5 s, at 1,000 microcredits per second, plus 1,000 for each start.
    assert.equal([holdOf(home).claimed, holdOf(home).accepted], [192_000n, 192_000n])
    assert.equal(holdOf(host).accepted, 192_000n)
    pass(world, 49_000)
    end(world, host, id, 1, 'exited')
    takeAll(world, home)
    pass(world, 50_000)
    assert.equal(holdOf(home).accepted, 347_000n)
    end(world, host, id, 2, 'exited')
    takeAll(world, home)
    const hold = holdOf(home)
    assert.equal([hold.state, hold.accepted, hold.claimed], ['done', 352_000n, 352_000n])
    assert.equal(homeTranches(home)[0]!.state, { kind: 'settled', how: 'accepted' })
    assert.equal(
      [...view(home).entries('jobs')].map(([, job]) => job.spent),
      [352_000n],
    )
    assert.equal(account(view(host), host.name, home.name).held, 0n)
    assert.equal(view(host).get('counters', 'interim_claims'), 2)
  },
)

t('[METER-1] no claim is issued if the usage has not increased', () => {
  const [world, home, host] = two()
  submitJob(world, home, hours())
  const [tranche] = hostTranches(host)
  dispatch(world, host, { kind: 'trancheStaged', tranche: tranche!.id })
  dispatch(world, host, { kind: 'trancheSubmitted', tranche: tranche!.id, localId: '1' })
  pass(world, 350_000)
  assert.equal(holdOf(host).claims, [])
})

t(
  '[TRANCHE-8] if a host bills more usage than it reported, the home flags it and pays only the reported usage',
  () => {
    const [world, home, host] = two({ exposurePermille: 1_000 })
    submitJob(world, home, hours())
    const id = startAll(world, host)
    // Alters the host's record, so that a task started earlier than was reported.
    const key = `${id}/000000001`
    const told = host.tables.get('hostTasks')!.get(key) as { started_ms: number }
    const began = world.nowMs - 500_000
    host.tables.get('hostTasks')!.set(key, { ...told, started_ms: began, seenEpochMs: began })
    pass(world, 101_000)
    const hold = holdOf(home)
    assert.equal([hold.claimed, hold.accepted], [692_000n, 202_000n])
    const { trouble } = homeTranches(home)[0]!
    assert.match(trouble, /claims 2 tasks, 690 core-seconds.*reported only 2 tasks, 200/)
  },
)

t('[TRANCHE-8] a task that runs past its walltime is billed and paid only for its walltime', () => {
  const [world, home, host] = two({ exposurePermille: 1_000 })
  submitJob(world, home, hours({ walltime_seconds: 120 }))
  startAll(world, host)
  pass(world, 450_000)
  assert.equal([holdOf(home).claimed, holdOf(home).accepted], [242_000n, 242_000n])
})

t(
  "[TRANCHE-9] [CLAIM-5] a lost task's interim payments are not refunded, and nothing more is charged",
  () => {
    const [world, home, host] = two()
    submitJob(world, home, hours())
    const id = startAll(world, host)
    pass(world, 101_000)
    end(world, host, id, 2, 'lost')
    end(world, host, id, 1, 'exited')
    takeAll(world, home)
    const hold = holdOf(home)
    // Only task 1 counts, with 101 s. That is less than the 192,000 already accepted for both.
    assert.equal([hold.state, hold.claimed, hold.accepted], ['done', 192_000n, 192_000n])
    const job = [...view(home).entries('jobs')][0]![1]
    assert.equal([job.state.kind, job.done], ['open', 1])
  },
)

t(
  "[CLAIM-5] both ledgers agree if the host waives a charge while the home's acceptance is in transit",
  () => {
    const [world, home, host] = two({ exposurePermille: 1_000 })
    submitJob(world, home, hours())
    const id = startAll(world, host)
    const deaf = statementsOf(home)
    pass(world, 101_000, deaf)
    assert.equal([holdOf(host).claimed, holdOf(host).accepted], [192_000n, 0n])
    // The home has issued its statements, but the host receives none before its final claim.
    end(world, host, id, 2, 'lost')
    assert.equal(said(home, 'accept').length, 1)
    end(world, host, id, 1, 'exited')
    takeAll(world, home)
    pass(world, 10_000)
    for (const site of [home, host]) {
      const hold = holdOf(site)
      assert.equal([hold.state, hold.asks, hold.accepted], ['done', 102_000n, 192_000n])
    }
  },
)

t(
  '[DAY-3] a host that is writing a ledger snapshot does not stop tasks over unaccepted claims',
  () => {
    const [world, home, host] = two({ exposurePermille: 90 })
    submitJob(world, home, hours())
    startAll(world, host)
    pass(world, 100_000, statementsOf(home))
    assert.equal([holdOf(host).claimed > 0n, holdOf(host).accepted], [true, 0n])
    commit(host, [{ table: 'archivedTables', key: 'ledgerHolds', value: { records: 1 } }])
    dispatch(world, host, { kind: 'snapshotRequested', request: 's' })
    pass(world, 201_000)
    assert.equal(
      [
        hostTranches(host)[0]!.notice,
        within(world, host, (turn) => whyNoWorkWith(turn, home.name)),
      ],
      ['', `${host.name} is writing a snapshot of its ledger`],
    )
  },
)

t(
  '[EXPOSURE-1] a host stops a tranche if its unaccepted claims still exceed the limit an interval later',
  () => {
    const [world, home, host] = two({ exposurePermille: 90 })
    submitJob(world, home, hours())
    const id = startAll(world, host)
    const deaf = statementsOf(home)
    pass(world, 101_000, deaf)
    assert.equal(holdOf(host).claimed, 192_000n)
    assert.equal(hostTranches(host)[0]!.notice, '')
    pass(world, 50_000, deaf)
    host.effects.length = 0
    pass(world, 50_000, deaf)
    assert.ok(
      host.effects.some(({ kind }) => kind === 'cancelTranche'),
      'the tranche is cancelled',
    )
    const notice = hostTranches(host)[0]!.notice
    assert.match(
      notice,
      /stopped by site-b.example: 0.192 cr of the 2.0.* is claimed but not accepted/,
    )
    assert.match(notice, /more than the agreed 90 per mille/)
    end(world, host, id, 1, 'cancelled')
    end(world, host, id, 2, 'cancelled')
    pass(world, 2_000, deaf)
    const hold = holdOf(host)
    assert.equal([hold.claimedFinal, hold.accepted], [1, 0n])
    assert.ok(hold.claimed >= 400_000n, 'the usage so far is claimed')
    const job = [...view(home).entries('jobs')][0]![1]
    assert.equal([job.state.kind, job.cancelled, job.failed], ['open', 0, 0])
    const tasks = [...view(home).entries('homeTasks')].map(([, task]) => task)
    for (const task of tasks)
      assert.match(task.detail, /stopped by \S+ 0.192 cr of .* is claimed but not/)
    // The host stops bidding on this home's calls, and states why.
    const calls = (): number => view(host).get('counters', 'call_refused_credit') ?? 0
    const before = calls()
    pass(world, 100_000, deaf)
    assert.ok(calls() > before, 'it refuses the next call')
    assert.equal(
      hostTranches(host).filter(({ phase }) => phase === 'staging'),
      [],
    )
    // The home's statements arrive and accept everything, so the host bids again.
    pass(world, 100_000)
    assert.equal(account(view(host), host.name, home.name).posted, hold.claimed)
    assert.ok(
      hostTranches(host).some(({ phase }) => phase === 'staging'),
      'the tasks are awarded to the host again',
    )
    assert.equal([...view(host).entries('exposed')], [])
  },
)

const interruptions: Record<string, (world: World, home: Site, host: Site) => void> = {
  'a reconnection'(world, home, host) {
    dispatch(world, host, { kind: 'peerWentDown', site: home.name })
    dispatch(world, host, { kind: 'peerCameUp', site: home.name })
  },
  "the host's snapshot"(world, _, host) {
    const { size } = openHead(view(host)).frontier
    const value = { size, attempts: 1, requests: [], heard: [] }
    commit(host, [{ table: 'pendingSnapshot', key: 'own', value }])
    dispatch(world, host, { kind: 'snapshotWritten', detail: 'the disk is full' })
  },
}

for (const [name, interrupt] of Object.entries(interruptions)) {
  t(`[EXPOSURE-2] after ${name}, the home has a minute to accept the open claims`, () => {
    for (const isPaying of [true, false]) {
      const [world, home, host] = two({ exposurePermille: 90 })
      submitJob(world, home, hours())
      startAll(world, host)
      const unpaid = statementsOf(home)
      const stops = (): number => view(host).get('counters', 'tranches_stopped') ?? 0
      pass(world, 199_000, unpaid)
      interrupt(world, home, host)
      pass(world, 3_000, unpaid)
      assert.equal([[...view(host).entries('exposed')].length, stops()], [1, 0])
      pass(world, 60_000, isPaying ? undefined : unpaid)
      assert.equal(stops(), isPaying ? 0 : 1)
    }
  })
}

t('[METER-2] a host issues no more interim claims once the maximum number await acceptance', () => {
  const [world, home, host] = two({ exposurePermille: 1_000, interimSeconds: 10 })
  dispatch(world, host, { kind: 'capacityObserved', capacity: capacity() })
  submitJob(world, home, hours())
  const id = startAll(world, host)
  pass(world, 10 * (openInterimMax + 10) * 1_000, statementsOf(home))
  assert.equal(holdOf(host).claims.length, openInterimMax)
  end(world, host, id, 1, 'exited')
  end(world, host, id, 2, 'exited')
  assert.equal(holdOf(host).claims.length, openInterimMax + 1)
  assert.equal(holdOf(host).claimedFinal, 1)
})
