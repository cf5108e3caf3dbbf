// Tests the limit on guest cores with the fake scheduler. The limiting driver passes the common
// driver suite, and the limit holds across restarts, lost responses and changes of the limit.

import { setImmediate as nextTurn } from 'node:timers/promises'
import { withGuestCores } from '../../../node/host/capacity/guest-cores.ts'
import type { Driver, Submission } from '../../../node/scheduler/driver.ts'
import { EmbeddedDriver } from '../../../node/scheduler/embedded/driver.ts'
import { measuredDriver } from '../../../node/scheduler/measured-driver.ts'
import { refuse } from '../../../protocol/base/outcome.ts'
import { FakeCluster, FakeDriver } from '../../fakes/fake-driver.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import { seed } from '../../seed.ts'
import { seededRandom } from '../../sim/random.ts'
import { makeTag, never, statuses } from '../../suites/driver-rig.ts'
import { driverSuite } from '../../suites/driver.ts'

const unmeasured = new Proxy({}, { get: () => ({ begin: () => () => {} }) }) as never

/** A scheduler with a limit on the size of arrays. */
class ArrayLimited extends FakeDriver {
  tasksMax = Infinity

  override async submit(submission: Submission, signal: AbortSignal): ReturnType<Driver['submit']> {
    return submission.tasks.length > this.tasksMax
      ? refuse({ reason: 'tooLarge', words: 'array too large', isArrayLimit: true })
      : await super.submit(submission, signal)
  }
}

function site(ctx: Context, cores = 16, { arrayMax = Infinity, tasksQueuedMax = 100_000 } = {}) {
  const state = { now: 1_700_000_000_000, limit: 4, others: [] as [string, number][] }
  const cluster = new FakeCluster({
    clock: { now: () => state.now },
    cores,
    memoryBytes: 2 ** 30,
    walltimeSecondsMax: 86_400,
    tasksQueuedMax,
  })
  const stateDirectory = ctx.tmp()
  const open = async (): Promise<Driver> => {
    const limited = Object.assign(new ArrayLimited(cluster), { tasksMax: arrayMax })
    const measured = measuredDriver(limited, unmeasured)
    const driver = withGuestCores(measured, {
      stateDirectory,
      logger: { warn() {} },
      coresMax: () => state.limit,
      submittedCores: () => state.others,
    })
    await driver.start()
    return driver
  }
  const pass = async (driver: Driver, seconds: number): Promise<void> => {
    for (let second = 0; second < seconds; second++) {
      state.now += 1_000
      await driver.query(never)
      await nextTurn()
    }
  }
  return { state, cluster, open, pass }
}

function guest(tasks: number, seconds: number, coresPerTask = 1): Submission {
  return {
    tag: makeTag(),
    jobName: 'guest',
    guest: true,
    command: ['sleep', String(seconds)],
    environment: {},
    resources: { coresPerTask, memoryBytesPerTask: 0, walltimeSeconds: 9_000 },
    tasks: Array.from({ length: tasks }, (_, taskIndex) => ({ taskIndex, directory: '/nowhere' })),
  }
}

async function shown(driver: Driver, submission: Submission): Promise<string> {
  return (await statuses(driver, submission))
    .map((status) =>
      status?.kind === 'ended'
        ? status.how
        : status?.kind === 'queued' && status.held
          ? 'held'
          : status?.kind,
    )
    .join(' ')
}

driverSuite(
  'driver: guests with a limit',
  async (ctx) => {
    const { state, cluster, open } = site(ctx, 4)
    // The limit exceeds the cluster's size, so that the cluster still rejects oversized tasks.
    state.limit = 5
    return {
      coresTotal: 4,
      coresTooMany: 5,
      advance: (ms) => {
        state.now += ms
      },
      async open() {
        const driver = await open()
        const { submit } = driver
        driver.submit = (submission, signal) => submit({ ...submission, guest: true }, signal)
        return driver
      },
      taskDirectory: () => '/nowhere',
      output: ({ tag }, taskIndex) => cluster.output(tag, taskIndex),
      queriesAsked: () => cluster.asked.query,
    }
  },
  { outages: false },
)

const t = suite("core limit for other sites' (guest) jobs")

t(
  '[GUEST-3] a guest array runs alongside a long guest task, and local jobs do not count toward the limit',
  async (ctx) => {
    const { open, pass } = site(ctx)
    const driver = await open()
    const [long, array, { guest: _, ...own }] = [guest(1, 600), guest(5, 2), guest(2, 600, 4)]
    for (const one of [own, long, array]) assert.accepted(await driver.submit(one, never))
    assert.equal(await shown(driver, array), 'running running running queued queued')
    await pass(driver, 2)
    assert.equal(await shown(driver, array), 'exited exited exited running running')
    assert.equal(await shown(driver, long), 'running')
  },
)

t('tasks that wait because of the limit can be held, released and cancelled', async (ctx) => {
  const { state, open, pass } = site(ctx)
  state.limit = 1
  const driver = await open()
  const array = guest(4, 2)
  const { tag } = array
  assert.accepted(await driver.submit(array, never))
  assert.accepted(await driver.control(tag, [1], { kind: 'hold' }, never))
  assert.ok(!(await driver.control(tag, [3], { kind: 'suspend' }, never)).ok)
  await driver.cancel(tag, [2], never)
  await pass(driver, 2)
  assert.equal(await shown(driver, array), 'exited held cancelled running')
  assert.accepted(await driver.control(tag, 'all', { kind: 'release' }, never))
  await driver.cancel(tag, [3], never)
  await pass(driver, 1)
  assert.equal(await shown(driver, array), 'exited running cancelled cancelled')
  await pass(driver, 2)
  await driver.forget(tag)
  assert.equal(await (await open()).query(never), [])
})

t(
  'waiting tasks are stopped if they exceed a lowered limit or the scheduler rejects them',
  async (ctx) => {
    const { state, cluster, open, pass } = site(ctx)
    state.others = [['submitted before the limit', 1]]
    const driver = await open()
    const [wide, narrow] = [guest(2, 2, 2), guest(3, 2)]
    for (const one of [wide, narrow]) assert.accepted(await driver.submit(one, never))
    assert.equal(await shown(driver, narrow), 'running queued queued')
    Object.assign(state, { limit: 1, others: [] })
    cluster.faults.refuse = () => ({ reason: 'full', words: 'queue full' })
    await pass(driver, 3)
    assert.equal(
      [await shown(driver, wide), await shown(driver, narrow)],
      ['exited stopped', 'exited stopped stopped'],
    )
    assert.equal(await driver.submit(guest(2, 2), never), {
      ok: false,
      refusal: { reason: 'full', words: 'queue full' },
    })
  },
)

t(
  '[GUEST-3] the limit is never exceeded and each task runs once, despite restarts and lost responses',
  async (ctx) => {
    const { state, cluster, open } = site(ctx)
    const random = seededRandom(seed, 'guest cores')
    const all = Array.from({ length: 8 }, () =>
      guest(random.between(1, 6), random.between(1, 5), random.between(1, 3)),
    )
    const total = all.reduce((sum, { tasks }) => sum + tasks.length, 0)
    const unanswered = [...all]
    let driver = await open()
    for (let ended = 0, second = 0; ended < total; second++) {
      assert.ok(second < 2_000, `${ended} of ${total} tasks have ended`)
      state.now += 1_000
      if (random.bernoulli(100)) driver = await open()
      cluster.faults.answersLost = random.bernoulli(300)
      const [next] = unanswered
      if (next) await driver.submit(next, never).then(() => unanswered.shift(), String)
      cluster.faults.answersLost = false
      ended = (
        await driver.query(never).finally(() => {
          cluster.faults.answersLost = random.bernoulli(300)
        })
      ).filter(({ status }) => status.kind === 'ended' && status.how === 'exited').length
      await nextTurn()
      assert.ok(cluster.capacity().coresFree >= 12)
    }
    assert.equal(cluster.starts.length, total)
  },
)

t(
  '[RUN-19] an array above the limit runs in parts, which use no guest cores if local',
  async (ctx) => {
    const { open, pass } = site(ctx, 16, { arrayMax: 5 })
    const driver = await open()
    const [{ guest: _, ...local }, foreign] = [guest(12, 10), guest(4, 10)]
    for (const one of [local, foreign]) assert.accepted(await driver.submit(one, never))
    const restarted = await open()
    await pass(restarted, 2)
    assert.equal(await shown(restarted, local), 'running '.repeat(12).trim())
    assert.equal(await shown(restarted, foreign), 'running '.repeat(4).trim())
  },
)

t('the tasks of a part that the scheduler has not confirmed are queued', async (ctx) => {
  const { open } = site(ctx)
  const [driver, submission] = [await open(), guest(1, 5)]
  const real = Object.getOwnPropertyDescriptors(ArrayLimited.prototype)
  ctx.after(() => void Object.defineProperties(ArrayLimited.prototype, real))
  ArrayLimited.prototype.submit = () => Promise.reject(new Error('timed out'))
  await driver.submit(submission, never).catch(() => undefined)
  await driver.stop()
  const restarted = await open()
  ctx.after(() => restarted.stop())
  assert.equal(
    (await statuses(restarted, submission)).map((one) => one?.kind),
    ['queued'],
  )
})

t('[RUN-19] a part waits for earlier ones while the queue is full', async (ctx) => {
  const { open, pass } = site(ctx, 1, { arrayMax: 2, tasksQueuedMax: 3 })
  const driver = await open()
  const { guest: _, ...local } = guest(12, 2)
  assert.accepted(await driver.submit(local, never))
  await driver.cancel(local.tag, [11], never)
  await pass(driver, 60)
  assert.equal(await shown(driver, local), `${'exited '.repeat(11)}cancelled`)
})

suite('copies within the limit on guest cores')(
  'a gate can be opened before the task is submitted',
  async (ctx) => {
    let others: [string, number][] = [['other', 1]]
    const size = { cores: 2, memoryBytes: 2 ** 30, walltimeSecondsMax: 600, speedPermille: 1_000 }
    const driver = withGuestCores(new EmbeddedDriver({ ...size, stateDirectory: ctx.tmp() }), {
      stateDirectory: ctx.tmp(),
      logger: { warn() {} },
      coresMax: () => 1,
      submittedCores: () => others,
    })
    await driver.start()
    ctx.after(() => driver.stop())
    const copy: Submission = {
      tag: makeTag(),
      jobName: '',
      command: ['true'],
      environment: {},
      tasks: [{ taskIndex: 0, directory: ctx.tmp() }],
      resources: { coresPerTask: 1, memoryBytesPerTask: 2 ** 26, walltimeSeconds: 600 },
      guest: true,
      gateSeconds: 60,
    }
    assert.equal(
      assert.accepted(await driver.submit(copy, never)).localId,
      'waiting for guest cores',
    )
    await driver.openGate(copy.tag, never)
    others = []
    const ended = await eventually(async () =>
      (await statuses(driver, copy)).find((one) => one?.kind === 'ended'),
    )
    assert.equal([ended.how, ended.exitCode], ['exited', 0])
  },
)

t('a part that the inner driver has forgotten is lost, and frees its cores', async (ctx) => {
  const { cluster, open, pass } = site(ctx)
  const [first, submission] = [await open(), guest(3, 5, 2)]
  await first.submit(submission, never)
  await first.stop()
  cluster.cancel(submission.tag, 'all')
  cluster.forget(submission.tag)
  const driver = await open()
  await pass(driver, 10)
  assert.equal(await shown(driver, submission), 'lost lost exited')
})
