// Tests the home's queue between a home and its hosts: order, parking, backlogs and recalls.

import { formatRanges, rangesSize, rangesValues } from '../../../../protocol/base/ranges.ts'
import { inOrder } from '../../../../protocol/machine/home/queue/priority.ts'
import { reputationOf } from '../../../../protocol/machine/home/reputation.ts'
import { queueShareOf } from '../../../../protocol/machine/host/queue-share.ts'
import type { HostTranche } from '../../../../protocol/machine/model/host-records.ts'
import type { Message } from '../../../../protocol/machine/model/messages.ts'
import type { Self } from '../../../../protocol/machine/model/tables.ts'
import { fairSharePermille, queueOf } from '../../../../protocol/rules/jobs/queue.ts'
import { isOverShare } from '../../../../protocol/rules/market/backlog.ts'
import { assert, suite } from '../../../harness.ts'
import type { jobWith } from '../../../sim/actors/users.ts'
import {
  carry,
  federation,
  dispatch,
  homeTranches,
  hostTranches,
  meet,
  pass,
  restart,
  runAll,
  runOpen,
  takeAll,
  view,
  within,
  type Site,
  type World,
} from '../pair.ts'
import {
  away,
  fair,
  jobOf,
  observe,
  placements,
  rules,
  setFree,
  submitAll,
  submitted,
} from './busy-sites.ts'

const t = suite('dispatch of pending jobs')

const commandsAt = (host: Site, { id }: HostTranche): string[] =>
  view(host)
    .get('hostOrders', id)
    ?.open.map(({ verb, tasks }) => `${verb} ${tasks}`) ?? []

function finishCommand(world: World, host: Site, { id }: HostTranche): void {
  const { n } = view(host).get('hostOrders', id)!.open[0]!
  dispatch(world, host, { kind: 'commandDone', tranche: id, n, words: '' })
  carry(world)
}

/** Acts as a scheduler that holds and then removes the queued tasks of a tranche. */
function obeyRecall(world: World, host: Site, tranche: HostTranche): void {
  const tasks = formatRanges(tranche.tasks)
  assert.equal(commandsAt(host, tranche), [`hold ${tasks}`])
  finishCommand(world, host, tranche)
  observe(world, host, tranche, { kind: 'queued', held: true })
  pass(world, 1_000)
  assert.equal(commandsAt(host, tranche), [`requeue ${tasks}`])
  finishCommand(world, host, tranche)
  const times = { startedEpochMs: world.nowMs, endedEpochMs: world.nowMs }
  observe(world, host, tranche, { kind: 'ended', how: 'cancelled', exitCode: 143, ...times })
  for (const task of rangesValues(tranche.tasks)) {
    const result = { tree: '' as const, treeBytes: 0, missing: [] }
    dispatch(world, host, { kind: 'taskCollected', tranche: tranche.id, task, ...result })
  }
  pass(world, 3_000)
}

function callsDuring(world: World, ms: number): number {
  const sent: Message[] = []
  pass(world, ms, (message) => sent.push(message) === 0)
  return sent.filter(({ kind }) => kind === 'announce').length
}

/** A federation whose only host is full and has no queue. */
function withFullHost(home: Partial<Self> = fair) {
  const [world, ...sites] = federation(2, [home])
  const host = sites[1]!
  Object.assign(host, {
    self: { ...host.self, market: { ...host.self.market, queueAheadPermille: 0 } },
  })
  setFree(world, host, 0)
  return [world, sites[0]!, host] as const
}

t('[QUEUE-6] fair share orders projects first, and then their users', () => {
  const site = { past: 1_000, placed: 0 }
  const share = (user: number, project?: number): number =>
    fairSharePermille(
      site,
      { past: user, placed: 0 },
      project ? { past: project, placed: 0 } : undefined,
    )
  assert.equal([share(1_000), share(250), share(0, 600), share(400, 400)], [1_000, 250, 540, 400])
  assert.equal(fairSharePermille({ past: 10, placed: 8 }, { past: 0, placed: 8 }), 500)
})

t('[QUEUE-6] [QUEUE-9] jobs submitted in one millisecond keep their order across a restart', () => {
  const [world, home, host] = withFullHost()
  const jobs = Array.from({ length: 12 }, (_, at) =>
    submitted(world, home, { memory_mib: 100 + (at % 3) }),
  )
  assert.equal(view(home).count('jobClasses'), 3)
  restart(world, home)
  meet(world, home, host)
  setFree(world, host, 5)
  pass(world, 5_000)
  assert.equal(
    jobs.map((job) => placements(home, job).length),
    [1, 1, 1, 1, 1, 0, 0, 0, 0, 0, 0, 0],
  )
})

t(
  "[QUEUE-6] a user's placed tasks lower the fair-share priority of that user's pending jobs",
  () => {
    const [world, home, host] = withFullHost()
    const flood = [1, 2, 3].map(() => submitted(world, home))
    const other = submitted(world, home, { user: 'bob' })
    setFree(world, host, 1)
    const pending = [...flood.slice(1), other].map((job) => jobOf(home, job))
    const order = within(world, home, (turn) => inOrder(turn, pending))
    assert.equal(
      order.map(({ points }) => points),
      [0, -10_000, -10_000],
    )
    setFree(world, host, 2)
    assert.equal(
      [...flood, other].map((job) => placements(home, job).length),
      [1, 0, 0, 1],
    )
  },
)

t("[QUEUE-7] a job that has waited past its queue's urgency threshold is placed first", () => {
  const normal = { ...queueOf(rules, {})!, name: 'normal', urgentAfterSeconds: 30 }
  const queues = [normal, { ...normal, name: 'fast', priority: 500, urgentAfterSeconds: undefined }]
  const [world, home, host] = withFullHost({ queues: { ...rules, queues } })
  const [old, fast] = [submitted(world, home), submitted(world, home, { queue: 'fast' })]
  pass(world, 31_000)
  assert.equal(jobOf(home, fast).wait, { reason: 'priority', jobs: [old.id] })
  setFree(world, host, 1)
  assert.equal([placements(home, old).length, placements(home, fast).length], [1, 0])
})

t(
  '[QUEUE-8] a job that fits nowhere blocks no other, and a later small job does not overtake a large one',
  () => {
    const [world, home, host] = federation(2, [fair])
    setFree(world, host!, 0)
    const [huge, wide] = [64, 8].map((cores) => submitted(world, home!, { cores }))
    const narrow = submitted(world, home!)
    pass(world, 5_000)
    assert.equal(
      [huge!, wide!, narrow].map((job) => placements(home!, job).length),
      [0, 1, 0],
    )
    assert.equal(
      [jobOf(home!, huge!).wait?.reason, jobOf(home!, narrow).wait?.reason],
      ['cores', 'resources'],
    )
  },
)

t(
  '[QUEUE-10] [QUEUE-12] waiting jobs of many sizes do not each cause an auction or a database write',
  () => {
    const [world, home, host] = withFullHost()
    const jobs = Array.from({ length: 200 }, (_, at) =>
      submitted(world, home, { memory_mib: 100 + at }),
    )
    pass(world, 180_000)
    const before = jobs.map((job) => jobOf(home, job))
    const calls = callsDuring(world, 60_000)
    const written = jobs.filter((job, at) => jobOf(home, job) !== before[at]).length
    assert.equal([calls, written], [1, 1])
    assert.equal(
      new Set(before.map(({ wait }) => wait?.reason)),
      new Set(['resources', 'priority']),
    )
    setFree(world, host, 1)
    assert.equal(placements(home, jobs[0]!).length, 1)
  },
)

t('[QUEUE-12] a job that a host refuses stops waiting for capacity once that is free', () => {
  const [world, home, host] = federation(2, [fair])
  const limits = [{ quantity: 'walltime', max: 300, source: 'QOS short' }] as const
  const routes = [{ queue: 'a', conditions: [], limits, nodeLimits: [], coresFree: 8, gpusFree: 0 }]
  setFree(world, host!, 8, { routes })
  const job = submitted(world, home!)
  pass(world, 1_000)
  submitted(world, home!, { tasks: '1-60', array: 1, walltime_seconds: 300 })
  const reasonAfter = (ms: number) => {
    pass(world, ms)
    return jobOf(home!, job).wait?.reason
  }
  setFree(world, host!, 0, { routes })
  const whileBusy = reasonAfter(70_000)
  while (hostTranches(host!).some(({ open }) => open > 0)) runOpen(world, host!)
  setFree(world, host!, 8, { routes })
  assert.equal([whileBusy, reasonAfter(70_000)], ['resources', 'walltime'])
})

t('[QUEUE-10] an array that has used all its slots at a host asks that host for a new bid', () => {
  const [world, home, host] = withFullHost()
  setFree(world, host, 1)
  const array = submitted(world, home, { tasks: '1-3', array: 1 })
  const [first] = submitAll(world, host)
  observe(world, host, first!, { kind: 'running', startedEpochMs: world.nowMs })
  setFree(world, host, 7)
  pass(world, 2_000)
  assert.equal(placements(home, array), [`${host.name} 1`, `${host.name} 2-3`])
})

t('[QUEUE-8] an array claims the cores that its queue slot frees before the result arrives', () => {
  const [world, home, host] = federation(2, [fair])
  setFree(world, host!, 0)
  const array = submitted(world, home!, { tasks: '1-3', array: 1, cores: 8 })
  const [first] = submitAll(world, host!)
  const startedEpochMs = world.nowMs
  observe(world, host!, first!, { kind: 'running', startedEpochMs })
  const later = submitted(world, home!, { cores: 8 })
  pass(world, 5_000)
  const placed = () => [array, later].map((job) => placements(home!, job).length)
  assert.equal(placed(), [1, 0])
  const times = { startedEpochMs, endedEpochMs: world.nowMs }
  observe(world, host!, first!, { kind: 'ended', how: 'exited', exitCode: 0, ...times })
  setFree(world, host!, 8)
  assert.equal(placed(), [2, 0])
})

for (const [first, second] of [
  [1, 1],
  [0, 1],
  [1, 0],
] as const) {
  const yields = first === second
  t(
    `[QUEUE-8] a task with ${second} GPUs ${yields ? 'yields' : 'does not yield'} the queue to an array with ${first}`,
    () => {
      const [world, home, host] = federation(2, [fair])
      const gpus = { abilities: ['gpus'], nodesTotal: 1, gpusTotal: 4, gpusFree: 0 } as const
      setFree(world, host!, 0, { more: { ...gpus, licences: [], queues: [], attributes: [] } })
      const size = (count: number) => ({ cores: 8, ...(count > 0 && { gpus: count }) })
      const array = submitted(world, home!, { tasks: '1-3', array: 1, ...size(first) })
      const [tranche] = submitAll(world, host!)
      observe(world, host!, tranche!, { kind: 'running', startedEpochMs: world.nowMs })
      const later = submitted(world, home!, size(second))
      pass(world, 5_000)
      assert.equal(
        [array, later].map((job) => placements(home!, job).length),
        [1, yields ? 0 : 1],
      )
    },
  )
}

t('[QUEUE-8] an array waits only for the round of an earlier job that may need the queue', () => {
  const refills = (points: number, coresFree: number): boolean => {
    const queues = { ...rules, fairPoints: 0, owners: new Map([['bob', points]]) }
    const [world, home, host, silent] = federation(3, [{ ...fair, queues }])
    setFree(world, host!, 0)
    const array = submitted(world, home!, { tasks: '1-200', array: 1, sites: [host!.name] })
    setFree(world, host!, coresFree)
    const before = placements(home!, array).length
    const isLost = (_: Message, from: Site): boolean => from === silent
    dispatch(world, home!, { kind: 'jobSubmitted', request: 'r', job: away({ user: 'bob' }) })
    carry(world, isLost)
    for (const tranche of hostTranches(host!)) runAll(world, host!, 100, isLost, tranche)
    takeAll(world, home!, isLost)
    return placements(home!, array).length > before
  }
  assert.equal([refills(100, 0), refills(0, 0), refills(100, 8)], [false, true, true])
})

t('[QUEUE-11] a user may queue fewer tasks at a busy host while another user also has jobs', () => {
  const queuedWith = (others: number): number => {
    const [world, home, host] = federation(2, [fair])
    // The host's own long tasks fill it, so the home sees no other workload there.
    submitted(world, host!, { place: 'home', cores: 8, walltime_seconds: 86_400 })
    const [own] = submitAll(world, host!)
    observe(world, host!, own!, { kind: 'running', startedEpochMs: world.nowMs })
    setFree(world, host!, 0)
    for (let other = 0; other < others; other++) submitted(world, home!, { user: 'bob', hold: 1 })
    for (let job = 0; job < 12; job++) submitted(world, home!)
    pass(world, 5_000)
    return homeTranches(home!).length
  }
  assert.equal([queuedWith(0), queuedWith(1)], [8, 1])
})

t(
  '[BID-13] a home that fills a host exceeds its queue share once a home with few tasks is waiting',
  () => {
    const load = (running: number, waiting: number) => ({ running, waiting })
    assert.equal(
      [
        isOverShare(load(8, 1), [load(0, 1)], 8),
        isOverShare(load(8, 0), [load(0, 1)], 8),
        isOverShare(load(8, 4), [load(0, 0)], 8),
        isOverShare(load(5, 1), [load(3, 1)], 8),
      ],
      [true, false, false, false],
    )
    const [world, first, second, host] = federation(3)
    const there = { sites: [host!.name] }
    submitted(world, first!, { ...there, tasks: '1-100', array: 1 })
    const array = submitted(world, second!, { ...there, tasks: '1-100', array: 1 })
    assert.equal(placements(second!, array)[0], `${host!.name} 1-2`)
    const shareOf = ({ name }: Site) =>
      within(world, host!, (turn) => queueShareOf(turn, name, undefined))
    assert.equal([shareOf(first!).isExceeded, shareOf(second!).isExceeded], [true, false])
  },
)

/** Queues a job at the first host, whose scheduler does not start it. The second host is idle. */
function withStuckTask(change: Parameters<typeof jobWith>[0] = {}) {
  const [world, home, stuck, idle] = federation(3)
  const job = submitted(world, home!, change)
  const [tranche] = submitAll(world, stuck!)
  assert.equal(placements(home!, job), [`${stuck!.name} 0`])
  return { world, home: home!, stuck: stuck!, idle: idle!, job, tranche: tranche! }
}

t(
  '[RECALL-1] [RECALL-2] [RECALL-5] a task that does not start on time moves to another host at no cost',
  () => {
    const { world, home, stuck, idle, job, tranche } = withStuckTask({ rerun: 0 })
    assert.equal(callsDuring(world, 115_000), 0)
    pass(world, 10_000)
    obeyRecall(world, stuck, tranche)
    assert.equal(placements(home, job), [`${stuck.name} 0`, `${idle.name} 0`])
    const [, task] = [...view(home).entries('homeTasks')][0]!
    assert.equal(
      [task.attempts, task.recalled],
      [1, { times: 1, site: stuck.name, reason: 'overdue' }],
    )
    assert.equal([jobOf(home, job).spent, homeTranches(home)[0]!.state.kind], [0n, 'settled'])
    const scores = within(world, home, (turn) =>
      [stuck, idle].map(({ name }) => reputationOf(turn, name)),
    )
    assert.equal(scores, [478, 500])
  },
)

t('[RECALL-4] a task that starts during its recall keeps running, and is not placed again', () => {
  const { world, home, stuck, job, tranche } = withStuckTask()
  pass(world, 125_000)
  observe(world, stuck, tranche, { kind: 'running', startedEpochMs: world.nowMs })
  finishCommand(world, stuck, tranche)
  pass(world, 120_000)
  assert.equal([commandsAt(stuck, tranche), placements(home, job)], [[], [`${stuck.name} 0`]])
})

t(
  '[RECALL-4] tasks put on hold for a recall are released if the host never reports them as held',
  () => {
    const { world, stuck, tranche } = withStuckTask()
    pass(world, 125_000)
    finishCommand(world, stuck, tranche)
    pass(world, 60_000)
    assert.equal(commandsAt(stuck, tranche)[0], 'release 0')
  },
)

t(
  '[RECALL-2] a task that is late to start is not recalled unless another host bids a much earlier start',
  () => {
    const { world, stuck, idle, tranche } = withStuckTask()
    setFree(world, idle, 0)
    assert.ok(callsDuring(world, 240_000) > 0)
    assert.equal(commandsAt(stuck, tranche), [])
  },
)

t("[RECALL-3] one user's many queued tasks are recalled in favor of a higher-priority job", () => {
  const [world, home, host] = federation(2, [fair])
  setFree(world, host!, 0)
  const flood = submitted(world, home!, { tasks: '1-4', array: 1 })
  const [queued] = submitAll(world, host!)
  const light = submitted(world, home!, { user: 'bob' })
  const [behind] = submitAll(world, host!)
  pass(world, 6_000)
  obeyRecall(world, host!, queued!)
  assert.equal([commandsAt(host!, behind!), placements(home!, light).length], [[], 1])
  assert.equal([jobOf(home!, flood).cancelled, rangesSize(homeTranches(home!)[0]!.open)], [0, 0])
})

t(
  "[QUEUE-7] an overdue array that is at its limit on concurrent tasks does not block other users' jobs",
  () => {
    const queues = [{ ...queueOf(rules, {})!, name: 'normal', urgentAfterSeconds: 5 }]
    const [world, home] = federation(2, [{ queues: { ...rules, queues } }])
    submitted(world, home!, { tasks: '1-9', array: 1, tasks_at_once: 1 })
    pass(world, 10_000)
    assert.equal(placements(home!, submitted(world, home!, { user: 'bob' })).length, 1)
  },
)

t('[JOB-7] jobs waiting behind other jobs do not expire after a config reload or a restart', () => {
  const [world, home, host] = federation(2, [fair])
  setFree(world, host!, 0)
  const jobs = Array.from({ length: 90 }, (_, at) =>
    submitted(world, home!, { memory_mib: 100 + at, start_within_seconds: 100 }),
  )
  const ended = (): number => jobs.filter((job) => jobOf(home!, job).state.kind === 'ended').length
  submitAll(world, host!)
  pass(world, 110_000)
  dispatch(world, home!, { kind: 'configured' })
  pass(world, 70_000)
  assert.equal(ended(), 0)
  restart(world, home!)
  pass(world, 70_000)
  assert.equal(ended(), 0)
})

t('[QUEUE-9] a pending job moved to an idle site no longer waits behind similar jobs', () => {
  const [world, home, full, idle] = federation(3, [fair])
  setFree(world, full!, 0)
  const jobs = Array.from({ length: 12 }, () => submitted(world, home!, { sites: [full!.name] }))
  const { id } = jobs.at(-1)!
  const asked = { verb: 'move', sites: [idle!.name], nonce: '11'.repeat(16) } as never
  dispatch(world, home!, { kind: 'verbRequested', request: 'r', job: id, asked })
  carry(world)
  assert.equal(placements(home!, jobs.at(-1)!), [`${idle!.name} 0`])
})

t(
  '[RECALL-1] tasks late to start move to another host even if the array is at its concurrency limit',
  () => {
    const [world, home, stuck, idle] = federation(3)
    const job = submitted(world, home!, { tasks: '1-10', array: 1, tasks_at_once: 2 })
    const [tranche] = submitAll(world, stuck!)
    pass(world, 125_000)
    obeyRecall(world, stuck!, tranche!)
    const later = homeTranches(home!).slice(1)
    assert.equal(new Set(later.map(({ host }) => host)), new Set([idle!.name]))
    assert.equal(rangesSize(jobOf(home!, job).waiting), 8)
  },
)

t('[JOB-7] an array whose awards always fail backs off, and expires', () => {
  const [world, home] = federation(2)
  const job = away({ tasks: '1-100', array: 1, start_within_seconds: 300 })
  const losesAwards = ({ kind }: Message, from: Site): boolean =>
    from === home && kind === 'statements'
  dispatch(world, home!, { kind: 'jobSubmitted', request: 'r', job })
  carry(world, losesAwards)
  pass(world, 420_000, losesAwards)
  const { state, round } = jobOf(home!, job)
  assert.equal(state.kind === 'ended' && state.how, 'expired')
  assert.ok(round <= 12, `${round} rounds`)
})

t(
  '[AWARD-11] [RACE-2] without copies, a far shorter queue wins a new task, but none that has a place at home',
  () => {
    const withQueues = (policy: 'balanced' | 'cheapest') => {
      const [world, home, host] = federation(2)
      for (const [site, seconds] of [
        [home!, 86_400],
        [host!, 600],
      ] as const) {
        submitted(world, site, { place: 'home', cores: 8, walltime_seconds: seconds })
        const [own] = submitAll(world, site)
        observe(world, site, own!, { kind: 'running', startedEpochMs: world.nowMs })
        setFree(world, site, 0)
      }
      return { world, home: home!, host: host!, request: { policy, place: 'anywhere' } as const }
    }
    const hostFor = (policy: 'balanced' | 'cheapest'): string[] => {
      const { world, home, request } = withQueues(policy)
      return placements(home, submitted(world, home, request))
    }
    assert.equal(
      [hostFor('balanced'), hostFor('cheapest')],
      [['site-b.example 0'], ['site-a.example 0']],
    )
    const { world, home, host, request } = withQueues('balanced')
    const drain = (drain: boolean) => {
      dispatch(world, host, { kind: 'drainRequested', request: 'd', drain, reason: '' })
      setFree(world, host, 0)
    }
    drain(true)
    const job = submitted(world, home, request)
    const [queued] = submitAll(world, home)
    drain(false)
    pass(world, 605_000)
    assert.equal(view(home).get('trancheOrders', queued!.id), undefined)
    assert.equal(placements(home, job), [`${home.name} 0`])
  },
)

t('[JOB-17] a job restricted to a retired site expires, and a new such job is rejected', () => {
  const [world, home, host] = withFullHost()
  const job = submitted(world, home, { sites: [host.name] })
  within(world, home, ({ view }) =>
    view.put('departed', host.name, { kind: 'retired', sinceEpochMs: 0 }),
  )
  pass(world, 65_000)
  const { state, note } = jobOf(home, job)
  assert.equal(state.kind === 'ended' && state.how, 'expired')
  assert.match(note, `only at ${host.name}, which has been retired`)
  const next = away({ sites: [host.name] })
  const [effect] = dispatch(world, home, { kind: 'jobSubmitted', request: 'r', job: next })
  assert.equal(effect?.kind === 'answer' && effect.answer.kind, 'refused')
})
