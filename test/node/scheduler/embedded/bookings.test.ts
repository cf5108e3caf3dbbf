// Tests rentals on the embedded executor: which bookings it accepts, which tasks it starts around a
// booking, and the start of a rental, including after a restart.

import { utimesSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Submission, TaskStatus } from '../../../../node/scheduler/driver.ts'
import { EmbeddedDriver } from '../../../../node/scheduler/embedded/driver.ts'
import { inspect } from '../../../../node/scheduler/embedded/inspect.ts'
import { trancheStore } from '../../../../node/scheduler/tranche-store.ts'
import { assert, eventually, suite, type Context } from '../../../harness.ts'

const t = suite('advance reservations in the embedded executor')
const never = new AbortController().signal
const hourMs = 3_600_000

interface Request {
  readonly cores?: number
  readonly memoryBytes?: number
  readonly walltimeSeconds?: number
  readonly startsEpochMs?: number
}

function executor(ctx: Context) {
  const root = ctx.tmp()
  const stateDirectory = join(root, 'state')
  let count = 0
  return {
    stateDirectory,
    async open(): Promise<EmbeddedDriver> {
      const driver = new EmbeddedDriver({
        stateDirectory,
        cores: 4,
        memoryBytes: 2 ** 32,
        walltimeSecondsMax: 86_400,
        speedPermille: 1_000,
        graceSeconds: 1,
      })
      await driver.start()
      ctx.after(async () => {
        for (const { tag } of await driver.query(never).catch(() => [])) {
          await driver.cancel(tag, 'all', never)
          await stateOf(driver, { tag }, 'ended')
        }
        await driver.stop()
      })
      return driver
    },
    task(script: string, request: Request): Submission {
      const { cores = 1, memoryBytes = 2 ** 26, walltimeSeconds = 600, startsEpochMs } = request
      const tag = String(++count).padStart(16, '0')
      return {
        tag,
        jobName: 'test',
        command: ['sh', '-c', script],
        environment: {},
        tasks: [{ taskIndex: 0, directory: join(root, tag) }],
        resources: { coresPerTask: cores, memoryBytesPerTask: memoryBytes, walltimeSeconds },
        ...(startsEpochMs !== undefined && { startsEpochMs }),
      }
    },
  }
}

async function stateOf<Kind extends TaskStatus['kind']>(
  driver: EmbeddedDriver,
  { tag }: Pick<Submission, 'tag'>,
  kind: Kind,
): Promise<Extract<TaskStatus, { kind: Kind }>> {
  return await eventually(async () => {
    const status = (await driver.query(never)).find((one) => one.tag === tag)?.status
    return status?.kind === kind ? (status as Extract<TaskStatus, { kind: Kind }>) : undefined
  })
}

t(
  'refuses a reservation if running tasks or other reservations leave too few resources',
  async (ctx) => {
    const { open, task } = executor(ctx)
    const driver = await open()
    const outcome = async (request: Request): Promise<string> => {
      const submitted = await driver.submit(task('true', request), never)
      return submitted.ok ? 'booked' : submitted.refusal.words
    }
    const running = task('sleep 9999', { cores: 2, walltimeSeconds: 7_200 })
    await driver.submit(running, never)
    await stateOf(driver, running, 'running')
    const [soon, later] = [Date.now() + hourMs, Date.now() + 3 * hourMs]
    assert.match(await outcome({ cores: 3, startsEpochMs: soon }), /needs 3 cores .* only 2 cores/)
    assert.equal(await outcome({ memoryBytes: 2 ** 32, startsEpochMs: later }), 'booked')
    assert.match(await outcome({ startsEpochMs: later + 599_000 }), /only 3 cores and 0 ?B/)
    assert.equal(await outcome({ cores: 4, startsEpochMs: later + 600_000 }), 'booked')
    assert.match(await outcome({ startsEpochMs: Date.now() - 121_000 }), /has passed/)
    const { coresFree, tasksQueued } = await driver.capacity(never)
    assert.equal({ coresFree, tasksQueued }, { coresFree: 2, tasksQueued: 0 })
  },
)

t(
  'keeps reserved resources free after a restart, until the reservation is cancelled or deleted',
  async (ctx) => {
    const { open, task } = executor(ctx)
    const first = await open()
    const startsEpochMs = Date.now() + hourMs
    const rentals = [1, 2].map(() => task('true', { cores: 2, startsEpochMs }))
    for (const rental of rentals) await first.submit(rental, never)
    await first.stop()
    const driver = await open()
    const long = task('true', { cores: 4, walltimeSeconds: 3_600 })
    const short = task('true', { cores: 4 })
    for (const one of [long, short]) await driver.submit(one, never)
    await stateOf(driver, short, 'ended')
    await stateOf(driver, long, 'queued')
    await driver.cancel(rentals[0]!.tag, 'all', never)
    await driver.forget(rentals[1]!.tag)
    assert.equal((await stateOf(driver, long, 'ended')).how, 'exited')
    assert.equal(await driver.find(rentals[1]!.tag, never), undefined)
  },
)

t('starts a rental at its reserved time and not before', async (ctx) => {
  const { open, task } = executor(ctx)
  const driver = await open()
  const startsEpochMs = Date.now() + 1_000
  const rental = task('sleep 9999', { startsEpochMs })
  await driver.submit(rental, never)
  assert.ok((await stateOf(driver, rental, 'running')).startedEpochMs >= startsEpochMs)
})

t('timestamp rounding in task records does not make a rental appear to start early', (ctx) => {
  const base = join(ctx.tmp(), 'task')
  const bookedEpochMs = 1_800_000_000_000
  const timesAfter = (endedAfterMs: number): unknown => {
    writeFileSync(`${base}.start`, '')
    writeFileSync(`${base}.end`, 'end exited 0 1\n\n\ndone\n')
    const seconds = (bookedEpochMs + endedAfterMs + 0.5) / 1_000
    utimesSync(`${base}.end`, seconds, seconds)
    const state = inspect({ base, directory: '' }, 'boot', bookedEpochMs)
    assert.ok(state.kind === 'ended')
    return [state.startedEpochMs - bookedEpochMs, state.endedEpochMs - bookedEpochMs]
  }
  assert.equal(timesAfter(8), [0, 8])
  assert.equal(timesAfter(-3), [0, 0])
  assert.equal(timesAfter(30), [20, 30])
  assert.equal(timesAfter(-990), [-1_000, -990], 'a start that was really early is reported')
})

t(
  'starts a rental that became due during downtime, and ends it at the booked time',
  async (ctx) => {
    const { open, task, stateDirectory } = executor(ctx)
    const missed = task('true', { startsEpochMs: Date.now() - 121_000 })
    const lateSeconds = 100
    const startsEpochMs = Date.now() - lateSeconds * 1_000
    const late = task('sleep 9999', { startsEpochMs, walltimeSeconds: lateSeconds + 6 })
    const store = trancheStore(join(stateDirectory, 'tranches'))
    for (const [sequence, submission] of [missed, late].entries()) {
      store.save({ sequence, submission, note: { forgotten: false } })
    }
    const driver = await open()
    const { how, startedEpochMs, endedEpochMs } = await stateOf(driver, late, 'ended')
    assert.equal(how, 'walltime')
    assert.ok(endedEpochMs - startedEpochMs < lateSeconds * 1_000)
    await stateOf(driver, missed, 'queued')
  },
)
