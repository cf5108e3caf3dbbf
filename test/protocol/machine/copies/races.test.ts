// Tests a task that is queued at its full home and at full hosts.

import { microcredits } from '../../../../protocol/base/units.ts'
import { copyLimits, isWithinBounds } from '../../../../protocol/machine/home/copies/eligibility.ts'
import type { CapacityRecord } from '../../../../protocol/machine/model/capacity-records.ts'
import type { ObservedTask } from '../../../../protocol/machine/model/events.ts'
import { taskKey } from '../../../../protocol/machine/model/tables.ts'
import type { JobDocument } from '../../../../protocol/rules/jobs/job.ts'
import { assert, suite } from '../../../harness.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import { ask, request } from '../control/requests.ts'
import {
  capacity,
  carry,
  dispatch,
  federation,
  commit,
  homeTranches,
  hostTranches,
  meet,
  pass,
  restart,
  runAll,
  submitJob,
  takeAll,
  tell,
  view,
  type Site,
  type World,
} from '../pair.ts'

const t = suite('copies')

type Keep = Parameters<typeof carry>[1]

/** The cap of a task of ten minutes at a host. */
const taskCap = 601_000n

function setCapacity(world: World, site: Site, change: Partial<CapacityRecord>): void {
  const full = capacity({ coresFree: 0, gates: 'all', ...change })
  dispatch(world, site, { kind: 'capacityObserved', capacity: full })
  pass(world, 2_000)
  const notes = [view(site).get('offers', site.name)!.note]
  for (const other of world.sites.values()) tell(world, site, other, { kind: 'offers', notes })
  carry(world)
}

function submitStaged(world: World): void {
  for (const site of world.sites.values()) {
    for (const { id: tranche } of hostTranches(site)) {
      dispatch(world, site, { kind: 'trancheStaged', tranche })
      dispatch(world, site, { kind: 'trancheSubmitted', tranche, localId: '1' })
    }
  }
  carry(world)
}

function race(change: Partial<JobDocument> = {}, hosts: Partial<CapacityRecord>[] = [{}, {}]) {
  const [world, ...sites] = federation(hosts.length + 1)
  const [home, b, c] = sites as [Site, Site, Site]
  sites.forEach((site, at) => setCapacity(world, site, hosts[at - 1] ?? {}))
  const job = jobWith({
    inputs: '',
    inputs_bytes: 0,
    policy: 'balanced',
    walltime_seconds: 600,
    start_within_seconds: 86_400,
    ...change,
  })
  submitJob(world, home, job)
  submitStaged(world)
  const see = (site: Site, status: ObservedTask['status'], keep?: Keep, task = 0): void => {
    const { id } = hostTranches(site).find(
      ({ tasks }) => tasks[0]![0] <= task && task <= tasks[0]![1],
    )!
    dispatch(world, site, { kind: 'tasksObserved', tasks: [{ tranche: id, task, status }] })
    carry(world, keep)
  }
  /** Executes the pending command of the original, and returns its verb. */
  const execute = (keep?: Keep): string | undefined => {
    const tranche = hostTranches(home)[0]!.id
    const command = view(home).get('hostOrders', tranche)?.open[0]
    if (command) dispatch(world, home, { kind: 'commandDone', tranche, n: command.n, words: '' })
    carry(world, keep)
    return command?.verb
  }
  return {
    world,
    sites,
    home,
    b,
    c,
    job,
    see,
    execute,
    running: () => ({ kind: 'running', startedEpochMs: world.nowMs }) as const,
    unstarted: (how: 'stopped' | 'cancelled') =>
      ({ kind: 'ended', how, exitCode: -1, startedEpochMs: 1, endedEpochMs: 1 }) as const,
    record: () => view(home).get('jobs', job.id)!,
    task: (task = 0) => view(home).get('homeTasks', taskKey(job.id, task))!,
    /** The state of each site's first tranche. */
    states: () =>
      sites.map((site) => {
        const [tranche] = hostTranches(site)
        return tranche?.directive === 'go' ? (tranche.gate ?? 'original') : tranche?.directive
      }),
    grantToB(keep?: Keep, task = 0) {
      see(b, atGate, undefined, task)
      assert.equal(execute(), 'hold')
      see(home, held, keep, task)
    },
  }
}

const atGate = { kind: 'queued', isAtGate: true } as const
const held = { kind: 'queued', held: true } as const

t(
  '[RACE-1] [RACE-5] [COPY-1] a job waits at its home and at two hosts, and reserves one cap',
  () => {
    const { states, record } = race({ budget: microcredits(taskCap) }, [{}, {}, {}])
    assert.equal(states(), ['original', 'closed', 'closed', undefined])
    assert.equal(record().reserved, taskCap)
  },
)

t('[RACE-2] a free slot beside other jobs gets only a copy, and an idle site gets the job', () => {
  assert.equal(race({}, [{ coresFree: 4 }]).states(), ['original', 'closed'])
  assert.equal(race({}, [{ coresFree: 8 }]).states(), [undefined, 'original'])
})

t('[RACE-3] the policy, the budget and the host can each rule out a copy', () => {
  const cases = [
    race({ policy: 'cheapest' }, [{}]),
    race({ budget: microcredits(taskCap - 1n) }, [{}]),
    race({}, [{ gates: 'own' }]),
  ]
  for (const { world, states } of cases) {
    pass(world, 200_000)
    assert.equal(states(), ['original', undefined])
  }
})

t('[RECALL-1] a job gets copies after 30 s if other jobs have taken its free slot', () => {
  const { world, home, job } = race()
  setCapacity(world, home, { coresFree: 4 })
  const next = jobWith({ ...job.document, name: 'next' })
  const copies = () => view(home).get('jobs', next.id)!.races?.[0]!.copies.length
  submitJob(world, home, next)
  submitStaged(world)
  assert.equal(copies(), undefined)
  pass(world, 35_000)
  assert.equal(copies(), 2)
})

t('[RACE-5] a copy that must wait leaves half of the credit to other jobs', () => {
  const large = { cores: 4, walltime_seconds: 15_000, budget: microcredits(10n ** 9n) }
  assert.equal(race({ ...large, cores: 3 }, [{}]).states(), ['original', 'closed'])
  assert.equal(race(large, [{}]).states(), ['original', undefined])
  assert.equal(race(large, [{ coresFree: 4 }]).states(), ['original', 'closed'])
})

t('[RACE-2] [BID-13] behind a wide job, the next job is still queued at all three sites', () => {
  const { world, home, b, job } = race({ cores: 8, budget: microcredits(10n ** 9n) })
  submitJob(world, b, jobWith({ ...job.document, cores: 1 }))
  const next = jobWith({ ...job.document, cores: 1 })
  submitJob(world, home, next)
  pass(world, 5_000)
  assert.equal(view(home).get('jobs', next.id)!.races![0]!.copies.length, 2)
})

t('[RECALL-1] pending tasks that cannot take a free slot do not keep a job from it', () => {
  const { world, home, b, job, states } = race({}, [{ gates: 'own' }])
  submitJob(world, home, jobWith({ ...job.document, requirements: 'cores_total > 1000' }))
  setCapacity(world, b, { coresFree: 8 })
  pass(world, 35_000)
  assert.equal(states(), ['original', 'closed'])
})

t('[RACE-3] a free slot at a third host replaces a copy', () => {
  const { world, sites, states } = race({}, [{}, {}, {}])
  pass(world, 150_000)
  setCapacity(world, sites[3]!, { coresFree: 4 })
  pass(world, 35_000)
  assert.equal(states(), ['original', 'closed', 'stop', 'closed'])
})

t('[RACE-4] [COPY-2] [COPY-3] a copy runs once the original is held, and only it is paid', () => {
  const { world, home, b, c, see, execute, states, running, unstarted, record, task } = race()
  see(b, atGate)
  see(c, atGate)
  assert.equal(execute(), 'hold')
  assert.equal(states(), ['original', 'closed', 'closed'])
  see(home, held)
  assert.equal(states(), ['original', 'open', 'stop'])
  assert.ok(b.effects.some(({ kind }) => kind === 'openGate'))
  see(b, running())
  assert.equal(states(), ['stop', 'open', 'stop'])
  for (const site of [home, c]) see(site, unstarted('cancelled'))
  runAll(world, b, 10_000)
  takeAll(world, home)
  assert.equal([task().state, task().host, task().attempts], ['done', b.name, 1])
  assert.equal([record().spent, record().reserved, record().races], [11_000n, 0n, undefined])
  assert.ok(homeTranches(home).every(({ state }) => state.kind === 'settled'))
})

t('[RACE-4] an original that starts before its hold takes effect wins', () => {
  const { home, b, see, execute, states, running, record } = race()
  see(b, atGate)
  assert.equal(execute(), 'hold')
  see(home, running())
  assert.equal(states(), ['original', 'stop', 'stop'])
  assert.equal(record().reserved, 0n)
})

t('[RACE-4] the original is released if the winner has given up its cores', () => {
  const { home, b, see, execute, grantToB, unstarted, task, record } = race({ rerun: 0 })
  const { tranche } = task()
  grantToB()
  see(b, unstarted('stopped'))
  assert.equal(execute(), 'release')
  assert.equal([task().state, task().host, task().tranche], ['queued', home.name, tranche])
  assert.equal(record().reserved, 0n)
})

t('[RACE-4] a host that falls silent at its gate gets no right to run', () => {
  const { world, home, b, see, execute, states } = race()
  const lost: Keep = (_, from) => from === b
  see(b, atGate)
  pass(world, 15_000, lost)
  assert.equal(execute(lost), 'hold')
  see(home, held, lost)
  assert.equal(execute(lost), 'release')
  assert.equal(states(), ['original', 'stop', 'closed'])
})

t('[RACE-4] a scheduler that does not hold the original ends the race', () => {
  const { world, b, see, execute, states } = race()
  see(b, atGate)
  assert.equal(execute(), 'hold')
  pass(world, 61_000)
  assert.equal(execute(), 'release')
  assert.equal(states(), ['original', 'stop', 'stop'])
})

t('[RACE-4] an original that its scheduler does not release is placed again', () => {
  const { world, b, see, execute, grantToB, unstarted } = race()
  grantToB()
  see(b, unstarted('stopped'))
  assert.equal(execute(), 'release')
  pass(world, 125_000)
  assert.equal([execute(), execute()], ['hold', 'requeue'])
})

t('[RACE-4] an original that is released by hand after the grant is cancelled', () => {
  const { home, see, grantToB, running, states } = race()
  grantToB()
  see(home, running())
  assert.equal(states(), ['stop', 'open', 'stop'])
})

t('[RACE-2] a job without copies keeps its place beside a doubtful slot', () => {
  const { world, states, execute } = race({ policy: 'cheapest' }, [
    { coresFree: 4, tasksQueued: 1 },
  ])
  pass(world, 200_000)
  assert.equal([states(), execute()], [['original', undefined], undefined])
})

t('[COPY-2] only one copy of an unreachable home waits at its gate', () => {
  const { world, home, b, job, see, unstarted } = race({}, [{}])
  submitJob(world, home, jobWith({ ...job.document, name: 'next' }))
  submitStaged(world)
  dispatch(world, b, { kind: 'peerWentDown', site: home.name })
  see(b, unstarted('stopped'), () => true)
  pass(world, 1_000, () => true)
  assert.equal(
    b.effects.filter(({ kind }) => kind === 'cancelTranche'),
    [{ kind: 'cancelTranche', tranche: hostTranches(b)[1]!.id }],
  )
})

t('[COPY-3] a lost grant is repeated, also after a restart of the home', () => {
  const { world, home, b, grantToB, states } = race({}, [{}])
  grantToB(({ kind }) => kind === 'acks')
  assert.equal(states()[1], 'closed')
  restart(world, home)
  meet(world, home, b)
  pass(world, 3_000)
  assert.equal(states()[1], 'open')
})

t('[COPY-5] a silent winner counts as started', () => {
  for (const rerun of [0, 1] as const) {
    const { world, home, b, grantToB, task, execute } = race({ rerun }, [{}])
    const lost: Keep = (_, from) => from === b
    grantToB()
    pass(world, 11 * 60_000, lost)
    assert.equal([task().host, execute(lost)], [b.name, undefined])
    pass(world, 2 * 60_000, lost)
    if (rerun === 0) assert.equal(task().reason, 'not_rerunnable')
    else assert.equal([task().host, execute(lost)], [home.name, 'release'])
  }
})

t('[COPY-4] a host that ignores the gate gets neither the task nor a payment', () => {
  const { world, home, b, task } = race()
  runAll(world, b, 10_000)
  pass(world, 5_000)
  assert.equal([task().state, task().host], ['queued', home.name])
  const { hold, trouble } = homeTranches(home).find(({ host }) => host === b.name)!
  assert.equal(view(home).get('ledgerHolds', hold)!.accepted, 0n)
  assert.match(trouble, /reported only 0 tasks/)
})

t("[RACE-1] the owner's hold cancels the copies, even at their gates", () => {
  const { world, home, b, job, see, execute, states } = race()
  see(b, atGate)
  ask(world, home, job, request({ verb: 'hold' }))
  assert.equal([execute(), execute()], ['hold', 'hold'])
  see(home, held)
  assert.equal([execute(), states()], [undefined, ['original', 'stop', 'stop']])
})

t('[RACE-1] a lower budget or price limit cancels the copies, and keeps the original', () => {
  const cent = microcredits(10_000n)
  for (const change of [{ budget: cent }, { at_most: { core_hour: cent } }]) {
    const { world, home, job, states, record } = race()
    ask(world, home, job, request({ verb: 'alter', change }))
    pass(world, 200_000)
    assert.equal([states(), record().reserved], [['original', 'stop', 'stop'], 0n])
  }
})

t('[RACE-1] one of the last tasks of an array leaves its tranche alone', () => {
  const { world, home, b, see, execute, grantToB, running, unstarted, task, record } = race(
    { tasks: '0-2', array: 1 },
    [{}],
  )
  pass(world, 150_000)
  submitStaged(world)
  assert.equal(record().reserved, 3n * taskCap)
  grantToB(undefined, 1)
  see(b, running(), undefined, 1)
  assert.equal(execute(), 'cancel')
  see(home, unstarted('cancelled'), undefined, 1)
  assert.equal(
    [0, 1, 2].map((at) => `${task(at).state} ${task(at).host}`),
    [`queued ${home.name}`, `running ${b.name}`, `queued ${home.name}`],
  )
})

t('[RACE-6] the copies of one user are bounded, and leave capacity for other users', () => {
  const large = { coresTotal: 1_000, memoryMibTotal: 2 ** 24 }
  const { world, sites, home, job } = race()
  for (const site of sites) setCapacity(world, site, large)
  for (let at = 0; at < copyLimits.perUser / 2 + 3; at++) {
    submitJob(world, home, jobWith({ ...job.document, name: `job${at}` }))
    pass(world, 1_000)
  }
  assert.equal(homeTranches(home).filter(({ copy }) => copy).length, copyLimits.perUser)
  const allows = (user: string, copy: object) => isWithinBounds({ view: view(home) }, user, copy)
  const { user } = job.document
  assert.equal([allows(user, {}), allows(user, { hasSlot: true })], [false, true])
  assert.ok(allows('other', { seconds: 2 * copyLimits.transferSecondsPerUser }))
  const one = homeTranches(home).find(({ copy }) => copy)!
  const value = { ...one, copy: { ...one.copy!, seconds: copyLimits.transferSecondsPerUser } }
  commit(home, [{ table: 'homeTranches', key: one.id, value }])
  assert.equal(
    [0, 1].map((seconds) => allows(user, { hasSlot: true, seconds })),
    [true, false],
  )
})
