// Tests the deadlines that an owner sets for a job, between a home and two hosts: which host gets
// tasks, which tasks are recalled, and when tasks expire because no site can finish them in time.

import type { SiteName, TrancheId } from '../../../protocol/base/ids.ts'
import { formatRanges } from '../../../protocol/base/ranges.ts'
import { microcredits } from '../../../protocol/base/units.ts'
import type { MachineResponse, Effect } from '../../../protocol/machine/model/effects.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import { auctionKey, type Self } from '../../../protocol/machine/model/tables.ts'
import type { SignedJob } from '../../../protocol/rules/jobs/job.ts'
import type { JobChange, JobRequest } from '../../../protocol/rules/jobs/request.ts'
import { assert, suite } from '../../harness.ts'
import { jobWith } from '../../sim/actors/users.ts'
import {
  capacity,
  carry,
  federation,
  dispatch,
  homeTranches,
  hostTranches,
  pass,
  selfOf,
  startMs,
  view,
  type Site,
  type World,
} from './pair.ts'

const t = suite('job deadlines')
let asked = 0

const minute = 60_000

/** Returns a remote job with one-core tasks of ten minutes. */
const away = (change: Parameters<typeof jobWith>[0] = {}): SignedJob =>
  jobWith({
    place: 'remote',
    inputs: '',
    inputs_bytes: 0,
    tasks: '1-4',
    array: 1,
    walltime_seconds: 600,
    start_within_seconds: 86_400,
    nonce: (++asked).toString(16).padStart(32, '0'),
    ...change,
  })

function request(job: SignedJob, change: JobChange): JobRequest {
  const nonce = (++asked).toString(16).padStart(32, '0')
  return {
    verb: 'alter',
    job: job.id,
    user: 'ada',
    key: job.document.key,
    home: 'a.test',
    via: 'a.test' as SiteName,
    at: 0,
    nonce,
    change,
  }
}

function answerOf(effects: readonly Effect[]): MachineResponse {
  return effects.find(
    (effect): effect is Extract<Effect, { kind: 'answer' }> => effect.kind === 'answer',
  )!.answer
}

function submit(world: World, home: Site, job: SignedJob, change: JobChange): MachineResponse {
  const effects = dispatch(world, home, {
    kind: 'jobSubmitted',
    request: 'r',
    job,
    alter: request(job, change),
  })
  carry(world)
  return answerOf(effects)
}

/** A home, a fast host and a slow one. */
function sites(): [World, Site, Site, Site] {
  const speeds = [1_000, 2_000, 500]
  const { tariff } = selfOf({} as never, '' as never)
  const changes = speeds.map((speedPermille): Partial<Self> => ({
    tariff: { ...tariff, speedPermille },
  }))
  return federation(3, changes) as unknown as [World, Site, Site, Site]
}

const jobOf = (home: Site, { id }: SignedJob): Job => view(home).get('jobs', id)!
const hostsOf = (home: Site): string[] =>
  homeTranches(home).map(({ host, tasks }) => `${host} ${formatRanges(tasks)}`)

function observe(
  world: World,
  host: Site,
  tranche: TrancheId,
  task: number,
  status: { kind: 'running'; startedEpochMs: number } | { kind: 'queued'; held?: true },
): void {
  dispatch(world, host, { kind: 'tasksObserved', tasks: [{ tranche, task, status }] })
  carry(world)
}

t('[AWARD-6] a site that would miss the deadline gets no task, and `why` has the reason', () => {
  const [world, home, fast, slow] = sites()
  const job = away({ policy: 'cheapest' })
  submit(world, home, job, { deadline_ms: startMs + 15 * minute })
  assert.equal(hostsOf(home), [`${fast.name} 1-4`])
  const { entries } = view(home).get('auctions', auctionKey(job.id, 1))!
  const left = entries[slow.name]
  assert.equal(left?.kind === 'bid' ? left.leftOut : undefined, {
    reason: 'too_late',
    detail: 'would finish by 2025-06-15 15:26:40Z',
  })
})

t('[LATE-2] a job that no site can finish in time is rejected, unless it may finish late', () => {
  const [world, home, fast] = sites()
  const before = JSON.stringify([...home.tables].map(([name, rows]) => [name, rows.size]))
  const answer = submit(world, home, away(), { deadline_ms: startMs + 4 * minute })
  assert.equal(answer, {
    kind: 'refused',
    code: 'too_late',
    detail:
      'a task with a walltime of 10m needs 5m at the fastest site, but the deadline 2025-06-15 ' +
      '15:10:40Z is in 4m; reduce --walltime or use --late finish',
  })
  assert.equal(JSON.stringify([...home.tables].map(([name, rows]) => [name, rows.size])), before)
  const late = away({ policy: 'soonest' })
  submit(world, home, late, { deadline_ms: startMs + 4 * minute, late: 'finish' })
  pass(world, 10_000)
  assert.equal(hostsOf(home), [`${fast.name} 1-4`])
})

t(
  '[AWARD-6] a job allowed to finish late prefers sites that meet the deadline, and is not recalled',
  () => {
    const [world, home, fast, slow] = sites()
    const job = away({ policy: 'cheapest', tasks: '1-12' })
    submit(world, home, job, { deadline_ms: startMs + 15 * minute, late: 'finish' })
    const [first, second] = homeTranches(home)
    assert.equal([first!.host, second!.host], [fast.name, slow.name])
    pass(world, 14 * minute)
    assert.equal(view(fast).get('hostOrders', first!.id), undefined)
  },
)

t(
  '[LATE-1] queued tasks about to miss the deadline are recalled from their host, and running ones continue',
  () => {
    const [world, home, fast] = sites()
    const job = away({ sites: [fast.name] })
    submit(world, home, job, { deadline_ms: startMs + 15 * minute })
    const { id } = hostTranches(fast)[0]!
    dispatch(world, fast, { kind: 'trancheStaged', tranche: id })
    dispatch(world, fast, { kind: 'trancheSubmitted', tranche: id, localId: '1' })
    observe(world, fast, id, 1, { kind: 'running', startedEpochMs: world.nowMs })
    fast.effects.length = 0
    // Tasks need five minutes there.
    pass(world, 9 * minute + 30_000)
    assert.equal(view(fast).get('hostOrders', id), undefined)
    pass(world, 30_000)
    assert.equal(view(fast).get('hostOrders', id)!.open, [
      { n: 1, verb: 'hold', signal: '', tasks: '2-4' },
    ])
    // Task 2 started before the control command arrived.
    observe(world, fast, id, 2, { kind: 'running', startedEpochMs: world.nowMs })
    dispatch(world, fast, { kind: 'commandDone', tranche: id, n: 1, words: '' })
    carry(world)
    for (const task of [3, 4]) observe(world, fast, id, task, { kind: 'queued', held: true })
    const orders = view(fast).get('hostOrders', id)!.open
    assert.equal(
      orders.map(({ verb, tasks }) => `${verb} ${tasks}`),
      ['requeue 3', 'requeue 4'],
    )
    for (const task of [3, 4]) {
      const status = {
        kind: 'ended',
        how: 'cancelled',
        exitCode: 143,
        startedEpochMs: world.nowMs,
        endedEpochMs: world.nowMs,
      } as const
      dispatch(world, fast, { kind: 'commandDone', tranche: id, n: task - 1, words: '' })
      dispatch(world, fast, { kind: 'tasksObserved', tasks: [{ tranche: id, task, status }] })
      carry(world)
    }
    const { state, cancelled, waiting } = jobOf(home, job)
    assert.equal([state.kind, cancelled, waiting], ['open', 2, []])
    assert.equal(view(home).get('jobOrders', job.id)!.missed!.tasks, 2)
  },
)

t('[LATE-2] waiting tasks expire once no site could finish them, before the deadline', () => {
  const [world, home, fast] = sites()
  const full = capacity({ coresFree: 0, memoryMibFree: 0, tasksRunning: 8 })
  for (const site of world.sites.values()) {
    dispatch(world, site, { kind: 'capacityObserved', capacity: full })
  }
  carry(world)
  const job = away({ sites: [fast.name], tasks: '0', array: 0 })
  submit(world, home, job, { deadline_ms: startMs + 15 * minute })
  assert.equal(hostsOf(home), [])
  pass(world, 9 * minute)
  assert.equal(jobOf(home, job).state.kind, 'open')
  pass(world, minute)
  const { state, note } = jobOf(home, job)
  assert.equal(state.kind === 'ended' ? state.how : state.kind, 'expired')
  assert.match(note, 'cannot finish by 2025-06-15 15:21:40Z: ')
})

t('[LATE-2] a job that expires for lack of budget, not capacity, reports that cause', () => {
  const [world, home, fast] = sites()
  const job = away({ sites: [fast.name], tasks: '0', array: 0, budget: microcredits(1n) })
  submit(world, home, job, { deadline_ms: startMs + 15 * minute })
  pass(world, 10 * minute)
  assert.equal(
    jobOf(home, job).note,
    'cannot finish by 2025-06-15 15:21:40Z: the fastest site, ' +
      'site-b.example, could not accept it: one task may cost 0.601 cr, ' +
      'but the budget has 0.000001 cr left',
  )
})

t('a deadline can be set, moved and removed after submission', () => {
  const [world, home, fast] = sites()
  const job = away({ hold: 1 })
  submit(world, home, job, {})
  const alter = (change: JobChange): MachineResponse => {
    const effects = dispatch(world, home, {
      kind: 'verbRequested',
      request: 'r',
      job: job.id,
      asked: request(job, change),
    })
    carry(world)
    return answerOf(effects)
  }
  assert.equal(alter({ deadline_ms: startMs + 6 * minute }).kind, 'done')
  assert.equal(alter({ deadline_ms: startMs + 4 * minute }).kind, 'refused')
  assert.equal(alter({ deadline_ms: 0 }).kind, 'done')
  pass(world, 10 * minute)
  assert.equal(jobOf(home, job).state.kind, 'open')
  assert.equal(alter({ start_by_ms: world.nowMs + minute }).kind, 'done')
  pass(world, 61_000)
  const { state, note } = jobOf(home, job)
  assert.equal(state.kind === 'ended' ? state.how : state.kind, 'expired')
  assert.match(note, /^cannot start by 2025-06-15 15:17:40Z: /)
  assert.equal(hostTranches(fast), [])
})
