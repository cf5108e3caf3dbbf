// Tests an owner's control of a submitted job, between a home and a host: which tasks are placed,
// which commands the host receives, what is charged, and that nothing happens twice.

import { jobSummary } from '../../../../node/views/jobs/job-view.ts'
import { taskRow } from '../../../../node/views/jobs/task-row.ts'
import { sha256Hex } from '../../../../protocol/base/crypto.ts'
import type { TrancheId } from '../../../../protocol/base/ids.ts'
import { formatRanges, rangesSize } from '../../../../protocol/base/ranges.ts'
import { inputTrees } from '../../../../protocol/machine/home/inherited-inputs.ts'
import type { Effect } from '../../../../protocol/machine/model/effects.ts'
import type { ObservedTask } from '../../../../protocol/machine/model/events.ts'
import type { Message } from '../../../../protocol/machine/model/messages.ts'
import { taskKey } from '../../../../protocol/machine/model/tables.ts'
import { assert, suite } from '../../../harness.ts'
import {
  carry,
  federation,
  dispatch,
  homeTranches,
  hostTranches,
  pass,
  runAll,
  submitJob,
  takeAll,
  view,
  type Site,
  type World,
} from '../pair.ts'
import { ask, remoteJob, detail, jobOf, request } from './requests.ts'

const t = suite('job control')

function start(world: World, host: Site, tasks: readonly number[]): TrancheId {
  const { id } = hostTranches(host)[0]!
  dispatch(world, host, { kind: 'trancheStaged', tranche: id })
  dispatch(world, host, { kind: 'trancheSubmitted', tranche: id, localId: '1' })
  for (const task of tasks) {
    const status = { kind: 'running', startedEpochMs: world.nowMs } as const
    dispatch(world, host, { kind: 'tasksObserved', tasks: [{ tranche: id, task, status }] })
  }
  carry(world)
  return id
}

function ordersAt(host: Site): Extract<Effect, { kind: 'controlTranche' }>[] {
  return host.effects.splice(0).filter((effect) => effect.kind === 'controlTranche')
}

function did(
  world: World,
  host: Site,
  { tranche, n }: { tranche: TrancheId; n: number },
  words = '',
): void {
  dispatch(world, host, { kind: 'commandDone', tranche, n, words })
  carry(world)
}

t(
  '[VERB-1] [JOB-11] a held job is auctioned only when released, and a repeated release is ignored',
  () => {
    const [world, home] = federation(2)
    const job = remoteJob({ hold: 1 })
    submitJob(world, home!, job)
    assert.equal([homeTranches(home!).length, jobOf(home!, job).round], [0, 0])
    assert.equal(formatRanges(jobOf(home!, job).parked), '1-4')
    assert.match(jobOf(home!, job).note, /held/)
    pass(world, 3_000_000)
    assert.equal(jobOf(home!, job).state.kind, 'open')
    const some = request({ verb: 'release', tasks: '2-3' })
    assert.equal(ask(world, home!, job, some).kind, 'done')
    pass(world, 5_000)
    assert.equal(
      homeTranches(home!).map(({ tasks }) => formatRanges(tasks)),
      ['2-3'],
    )
    assert.equal(ask(world, home!, job, some).kind, 'done')
    assert.equal(view(home!).get('jobOrders', job.id)!.heard.length, 1)
    ask(world, home!, job, request({ verb: 'release' }))
    pass(world, 5_000)
    assert.equal(rangesSize(jobOf(home!, job).parked), 0)
  },
)

t(
  '[CONTROL-1] [CONTROL-2] a job hold reaches tasks queued at the host, despite lost messages',
  () => {
    const [world, home, host] = federation(2)
    const job = remoteJob()
    submitJob(world, home!, job)
    const tranche = start(world, host!, [1])
    const lost = (message: Message): boolean =>
      message.kind === 'control' || message.kind === 'controlled'
    dispatch(world, home!, {
      kind: 'verbRequested',
      request: 'r',
      job: job.id,
      asked: request({ verb: 'hold' }),
    })
    carry(world, lost)
    assert.equal(ordersAt(host!), [])
    pass(world, 6_000)
    const [order, ...more] = ordersAt(host!)
    assert.equal([order?.n, more.length], [1, 0])
    assert.equal(view(host!).get('hostOrders', tranche)!.open[0]!.tasks, '2-4')
    dispatch(world, host!, { kind: 'commandDone', tranche, n: 1, words: '' })
    carry(world, lost)
    assert.equal(view(home!).get('trancheOrders', tranche)!.open.length, 1)
    pass(world, 6_000)
    assert.equal(ordersAt(host!), [])
    const told = view(home!).get('jobOrders', job.id)!.heard[0]!.told
    assert.equal(
      told.map(({ state }) => state),
      ['done'],
    )
    const status = { kind: 'queued', held: true } as const
    dispatch(world, host!, { kind: 'tasksObserved', tasks: [{ tranche, task: 2, status }] })
    carry(world)
    assert.equal(view(home!).get('homeTasks', taskKey(job.id, 2))!.report!.halt, 'held')
  },
)

t('[RUN-16] the owner sees why a queued task is delayed, until it starts', () => {
  const [world, home, host] = federation(2) as [World, Site, Site]
  const job = remoteJob()
  submitJob(world, home, job)
  const tranche = start(world, host, [1])
  const shown = (status: ObservedTask['status']): unknown[] => {
    dispatch(world, host, { kind: 'tasksObserved', tasks: [{ tranche, task: 2, status }] })
    carry(world)
    const { note } = jobSummary(home.tables, view(home).get('jobs', job.id)!)
    const { detail } = taskRow(view(home).get('homeTasks', taskKey(job.id, 2))!)
    return [detail, /\((.*)\)/.exec(note)?.[1]]
  }
  const delayed = { kind: 'queued', words: 'cannot pull', isDelayed: true } as const
  const none = [undefined, undefined]
  assert.equal(shown({ kind: 'queued', words: 'Priority' }), none)
  assert.equal(shown(delayed), ['cannot pull', 'cannot pull'])
  assert.equal(shown({ kind: 'queued' }), none)
  shown(delayed)
  assert.equal(shown({ kind: 'running', startedEpochMs: world.nowMs }), none)
  assert.equal(view(host).get('hostTasks', taskKey(tranche, 2))!.detail, '')
})

t(
  '[FAILOVER-10] after a forced failover at the host, staging restarts in a new tranche without using a retry',
  () => {
    const [world, home, host] = federation(2)
    const job = remoteJob()
    submitJob(world, home!, job)
    const { id } = hostTranches(host!)[0]!
    const stagedAtStart = (isForcedTakeover: boolean): boolean =>
      dispatch(world, host!, { kind: 'started', addresses: [], isForcedTakeover }).some(
        ({ kind }) => kind === 'stageTranche',
      )
    assert.equal([stagedAtStart(false), stagedAtStart(true)], [true, false])
    carry(world)
    pass(world, 5_000)
    const staging = hostTranches(host!).filter(({ phase }) => phase === 'staging')
    assert.equal(
      staging.map((one) => [one.id === id, formatRanges(one.tasks)]),
      [[false, '1-4']],
    )
    assert.equal(view(home!).get('homeTasks', taskKey(job.id, 1))!.attempts, 1)
  },
)

t(
  '[CONTROL-6] tasks put on hold during staging return to the home without using up a retry',
  () => {
    const [world, home, host] = federation(2)
    const job = remoteJob()
    submitJob(world, home!, job)
    const { id } = hostTranches(host!)[0]!
    assert.equal(hostTranches(host!)[0]!.phase, 'staging')
    assert.equal(ask(world, home!, job, request({ verb: 'hold', tasks: '1-2' })).kind, 'done')
    assert.equal(hostTranches(host!)[0]!.phase, 'staging')
    ask(world, home!, job, request({ verb: 'hold' }))
    assert.equal(formatRanges(jobOf(home!, job).parked), '1-4')
    assert.equal(view(home!).get('homeTasks', taskKey(job.id, 1))!.attempts, 0)
    // The inputs arrive too late to change anything.
    const effects = dispatch(world, host!, { kind: 'trancheStaged', tranche: id })
    assert.equal(
      effects.some(({ kind }) => kind === 'submitTranche'),
      false,
    )
    ask(world, home!, job, request({ verb: 'release' }))
    pass(world, 5_000)
    assert.equal(homeTranches(home!).filter(({ state }) => state.kind === 'live').length, 1)
  },
)

t('[CONTROL-5] a host restored from a backup cancels a held task that it has no record of', () => {
  const [world, , host] = federation(2)
  const tranche = 'ab'.repeat(8) as TrancheId
  const seen = (status: { kind: 'queued'; held?: true }): string[] =>
    dispatch(world, host!, { kind: 'tasksObserved', tasks: [{ tranche, task: 1, status }] }).map(
      ({ kind }) => kind,
    )
  assert.equal(seen({ kind: 'queued' }).includes('cancelTranche'), false)
  assert.equal(seen({ kind: 'queued', held: true }).includes('cancelTranche'), true)
})

t(
  '[CONTROL-5] a host restored from a backup cancels a rented machine that it has no record of',
  () => {
    const [world, , host] = federation(2)
    const tranche = 'ab'.repeat(8) as TrancheId
    for (const status of [{ kind: 'queued' }, { kind: 'running', startedEpochMs: 1 }] as const) {
      const tasks = [{ tranche, task: 0, status, isRental: true as const }]
      const effects = dispatch(world, host!, { kind: 'tasksObserved', tasks })
      assert.equal(effects.filter(({ kind }) => kind === 'cancelTranche').length, 1, status.kind)
    }
  },
)

t(
  "if a host cannot perform a control command such as suspend, the job's owner sees the reason",
  () => {
    const [world, home, host] = federation(2)
    const job = remoteJob()
    submitJob(world, home!, job)
    assert.match(
      detail(ask(world, home!, job, request({ verb: 'suspend' }))),
      'none of these tasks',
    )
    start(world, host!, [1, 2])
    assert.equal(ask(world, home!, job, request({ verb: 'suspend' })).kind, 'done')
    did(world, host!, ordersAt(host!)[0]!, 'unable: not here')
    const told = view(home!).get('jobOrders', job.id)!.heard[0]!.told
    assert.equal(
      told.map(({ state, words, tasks }) => [state, words, tasks]),
      [['refused', 'unable: not here', '1-2']],
    )
  },
)

t(
  '[CONTROL-3] [CONTROL-4] a signal is sent at most once, but other commands are retried until done',
  () => {
    const [world, home, host] = federation(2)
    const job = remoteJob()
    submitJob(world, home!, job)
    const tranche = start(world, host!, [1, 2, 3, 4])
    const sent = ask(world, home!, job, request({ verb: 'signal', signal: 'USR1' }))
    assert.match('detail' in sent ? sent.detail : '', /^sent USR1: 4 tasks; notified /)
    ask(world, home!, job, request({ verb: 'suspend' }))
    assert.equal(
      ordersAt(host!).map(({ n }) => n),
      [1],
    )
    // The daemon dies while the first command is in progress.
    dispatch(world, host!, { kind: 'started', addresses: [] })
    carry(world)
    assert.equal(
      ordersAt(host!).map(({ n }) => n),
      [2],
    )
    dispatch(world, host!, { kind: 'started', addresses: [] })
    assert.equal(
      ordersAt(host!).map(({ n }) => n),
      [2],
    )
    dispatch(world, host!, { kind: 'commandFailed', tranche, n: 2, detail: 'no response' })
    assert.equal(ordersAt(host!), [])
    pass(world, 3_000)
    did(world, host!, ordersAt(host!)[0]!)
    const words = view(home!)
      .get('jobOrders', job.id)!
      .heard.map(({ told }) => told[0]!)
    assert.equal(
      words.map(({ state }) => state),
      ['refused', 'done'],
    )
    assert.match(words[0]!.words, /the signal may not have been delivered/)
  },
)

function endTask(world: World, host: Site, tranche: TrancheId, task: number): void {
  const key = taskKey(tranche, task)
  const startedEpochMs = view(host).get('hostTasks', key)!.started_ms
  const status = {
    kind: 'ended',
    how: 'cancelled',
    exitCode: 143,
    startedEpochMs,
    endedEpochMs: world.nowMs,
  } as const
  dispatch(world, host, { kind: 'tasksObserved', tasks: [{ tranche, task, status }] })
  if (view(host).get('hostTasks', key)!.state === 'collecting') {
    dispatch(world, host, {
      kind: 'taskCollected',
      tranche,
      task,
      tree: sha256Hex(`${tranche} ${task}`),
      treeBytes: 1,
      missing: [],
    })
  }
  carry(world)
}

t(
  '[VERB-2] [RUN-8] a requeued task is charged for its usage and queued again, without using up a retry',
  () => {
    const [world, home, host] = federation(2)
    const job = remoteJob({ tasks: '1-2' })
    submitJob(world, home!, job)
    const tranche = start(world, host!, [1, 2])
    pass(world, 10_000)
    assert.equal(ask(world, home!, job, request({ verb: 'requeue', tasks: '1' })).kind, 'done')
    did(world, host!, ordersAt(host!)[0]!)
    endTask(world, host!, tranche, 1)
    const reported = view(home!).get('homeTranches', tranche)!.reported
    assert.equal([reported.tasks, reported.core_s], [1, 10])
    const known = view(home!).get('homeTasks', taskKey(job.id, 1))!
    assert.ok(known.attempts <= 1, `${known.attempts}`)
    pass(world, 5_000)
    const again = view(home!).get('homeTasks', taskKey(job.id, 1))!
    assert.equal([again.state, again.attempts, again.tranche === tranche], ['queued', 1, false])
    // If the host later stops the task on its own and reports a requeue, that does not count as the
    // owner's request.
    assert.equal(formatRanges(view(home!).get('jobOrders', job.id)!.again), '')
  },
)

t('[JOB-10] a job that is not rerunnable is neither requeued nor placed again after it ran', () => {
  const [world, home, host] = federation(2)
  const job = remoteJob({ tasks: '1-2', rerun: 0 })
  submitJob(world, home!, job)
  const tranche = start(world, host!, [1])
  assert.match(
    detail(ask(world, home!, job, request({ verb: 'requeue' }))),
    'submitted as not rerunnable',
  )
  for (const task of [1, 2]) {
    const startedEpochMs = task === 1 ? world.nowMs : world.nowMs + 5
    const status = {
      kind: 'ended',
      how: 'lost',
      exitCode: -1,
      startedEpochMs,
      endedEpochMs: world.nowMs + 5,
    } as const
    dispatch(world, host!, { kind: 'tasksObserved', tasks: [{ tranche, task, status }] })
  }
  carry(world)
  const states = [1, 2].map((task) => view(home!).get('homeTasks', taskKey(job.id, task))!)
  assert.equal(
    states.map(({ state }) => state),
    ['failed', 'waiting'],
  )
  assert.match(states[0]!.detail, /already started and is not rerunnable/)
})

t('the move command reschedules tasks at another site, and rejects an unknown site', () => {
  const [world, home, first, second] = federation(3)
  const job = remoteJob({ tasks: '1-2', policy: 'cheapest' })
  submitJob(world, home!, job)
  const at = [first!, second!].find((site) => hostTranches(site).length > 0)!
  const other = at === first ? second! : first!
  const tranche = start(world, at, [1])
  assert.equal(ask(world, home!, job, request({ verb: 'move', sites: [] })).kind, 'done')
  did(world, at, ordersAt(at)[0]!)
  for (const task of [1, 2]) endTask(world, at, tranche, task)
  pass(world, 8_000)
  const hosts = [1, 2].map((task) => view(home!).get('homeTasks', taskKey(job.id, task))!.host)
  assert.equal(hosts, [other.name, other.name])
  const unknown = request({ verb: 'move', sites: ['nobody.example' as never] })
  assert.match(detail(ask(world, home!, job, unknown)), 'not a member of this federation')
})

t('cancels individual tasks, at the home and at their hosts', () => {
  const [world, home, host] = federation(2)
  const job = remoteJob({ hold: 1 })
  submitJob(world, home!, job)
  ask(world, home!, job, request({ verb: 'release', tasks: '1-2' }))
  pass(world, 5_000)
  const tranche = start(world, host!, [1])
  assert.equal(ask(world, home!, job, request({ verb: 'cancel', tasks: '2-3' })).kind, 'done')
  assert.equal([jobOf(home!, job).cancelled, formatRanges(jobOf(home!, job).parked)], [1, '4'])
  did(world, host!, ordersAt(host!)[0]!)
  endTask(world, host!, tranche, 2)
  takeAll(world, home!)
  assert.equal([jobOf(home!, job).cancelled, jobOf(home!, job).state.kind], [2, 'open'])
  const none = request({ verb: 'cancel', tasks: '9' })
  assert.equal(ask(world, home!, job, none).kind, 'refused')
  assert.equal(ask(world, home!, job, request({ verb: 'cancel' })).kind, 'done')
  assert.equal(jobOf(home!, job).state.kind, 'cancelling')
  assert.match(detail(ask(world, home!, job, request({ verb: 'hold' }))), 'being cancelled')
})

t('[VERB-3] [VERB-4] alters waiting tasks, and rejects invalid changes', () => {
  const [world, home, host] = federation(2)
  const job = remoteJob({ hold: 1, tasks: '1-2' })
  submitJob(world, home!, job)
  const change = { walltime_seconds: 120, name: 'other', tasks_at_once: 1 }
  assert.equal(
    detail(ask(world, home!, job, request({ verb: 'alter', change }))),
    'altered: walltime, name, tasks at once',
  )
  ask(world, home!, job, request({ verb: 'release' }))
  pass(world, 5_000)
  assert.equal(jobOf(home!, job).name, 'other')
  const [contract] = [...view(host!).entries('hostContracts')].map(([, one]) => one)
  assert.equal(contract?.walltimeSeconds, 120)
  assert.equal(
    homeTranches(home!).map(({ tasks }) => rangesSize(tasks)),
    [1],
  )
  const poor = request({ verb: 'alter', change: { budget: 1n as never } })
  const spent = /^cannot set the budget to 0\.000001 cr: \S+ cr is already spent or reserved$/
  assert.match(detail(ask(world, home!, job, poor)), spent)
  const slip = request({ verb: 'alter', change: { sites: [`${host!.name}x` as never] } })
  assert.match(detail(ask(world, home!, job, slip)), `did you mean ${host!.name}?`)
  const bad = request({ verb: 'alter', change: { requirements: 'cores_total >' } })
  assert.match(detail(ask(world, home!, job, bad)), 'at character')
  start(world, host!, [1])
  runAll(world, host!)
  takeAll(world, home!)
  pass(world, 5_000)
  const late = request({ verb: 'alter', change: { walltime_seconds: 60 } })
  assert.match(detail(ask(world, home!, job, late)), /^all tasks of job \w+ are already placed/)
})

t("[VERB-3] if the owner replaces a pending job's inputs, its tasks receive the new inputs", () => {
  const [world, home, host] = federation(2)
  const job = remoteJob({ begin_ms: world.nowMs + 60_000, inherits: 1, inputs: sha256Hex('first') })
  submitJob(world, home!, job)
  const inputs = { tree: sha256Hex('second'), bytes: 12_345 }
  const half = request({ verb: 'alter', change: { inputs: inputs.tree } })
  assert.match(
    detail(ask(world, home!, job, half)),
    'inputs and inputs_bytes must be altered together',
  )
  const change = { inputs: inputs.tree, inputs_bytes: inputs.bytes, begin_ms: 0 }
  const said: Message[] = []
  const listen = (message: Message): boolean => said.push(message) === 0
  assert.equal(ask(world, home!, job, request({ verb: 'alter', change }), listen).kind, 'done')
  pass(world, 5_000, listen)
  const call = said.find((message) => message.kind === 'announce')
  assert.match(call!.note, '"inputs_bytes":12345')
  const given = hostTranches(host!)
  assert.ok(given.length > 0)
  assert.equal(
    given.map((tranche) => tranche.inputs),
    given.map(() => inputs),
  )
  assert.equal([...inputTrees(view(home!), job.id)], [sha256Hex('first'), inputs.tree])
})

t(
  "[INHERIT-5] altering inputs is refused unless the job is set to inherit its dependencies' outputs",
  () => {
    const [world, home, host] = federation(2)
    const job = remoteJob({ begin_ms: world.nowMs + 1_000, inputs: sha256Hex('first') })
    submitJob(world, home!, job)
    const change = { inputs: sha256Hex('second'), inputs_bytes: job.document.inputs_bytes }
    const altered = ask(world, home!, job, request({ verb: 'alter', change }))
    assert.match(detail(altered), 'does not set inherits')
    // If a home accepts the change anyway, the host ends the tasks with a reason.
    const orders = home!.tables.get('jobOrders') as Map<string, object>
    orders.set(job.id, { ...orders.get(job.id), changed: change })
    pass(world, 10_000)
    const tranches = hostTranches(host!)
    assert.ok(tranches.length > 0)
    for (const tranche of tranches) assert.equal(tranche.inputs, undefined)
    const tasks = [...view(home!).entries('homeTasks')].map(([, task]) => task.report?.detail)
    assert.match(tasks.join(), 'cannot stage inputs other than the signed ones')
  },
)
