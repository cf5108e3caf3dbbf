// Tests rentals at the driver level. Each scheduler with reservations runs this suite against a
// real cluster. The tests run as root, which is an operator; `nobody` is the unprivileged user.

import { chmodSync, chownSync, existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import type { BatchConfig } from '../../../node/scheduler/batch/driver.ts'
import type {
  Driver,
  DriverFinding,
  Submission,
  TaskStatus,
} from '../../../node/scheduler/driver.ts'
import { addressesName } from '../../../node/scheduler/processes/node-addresses.ts'
import { clock } from '../../../node/system/clock.ts'
import { fitChanges } from '../../../protocol/rules/market/calendar.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import { openBench, readOutput, type Bench } from '../batch-rig.ts'

/** A cluster with 4 cores in its default queue, and a queue `rent` with a limit of one minute. */
export interface RentalCluster {
  readonly programsDirectory: string
  readonly programs: readonly string[]
  readonly submitProgram: string
  readonly grantCommand: RegExp
  driver(config: BatchConfig): Driver
  /** Returns all reservations, as the scheduler reports them. */
  reservations(): Promise<{ name: string; startEpochMs: number; endEpochMs: number }[]>
  /** Returns the earliest start of the only job. */
  beginEpochMs(): Promise<number>
  /** Creates a reservation of one core in the far future, as an administrator would. */
  reserveByHand(name: string): Promise<void>
  /** Submits a long job as root, and returns a function that reports whether it is pending. */
  submitLocalJob(): Promise<() => Promise<boolean>>
  /** Deletes all jobs and reservations. */
  clear(): Promise<void>
}

export const never = new AbortController().signal
export const nobody = { name: 'nobody', uid: 65_534, gid: 65_534, groups: [65_534], home: '/' }
const hourMs = 3_600_000

export interface Rig {
  readonly bench: Bench
  open(changes?: { readonly site?: string }): Promise<Driver>
  rental(tag: string, startsEpochMs: number, changes?: Partial<Submission>): Submission
}

export function openRig(ctx: Context, cluster: RentalCluster): Rig {
  const bench = openBench(ctx.tmp(), cluster.programsDirectory, cluster.programs)
  chmodSync(join(bench.root, 'asked'), 0o666)
  return {
    bench,
    async open({ site = 'a.example' } = {}) {
      const driver = cluster.driver({
        stateDirectory: join(bench.root, site),
        binDirectory: bench.binDirectory,
        worklifeSeconds: 60,
        rentals: { siteId: site, isOffered: () => true },
      })
      await driver.start()
      ctx.after(() => driver.stop())
      return driver
    },
    rental(tag, startsEpochMs, changes = {}) {
      const directory = bench.taskDirectory()
      chownSync(directory, nobody.uid, nobody.gid)
      return {
        tag: tag.repeat(16),
        jobName: 'rental',
        command: ['sh', '-c', 'echo "$(date +%s) $(id -un) $TZ"; exec sleep 600'],
        environment: {},
        tasks: [{ taskIndex: 0, directory }],
        resources: resourcesOf(4, 600),
        account: nobody,
        startsEpochMs,
        ...changes,
      }
    },
  }
}

export function resourcesOf(
  coresPerTask: number,
  walltimeSeconds: number,
): Submission['resources'] {
  return { coresPerTask, memoryBytesPerTask: 0, walltimeSeconds }
}

export function secondsFromNow(seconds: number): number {
  return (Math.ceil(clock.now() / 1_000) + seconds) * 1_000
}

async function reservationFault(driver: Driver): Promise<DriverFinding | undefined> {
  const site = { config: {}, arch: '', outage: undefined, charged: () => 0n }
  return (await driver.findings?.(site))?.submissions
}

export async function submitted(driver: Driver, submission: Submission): Promise<string> {
  const outcome = await driver.submit(submission, never)
  assert.ok(outcome.ok, JSON.stringify(outcome))
  return outcome.value.localId
}

export async function statusOf(
  driver: Driver,
  { tag }: Submission,
): Promise<TaskStatus | undefined> {
  return (await driver.query(never)).find((one) => one.tag === tag)?.status
}

async function ended(
  driver: Driver,
  submission: Submission,
): Promise<TaskStatus & { kind: 'ended' }> {
  return await eventually(async () => {
    const status = await statusOf(driver, submission)
    return status?.kind === 'ended' ? status : undefined
  })
}

function recordPath({ tasks }: Submission, name: string): string {
  return join(tasks[0]!.directory, '.gridnode', name)
}

/** Waits until the job script runs, and returns the time by which it did. */
export async function scriptRuns(submission: Submission): Promise<number> {
  await eventually(() => existsSync(recordPath(submission, addressesName)))
  return clock.now()
}

/** Waits for the task's output, checks its start, and returns its user and time zone. */
async function startedOnTime(submission: Submission): Promise<string[]> {
  const readyEpochMs = await scriptRuns(submission)
  const line = await eventually(() => /^.*\n/.exec(readOutput(submission, 0).stdout)?.[0])
  const [seconds, ...rest] = line.slice(0, -1).split(' ')
  const start = submission.startsEpochMs!
  assert.ok(Number(seconds) * 1_000 >= start, line)
  // On an overloaded machine, the scheduler may start the job after the rental.
  assert.ok(Number(seconds) * 1_000 <= Math.max(start, readyEpochMs) + 10_000, line)
  return rest
}

/** Returns a time in the second occurrence of the hour that Central Europe repeats next year. */
function repeatedHour(): number {
  const day = new Date(Date.UTC(new Date(clock.now()).getUTCFullYear() + 1, 9, 31, 1, 30))
  return day.getTime() - day.getUTCDay() * 24 * hourMs
}

function setTimeZone(ctx: Context, zone: string): void {
  const before = process.env['TZ']
  process.env['TZ'] = zone
  ctx.after(() => {
    if (before === undefined) delete process.env['TZ']
    else process.env['TZ'] = before
  })
}

export function rentalSuite(title: string, start: (ctx: Context) => Promise<RentalCluster>): void {
  const t = suite(title)
  let cluster: RentalCluster
  const names = async (): Promise<string[]> =>
    (await cluster.reservations()).map(({ name }) => name)
  const noneLeft = (): Promise<unknown> => eventually(async () => (await names()).length === 0)
  t.before(async (ctx) => {
    if (process.getuid?.() !== 0) ctx.skip('job accounts require root')
    cluster = await start(ctx)
  })
  t.after.each(async () => await cluster.clear())

  t(
    'RENT-7, RENT-10: a rental starts on time while other jobs wait, and leaves no reservation',
    async (ctx) => {
      const rig = openRig(ctx, cluster)
      const driver = await rig.open()
      const startsEpochMs = secondsFromNow(10)
      const rental = rig.rental('1', startsEpochMs, { resources: resourcesOf(4, 8) })
      await submitted(driver, rental)
      const isPending = await cluster.submitLocalJob()
      await scriptRuns(rental)
      const early = await statusOf(driver, rental)
      if (clock.now() < startsEpochMs) assert.equal(early?.kind, 'queued')
      const [user] = await startedOnTime(rental)
      assert.equal(user, 'nobody')
      assert.ok(await isPending())
      const end = await ended(driver, rental)
      assert.equal(end.how, 'walltime')
      // Neither the wait nor a late start is charged. File times are slightly coarser than the clock.
      assert.ok(end.startedEpochMs >= startsEpochMs - 100, JSON.stringify(end))
      assert.ok(end.endedEpochMs >= startsEpochMs + 8_000 - 100, JSON.stringify(end))
      // The reservation is deleted without `forget`, which may wait for the home.
      await noneLeft()
      await eventually(async () => !(await isPending()))
    },
  )

  t(
    '[RENT-10] a rental that is cancelled while its batch job waits for the start time never starts',
    async (ctx) => {
      const rig = openRig(ctx, cluster)
      const driver = await rig.open()
      const rental = rig.rental('2', secondsFromNow(240))
      await submitted(driver, rental)
      await scriptRuns(rental)
      assert.equal((await statusOf(driver, rental))?.kind, 'queued')
      const signaled = await driver.control(
        rental.tag,
        'all',
        { kind: 'signal', name: 'USR1' },
        never,
      )
      assert.equal(signaled.ok ? '' : signaled.refusal.reason, 'state')
      await driver.cancel(rental.tag, 'all', never)
      const { how, exitCode, startedEpochMs, endedEpochMs } = await ended(driver, rental)
      assert.equal([how, exitCode, startedEpochMs], ['cancelled', -1, endedEpochMs])
      assert.ok(!existsSync(recordPath(rental, `${rental.tag}.start`)))
      await noneLeft()
    },
  )

  t(
    'RENT-7: reserves the exact time in the repeated DST hour, and refuses an overlapping rental',
    async (ctx) => {
      setTimeZone(ctx, 'Europe/Berlin')
      const rig = openRig(ctx, cluster)
      const driver = await rig.open()
      for (const [tag, startsEpochMs] of [
        ['3', repeatedHour() - hourMs],
        ['4', repeatedHour()],
      ] as const) {
        const rental = rig.rental(tag, startsEpochMs)
        await submitted(driver, rental)
        const times = (await cluster.reservations()).map((one) => [
          one.startEpochMs,
          one.endEpochMs,
        ])
        assert.equal(times, [[startsEpochMs - 300_000, startsEpochMs + 900_000]])
        const second = await driver.submit(rig.rental('5', startsEpochMs), never)
        assert.equal(second.ok ? '' : second.refusal.reason, 'full')
        assert.equal((await names()).length, 1)
        await driver.forget(rental.tag)
        await noneLeft()
      }
      assert.equal(await reservationFault(driver), undefined)
    },
  )

  t('[RENT-16] the calendar predicts the first start that the scheduler grants', async (ctx) => {
    const rig = openRig(ctx, cluster)
    const driver = await rig.open()
    const isPending = await cluster.submitLocalJob()
    await eventually(async () => !(await isPending()))
    const need = { cores: 4, memoryMib: 0, gpus: 0, walltimeSeconds: 600, durationMs: 1_200_000 }
    // The first rental follows the job, and the second follows the first.
    for (const tag of ['e', 'f']) {
      const node = (await driver.calendar!(never))[0]!.nodes[0]!
      const startsEpochMs = fitChanges(node, { ...need, sharing: 'any' })[0]!.epochMs + 300_000
      const early = await driver.submit(rig.rental('0', startsEpochMs - 90_000), never)
      assert.equal(early.ok ? '' : early.refusal.reason, 'full')
      await submitted(driver, rig.rental(tag, startsEpochMs))
    }
    const { uses } = (await driver.calendar!(never))[0]!.nodes[0]!
    assert.equal(uses.flatMap(({ tranche }) => tranche?.[0] ?? []).toSorted(), ['e', 'f'])
  })

  t(
    'RENT-7: a crash between reserving and submitting neither duplicates nor leaks a reservation',
    async (ctx) => {
      const rig = openRig(ctx, cluster)
      const { bench } = rig
      const crash = async (rental: Submission): Promise<Driver> => {
        const driver = await rig.open()
        const stop = new AbortController()
        const mark = join(rental.tasks[0]!.directory, 'reached')
        bench.replace(cluster.submitProgram, `echo >"${mark}"; exec sleep 600`)
        const interrupted = assert.rejects(() => driver.submit(rental, stop.signal), /abort/)
        await eventually(() => existsSync(mark))
        stop.abort()
        await interrupted
        await driver.stop()
        bench.restore(cluster.submitProgram)
        assert.equal((await names()).length, 1)
        return await rig.open()
      }
      const rentalOf = (tag: string): Submission =>
        rig.rental(tag, secondsFromNow(3_600), { resources: resourcesOf(1, 600) })

      const resumed = rentalOf('6')
      const first = await crash(resumed)
      await first.query(never)
      assert.equal(await submitted(first, resumed), await submitted(first, resumed))
      assert.equal((await names()).length, 1)
      await first.cancel(resumed.tag, 'all', never)
      await ended(first, resumed)
      await noneLeft()
      await first.forget(resumed.tag)

      const cancelled = rentalOf('7')
      await (await crash(cancelled)).cancel(cancelled.tag, 'all', never)
      await noneLeft()
      const forgotten = rentalOf('8')
      await (await crash(forgotten)).forget(forgotten.tag)
      await noneLeft()
    },
  )

  t(
    '[RENT-7] deletes orphaned reservations at startup, but only those of its site',
    async (ctx) => {
      const rig = openRig(ctx, cluster)
      const small = { resources: resourcesOf(1, 600) }
      await cluster.reserveByHand(`gn${'9'.repeat(16)}`)
      await submitted(
        await rig.open({ site: 'b.example' }),
        rig.rental('9', secondsFromNow(3_600), small),
      )
      const others = await names()
      const before = await rig.open()
      await submitted(before, rig.rental('a', secondsFromNow(7_200), small))
      assert.equal((await names()).length, 3)
      await before.stop()
      // A site that is restored from a backup has no record of the tranche.
      rmSync(join(rig.bench.root, 'a.example'), { recursive: true })
      const restored = await rig.open()
      await restored.query(never)
      assert.equal(await reservationFault(restored), undefined)
      await eventually(async () => (await names()).length === 2)
      assert.equal((await names()).toSorted(), others.toSorted())
    },
  )

  t(
    '[RENT-7] an unprivileged daemon cannot create reservations, but can rent out a dedicated queue',
    async (ctx) => {
      setTimeZone(ctx, 'Europe/Berlin')
      const rig = openRig(ctx, cluster)
      const asNobody = 'setpriv --reuid=65534 --regid=65534 --clear-groups'
      for (const program of cluster.programs) {
        rig.bench.replace(
          program,
          `[ "$(id -u)" != 0 ] || exec ${asNobody} "$real" "$@"\nexec "$real" "$@"`,
        )
      }
      const driver = await rig.open()
      driver.trackQueues?.(['rent'])
      const refused = await driver.submit(rig.rental('b', secondsFromNow(3_600)), never)
      assert.match(refused.ok ? '' : refused.refusal.words, /may not create reservations/)
      assert.match((await reservationFault(driver))?.todo ?? '', cluster.grantCommand)

      const dedicated = { queue: 'rent', dedicatedQueue: true } as const
      const resources = resourcesOf(1, 55)
      // The queue's limit leaves 5 s for the wait, so the scheduler defers the job.
      const later = rig.rental('c', repeatedHour(), { ...dedicated, resources })
      await submitted(driver, later)
      await driver.query(never)
      assert.equal(await cluster.beginEpochMs(), repeatedHour() - 5_000)
      await driver.cancel(later.tag, 'all', never)

      const rental = rig.rental('d', secondsFromNow(12), { ...dedicated, resources })
      await submitted(driver, rental)
      const [user, zone] = await startedOnTime(rental)
      assert.equal(user, 'nobody')
      assert.notEqual(zone, 'UTC0')
      assert.equal(await names(), [])
      await driver.cancel(rental.tag, 'all', never)
    },
  )
}
