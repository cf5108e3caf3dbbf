// Support for the common driver suite: the rig of one scheduler, submissions for it, and waiting
// for their outcome.

import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type {
  Driver,
  EndedTask,
  Observation,
  Submission,
  TaskStatus,
} from '../../node/scheduler/driver.ts'
import { assert, eventually } from '../harness.ts'

interface Output {
  readonly stdout: string
  readonly stderr: string
}

export interface DriverRig {
  /**
   * Returns a started driver on the rig's scheduler. A later call returns a new driver on the same
   * state, as after a crash.
   */
  open(): Promise<Driver>
  /** Returns an absolute, existing, empty directory for a task. */
  taskDirectory(): string
  output(submission: Submission, taskIndex: number): Output
  /** Returns the number of task state queries that the scheduler has received. */
  queriesAsked(): number
  /** Makes the scheduler unreachable or restores it. Required if the suite runs with `outages`. */
  readonly outage?: { begin(): Promise<void>; end(): Promise<void> }
  /** Advances virtual time. */
  readonly advance?: (ms: number) => void
  /** The scheduler can hold only a whole array, and refuses other job holds with a message. */
  readonly holdsOnlyWhole?: true
  readonly coresTotal: number
  /** More cores than a task may request. */
  readonly coresTooMany: number
}

export const never = new AbortController().signal
/** Longer than any test takes, even on a busy machine. */
const walltimeSeconds = 9_000
let tagsMade = 0

export function makeTag(): string {
  const text = `${process.pid.toString(16)}${(++tagsMade).toString(16).padStart(4, '0')}`
  return text.padStart(16, '0')
}

export function make(
  rig: DriverRig,
  script: string,
  options: {
    readonly taskIndexes?: readonly number[]
    readonly cores?: number
    readonly walltimeSeconds?: number
  } = {},
): Submission {
  return {
    tag: makeTag(),
    jobName: 'suite of drivers',
    tasks: (options.taskIndexes ?? [0]).map((taskIndex) => ({
      taskIndex,
      directory: rig.taskDirectory(),
    })),
    command: ['sh', '-c', script],
    environment: {},
    resources: {
      coresPerTask: options.cores ?? 1,
      memoryBytesPerTask: 64 * 1024 * 1024,
      walltimeSeconds: options.walltimeSeconds ?? walltimeSeconds,
    },
  }
}

/**
 * The script that a task runs until `letGo`. The fake scheduler has no files, but has its own
 * clock.
 */
export function untilLetGo({ kind }: Driver): string {
  return kind === 'fake' ? 'sleep 2' : 'until [ -e go ]; do sleep 0.1; done'
}

export function letGo({ tasks }: Submission): void {
  for (const { directory } of tasks) {
    if (existsSync(directory)) writeFileSync(join(directory, 'go'), '')
  }
}

/**
 * Runs tasks until their walltime terminates them. Startup time is unpredictable, so a walltime may
 * expire before the tasks have started. The next attempt then uses a longer one.
 */
export async function endedAtWalltime(
  rig: DriverRig,
  driver: Driver,
  prepared: (walltimeSeconds: number) => Submission,
  hasBegun: (submission: Submission) => boolean,
): Promise<{ readonly submission: Submission; readonly ended: readonly EndedTask[] }> {
  for (let seconds = 2; ; seconds *= 4) {
    const submission = prepared(seconds)
    assert.accepted(await driver.submit(submission, never))
    const ended = await allEnded(rig, driver, submission)
    if (hasBegun(submission)) return { submission, ended }
    assert.ok(seconds < 500, `the tasks had not begun after ${seconds} seconds`)
  }
}

export function mine(seen: readonly Observation[], submission: Submission): Observation[] {
  return seen.filter((observation) => observation.tag === submission.tag)
}

/** In the order of the submission's tasks; undefined for a task that the driver does not report. */
export async function statuses(
  driver: Driver,
  submission: Submission,
): Promise<(TaskStatus | undefined)[]> {
  const seen = mine(await driver.query(never), submission)
  assert.ok(seen.length <= submission.tasks.length, 'no task is reported twice')
  return submission.tasks.map(
    ({ taskIndex }) => seen.find((observation) => observation.taskIndex === taskIndex)?.status,
  )
}

export async function all(
  rig: DriverRig,
  driver: Driver,
  submission: Submission,
  holds: (status: TaskStatus) => boolean,
): Promise<void> {
  let last: readonly (TaskStatus | undefined)[] = []
  await settled(rig, async () => {
    last = await statuses(driver, submission)
    return last.every((status) => status && holds(status))
  }).catch((cause: unknown) => {
    throw new Error(`the last statuses were ${JSON.stringify(last)}`, { cause })
  })
}

export async function allEnded(
  rig: DriverRig,
  driver: Driver,
  submission: Submission,
): Promise<EndedTask[]> {
  return await settled(rig, async () => {
    const ended = (await statuses(driver, submission)).filter((status) => status?.kind === 'ended')
    return ended.length === submission.tasks.length ? ended : undefined
  })
}

export async function settled<Answer>(
  rig: DriverRig,
  question: () => Promise<Answer>,
): Promise<NonNullable<Answer>> {
  return await eventually(async () => {
    const answer = await question()
    if (!answer) rig.advance?.(250)
    return answer
  })
}
