// Looks after the user's jobs in the home's scheduler: runs their hand-overs, executes control
// commands, and reports what the daemon cannot see.
//
// Invariant: a job that has not left needs none of this in order to run.

import type { NativeJobs, NativeWork } from '../../../protocol/api/native/native-jobs.ts'
import { addRanges, formatRanges, rangesSize } from '../../../protocol/base/ranges.ts'
import type { NativeRow } from '../../../protocol/rules/jobs/native/native-job.ts'
import type { Context } from '../../base/command.ts'
import { failure } from '../../base/failure.ts'
import { userName } from '../../base/user-key.ts'
import { reviewDependents } from '../../batch/native/awaited-parents.ts'
import { openNativeRecords } from '../../batch/native/native-records.ts'
import { serveOutput } from '../../batch/native/outputs.ts'
import {
  executeCommands,
  nativeJobs,
  openOwnerScheduler,
  updateNative,
} from '../../jobs/native/owner-scheduler.ts'
import { taskRanges } from '../../jobs/task-rows.ts'
import { rowsOf } from '../../results/open-jobs.ts'
import { openRecords } from '../../results/records.ts'
import type { Duty, Round } from '../duty.ts'
import { nameOf, type Acting, type Custody } from './actions.ts'
import { lateDependentsDuty } from './dependents.ts'
import { handOverDuty, idleMs } from './hand-overs.ts'
import { heldJob } from './held-job.ts'
import { requireMovable } from './movable.ts'
import { planWithRequest } from './recorded-request.ts'

/** Work that is repeated beside the hand-overs, for as long as it applies. */
interface Chore {
  readonly name: string
  readonly pauseMs: number
  applies(listed: NativeJobs): boolean
  run(listed: NativeJobs): Promise<void>
}

/** Longer than the delay with which schedulers write their accounting. */
const missingMsMax = 60_000

export function nativeDuties(context: Context): Duty[] {
  const custody = heldCustody(context)
  const { records } = custody
  let lastRead: readonly string[] = []
  const missingSince = new Map<string, number>()
  const all: Chore[] = [
    {
      name: 'control commands',
      pauseMs: 250,
      applies: ({ work }) => work.some(({ commands }) => commands.length > 0),
      run: () => executeCommands(context),
    },
    {
      name: 'hidden jobs',
      pauseMs: 10_000,
      applies: ({ work }) => work.some(({ isHidden }) => isHidden),
      run: (listed) => reportHidden(context, listed, missingSince),
    },
    {
      name: 'dependent jobs',
      pauseMs: 2_000,
      applies: () => records.awaiting.keys().length > 0,
      run: ({ scheduler }) => reviewDependents(context, scheduler),
    },
    {
      name: 'jobs that wait for a start',
      pauseMs: 10_000,
      applies: ({ work }) => work.some(({ away }) => away !== ''),
      run: (listed) => noteStarts(context, listed),
    },
  ]
  const chores = all.map((chore) => scheduled(context, chore))
  const scheduler = handOverDuty(context, 'native jobs', custody, chores)
  const output: Duty = {
    name: 'output of native jobs',
    isNeeded: () => false,
    jobs: () => lastRead.slice(0, 1),
    async round({ signal }) {
      if (!scheduler.isNeeded()) return Infinity
      await serveOutput(context, signal)
      return 0
    },
  }
  return [
    { ...scheduler, jobs: () => (lastRead = scheduler.jobs()) },
    output,
    lateDependentsDuty(context, custody),
  ]
}

function heldCustody(context: Context): Custody {
  const schedulerOf = ({ listed, job }: Acting) =>
    openOwnerScheduler(context, listed.scheduler, job)
  return {
    records: openNativeRecords(context),
    list: () => nativeJobs(context),
    async lock(name) {
      const release = await openRecords(context.terminal).lock(name)
      if (!release) throw failure('busy', `another process of yours keeps the lock '${name}'`)
      return release
    },
    placeholder: async (acting) => heldJob(context, await schedulerOf(acting), nameOf(acting)),
    requireMovable: async (job, acting) => requireMovable(job, await schedulerOf(acting)),
    withRequest: async ({ work, plan }, acting) =>
      planWithRequest(context, await schedulerOf(acting), work, plan),
  }
}

/** Returns a function that starts the chore if it is due, and returns when it is due again. */
function scheduled({ terminal }: Context, chore: Chore) {
  let [dueEpochMs, failures] = [0, 0]
  return (round: Round, listed: NativeJobs): number => {
    if (!chore.applies(listed)) return Infinity
    if (terminal.nowEpochMs() < dueEpochMs) return dueEpochMs
    dueEpochMs = Infinity
    void chore
      .run(listed)
      .then(
        () => {
          failures = 0
          round.succeeded(chore.name)
        },
        (error: unknown) => {
          failures++
          round.failed(chore.name, error)
        },
      )
      .finally(() => {
        dueEpochMs = terminal.nowEpochMs() + Math.min(idleMs, chore.pauseMs * 2 ** failures)
        round.wake()
      })
    return Infinity
  }
}

/** [NATIVE-2] The owner sees all of their jobs, so a task that stays missing is gone. */
async function reportHidden(
  context: Context,
  listed: NativeJobs,
  missingSince: Map<string, number>,
): Promise<void> {
  const scheduler = await openOwnerScheduler(context, listed.scheduler)
  const hidden = listed.work.filter(({ isHidden }) => isHidden)
  const watched = hidden.map((work) => ({
    ...work,
    tasks: addRanges(taskRanges(work.here), taskRanges(work.away)),
  }))
  const options = { readsHistory: true, signal: scheduler.signal }
  const all = await scheduler.observeJobs(scheduler, watched, options)
  const now = context.terminal.nowEpochMs()
  const before = new Map(missingSince)
  missingSince.clear()
  for (const [at, { job }] of hidden.entries()) {
    if (all[at]!.missing.length > 0) missingSince.set(job, before.get(job) ?? now)
  }
  for (const [at, { job }] of hidden.entries()) {
    const { rows, missing } = all[at]!
    const isGone = now - (missingSince.get(job) ?? now) >= missingMsMax
    const gone: NativeRow[] = isGone ? [{ tasks: formatRanges(missing), state: 'gone' }] : []
    await updateNative(context, job, { rows: [...rows, ...gone] })
  }
}

/** [NATIVE-7] To the scheduler, a placeholder never starts. */
async function noteStarts(context: Context, listed: NativeJobs): Promise<void> {
  const { dialect, shell, signal } = await openOwnerScheduler(context, listed.scheduler)
  const hasLeft = (id: number) => (work: NativeWork) => work.id === id && work.away !== ''
  const minutesSinceStart = async (id: number): Promise<number | undefined> => {
    const job = listed.work.find(hasLeft(id))?.job
    const [row] = job === undefined ? [] : await rowsOf(context, [job])
    const starts = row?.taskRows.flatMap(({ startedEpochMs }) => startedEpochMs ?? []) ?? []
    if (starts.length < rangesSize(taskRanges(row?.taskIndices ?? '0'))) return undefined
    const lastEpochMs = starts.reduce((a, b) => Math.max(a, b))
    return Math.max(0, context.terminal.nowEpochMs() - lastEpochMs) / 60_000
  }
  await dialect.noteStarts?.(shell, userName(context.terminal), minutesSinceStart, signal)
}
