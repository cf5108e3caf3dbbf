// Takes the snapshot with which a native job can run at other sites, and compares it with the job's
// current files.
//
// Invariant: a snapshot gives its job no copy-back record. Only `adoptSnapshot` does, when a task leaves.

import { resolve } from 'node:path'
import type { NativeWork } from '../../../protocol/api/native/native-jobs.ts'
import { rangesSize } from '../../../protocol/base/ranges.ts'
import type { DefaultedLimits } from '../../../protocol/rules/jobs/native/native-job.ts'
import type { JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import type { Context } from '../../base/command.ts'
import { staying } from '../../base/failure.ts'
import { inputsOf, planBatch, type BatchPlan } from '../../batch/batch-plan.ts'
import {
  compareFiles,
  fileVersionsOf,
  type Comparison,
  type FileVersions,
  type Surroundings,
} from '../../batch/native/file-versions.ts'
import {
  openNativeRecords,
  type Snapshot,
  type TravelPlan,
} from '../../batch/native/native-records.ts'
import { prepareBatch, type PreparedBatch } from '../../batch/submission.ts'
import { taskRanges } from '../../jobs/task-rows.ts'
import { defaultOutputs, forAnyJob } from '../../results/check/misses/job-outputs.ts'
import { openOutdated } from '../../results/check/misses/outdated-files.ts'
import { rowsOf } from '../../results/open-jobs.ts'
import { openRecords } from '../../results/records.ts'
import { streamFiles } from '../../results/stream-files.ts'
import { signedConstraints } from '../../submit/constraints.ts'
import { resolveLinks } from '../../submit/local-paths.ts'
import type { JobShare } from '../../submit/plan/job-share.ts'
import { obstacleText } from '../../submit/plan/share-text.ts'
import { withheldLines } from '../../submit/variables.ts'

export interface PlannedJob {
  readonly context: Context
  readonly work: NativeWork
  readonly plan: TravelPlan
}

export type Uploaded = PreparedBatch & { readonly files: FileVersions }

/** The tasks of an array at home keep adding results, also before the first one has left. */
const recentMsMax = 60_000

/** @throws CommandFailure if the job cannot run at another site */
export async function uploadJob(job: PlannedJob): Promise<Uploaded> {
  const { context, batch, deferred } = asSubmitted(job)
  let files: FileVersions | undefined
  const adjust = (planned: JobShare): JobShare => {
    files = fileVersionsOf(
      planned,
      surroundingsOf(job),
      (job.plan.forwarded ?? job.work).submittedEpochMs,
    )
    return planned
  }
  const prepared = await prepareBatch(context, batch, { ...deferred, adjust })
  return { ...prepared, files: files! }
}

/**
 * Selects the job's files without reading them.
 *
 * @throws CommandFailure if the job cannot run at another site
 */
export async function planJob(job: Omit<PlannedJob, 'work'>): Promise<JobShare> {
  return (await planQueued(job)).planned
}

export async function planQueued(job: Omit<PlannedJob, 'work'>): Promise<BatchPlan> {
  const { context, batch, deferred } = asSubmitted(job)
  return planBatch(context, batch, await inputsOf(context, batch), deferred)
}

/** @throws CommandFailure if the job can no longer run at another site */
export async function compareSnapshot(job: PlannedJob, snapshot: Snapshot): Promise<Comparison> {
  const { context, work } = job
  const total = rangesSize(job.plan.batch.options.array?.tasks ?? [])
  const ageMs = context.terminal.nowEpochMs() - snapshot.record.submittedEpochMs
  // The other tasks of a forwarded array are jobs of their own, and may have started.
  const { isTask = false } = job.plan.forwarded ?? {}
  const isRecent = job.plan.forwarded !== undefined && ageMs < recentMsMax
  const volatile = new Set(isRecent ? snapshot.volatile : [])
  return compareFiles(snapshot.files, await planJob(job), {
    ...surroundingsOf(job),
    isChecked: snapshot.record.snapshot !== undefined && work.copies.isChecked,
    hasStarted:
      isTask || work.isSent || work.running > 0 || rangesSize(taskRanges(work.here)) < total,
    isFixed: work.isSent || ((isTask || work.array) && ageMs < recentMsMax),
    // [FORWARD-4] No snapshot of such a file is ever current, and some jobs have no other place to run.
    ignores: (path, isNamed) =>
      volatile.has(forAnyJob(path)) && !(isNamed && job.plan.forwarded!.hasHome),
  })
}

function changesSince(earlier: Snapshot | undefined, { versions }: FileVersions) {
  const paths = [...versions.keys()].filter(
    (path) => earlier && earlier.files.versions.get(path) !== versions.get(path),
  )
  const [changed, before] = [[...new Set(paths.map(forAnyJob))], new Set(earlier?.changed)]
  return { changed, volatile: changed.filter((path) => before.has(path)) }
}

/** Stores the snapshot, and returns the notes that replace the registered job. */
export async function storeSnapshot(
  { context, work, plan }: PlannedJob,
  { record, listing, note, constraints, user, options, rescan, files }: Uploaded,
) {
  const { job } = work
  const [row] = await rowsOf(context, [job])
  const { number, firstTaskNumber } = row ?? {}
  // Nothing was printed at submission, when the job was expected to get all variables.
  const omissions = [...(record.omissions ?? []), ...withheldLines(options, plan.env)]
  const { snapshots } = openNativeRecords(context)
  const outputs = plan.forwarded?.outputs.map((path) => resolveLinks(path).real)
  const checked = record.snapshot && outputs && { snapshot: { ...record.snapshot, outputs } }
  const snapshot: Snapshot = {
    ...changesSince(snapshots.get(job), files),
    idAtHosts: record.job,
    shorterLimits: plan.shorterLimits,
    secondsMax: snapshots.get(job)?.secondsMax,
    record: { ...record, ...checked, job, number, firstTaskNumber, umask: plan.umask, omissions },
    listing,
    rescan: { ...rescan, job },
    files,
  }
  snapshots.put(job, snapshot)
  const alter = await signedConstraints(context, { job, user, constraints, isSilent: true })
  const unstated = plan.forwarded?.defaulted ?? defaultedLimits(options)
  const { isShortened = unstated.includes('walltime') } = plan
  const defaulted: DefaultedLimits = [
    ...(isShortened ? (['walltime'] as const) : []),
    ...unstated.filter((one) => one !== 'walltime'),
  ]
  return { snapshot, notes: { job: note, defaulted, ...(alter !== undefined && { alter }) } }
}

/** Stores the record for the copy-back. */
export function adoptSnapshot(context: Context, { record, listing, rescan }: Snapshot): void {
  const records = openRecords(context.terminal)
  records.put(record, listing)
  records.scheduleRescan(rescan, false)
  openOutdated(context).remove(record.job)
}

export function asSubmitted({ context, plan }: Omit<PlannedJob, 'work'>) {
  const { batch, env, cwd, variables } = plan
  const silent = { ...context.terminal.err, write: async () => undefined }
  const terminal = { ...context.terminal, env, cwd, err: silent }
  // The scheduler has applied these, and its partitions are not queues of the daemon.
  const { dependencies: _, hold: __, begin: ___, queue: homeQueue, ...options } = batch.options
  const array = options.array && { array: { ...options.array, atOnce: 0 } }
  return {
    context: { ...context, terminal },
    batch: {
      ...batch,
      options: { ...options, ...array, homeQueue, place: 'remote' as const },
      waits: true,
    },
    deferred: {
      way: plan.forwarded ? ('overflow' as const) : ('batch' as const),
      owner: context,
      variables,
      check: requireNoWarning,
      isTask: plan.forwarded?.isTask ?? false,
      isThrottled: plan.forwarded?.isThrottled ?? !!options.array?.atOnce,
    },
  }
}

/** No user is present who could read a warning, so it keeps the job at its home like an obstacle. */
function requireNoWarning({ draft }: JobShare): void {
  const [first] = draft.warnings
  if (first) throw staying(first.cause, obstacleText(draft, first))
}

/** Output files have a default name, or that of this job's with another job ID. */
function surroundingsOf({ context, work, plan: { forwarded } }: PlannedJob): Surroundings {
  const { jobs, outputs } = openNativeRecords(context)
  const isArray = forwarded?.isTask ?? work.array
  const names = outputs.get(work.job)
  const filesOf = (number: number): string[] =>
    Object.values(names ? streamFiles(names, { ...names, number, job: '', taskRows: [] }, 0) : {})
  const patterns = filesOf(1)
    .filter((name) => !filesOf(2).includes(name))
    .map((name) => resolve(names!.directory, name))
    .concat(forwarded?.outputs ?? [])
    .map((path) => forAnyJob(resolveLinks(path).real))
  return {
    isArray,
    // The agent does not know the other jobs that were submitted with Slurm's own sbatch.
    hasSiblings: isArray || forwarded !== undefined || jobs.keys().length > 1,
    isOutput: (path) => defaultOutputs.test(path) || patterns.includes(forAnyJob(path)),
  }
}

export function defaultedLimits(options: JobOptions): DefaultedLimits {
  const { walltimeSeconds, memoryMib, memoryMibPerCore, chunks } = options
  const hasMemory = (memoryMib ?? memoryMibPerCore ?? chunks?.[0]?.memoryMib ?? 0) > 0
  return [
    ...(walltimeSeconds === undefined ? (['walltime'] as const) : []),
    ...(hasMemory ? [] : (['memory'] as const)),
  ]
}
