// Covers the two things that the home's scheduler cannot know about a job that has run at another
// site: whether it satisfies a dependency, and its exit code [NATIVE-7].

import type { BatchRow } from '../../../protocol/api/batch.ts'
import { rangesOf, subtractRanges, type Ranges } from '../../../protocol/base/ranges.ts'
import type { Dialect } from '../../../protocol/rules/jobs/job.ts'
import { afterParent } from '../../../protocol/rules/jobs/native/slurm-dependencies.ts'
import type { DependenciesOption } from '../../../protocol/scripts/options/job-options.ts'
import type { Context } from '../../base/command.ts'
import { failure, isUnreachable } from '../../base/failure.ts'
import { taskRanges } from '../../jobs/task-rows.ts'
import { withRejection } from '../../results/copy-back.ts'
import { isCopiedBack } from '../../results/lost-records.ts'
import { openRecords } from '../../results/records.ts'
import { ownJobs } from '../../submit/start-conditions.ts'
import { readId, rowsOfIds } from '../job-ids.ts'
import { waitForJob } from '../wait.ts'
import type { NativeReading } from './native-job.ts'
import { openNativeRecords } from './native-records.ts'
import { submitCommands, type RealSubmission } from './submit-commands.ts'

/** Excludes the removal of placeholders while a job that depends on them is being submitted. */
export const placeholderLock = 'placeholders'
const departurePollMs = 1_000

/**
 * Calls `submit` with the arguments for the scheduler, and then waits for the function that it
 * returns. Returns undefined if the job depends on one that the scheduler does not have.
 */
export async function withParents(
  context: Context,
  dialect: Dialect,
  reading: NativeReading,
  submit: (args: readonly string[]) => Promise<() => Promise<number>>,
): Promise<number | undefined> {
  const { dependencies } = reading.directives.options
  if (!dependencies) return (await submit(reading.args))()
  const release = await openRecords(context.terminal).lock(placeholderLock)
  if (!release) throw failure('busy', 'another process is updating your jobs; try again')
  let finish: (() => Promise<number>) | undefined
  try {
    const args = await argumentsFor(context, dialect, reading, dependencies)
    finish = args && (await submit(args))
  } finally {
    release()
  }
  return finish?.()
}

async function argumentsFor(
  context: Context,
  dialect: Dialect,
  { args, optionCount }: NativeReading,
  { list, any: needsOne }: DependenciesOption,
): Promise<readonly string[] | undefined> {
  const named = list.filter(({ kind }) => kind !== 'singleton').map(({ job }) => job)
  const ids = named.filter((job) => readId(job) !== undefined)
  const { held } = openNativeRecords(context)
  const { needsParentsHere } = submitCommands[dialect]
  const isElsewhere = ({ job, native }: Pick<BatchRow, 'job' | 'native'>): boolean =>
    !native || (needsParentsHere === true && (native.away !== '' || held.get(job) !== undefined))
  let rows: readonly BatchRow[]
  try {
    for (const word of named.filter((job) => !ids.includes(job))) {
      // Slurm has no names, so the word is one of gridnode's own ids.
      if (dialect === 'slurm') return undefined
      const parents = await ownJobs(context, word, needsParentsHere ? 'all' : 'open')
      if (parents.some(isElsewhere)) return undefined
    }
    const found = await rowsOfIds(context, ids)
    const meant = new Set([...found.named.values()].map(({ job }) => job))
    rows = found.rows.filter(({ job }) => meant.has(job))
  } catch (error) {
    // The scheduler would ignore the id of a job that only the daemon has.
    if (!isUnreachable(error) || ids.some((id) => Number.parseInt(id) > nativeIdMax)) throw error
    return args
  }
  if (rows.some(isElsewhere)) return undefined
  const settled = rows.filter(({ job, native }) => native!.away !== '' && !held.get(job))
  if (dialect !== 'slurm' || settled.length === 0) return args
  let text = list
    .map(({ kind, job, delaySeconds }) => {
      const delay = delaySeconds > 0 ? `+${Math.ceil(delaySeconds / 60)}` : ''
      return kind === 'singleton' ? kind : `${kind}:${job}${delay}`
    })
    .join(needsOne ? '?' : ',')
  for (const row of settled) {
    const resolved = afterParent(text, {
      id: row.number!,
      unsuccessful: unsuccessfulTasks(context, row),
    })
    if (!resolved) continue
    // The daemon cancels such a job with the reason.
    if (resolved.never(undefined) === 'all') return undefined
    text = resolved.remaining
  }
  return args.toSpliced(optionCount, 0, `--dependency=${text}`)
}

/** The largest MaxJobId of Slurm. */
const nativeIdMax = 67_108_863

export function unsuccessfulTasks({ terminal }: Context, row: BatchRow): Ranges {
  const { job, taskRows, taskIndices = '0' } = row
  const record = openRecords(terminal).get(job)
  const done = taskRows
    .filter((one) => withRejection(one, record).state === 'done' && isCopiedBack(row, record, one))
    .map(({ task }) => task)
  return subtractRanges(taskRanges(taskIndices), rangesOf(done))
}

/** Returns the exit code of a command that waits for its job, which may leave in the meantime. */
export async function awaitEnd(
  context: Context,
  { job, id }: { readonly job: string; readonly id: number },
  real: RealSubmission,
): Promise<number> {
  const { held } = openNativeRecords(context)
  const stop = new AbortController()
  const exit = real.exitCode.finally(() => stop.abort())
  const hasLeft = (): boolean =>
    (held.get(job) ?? openRecords(context.terminal).get(job)) !== undefined
  while (!stop.signal.aborted && !hasLeft()) {
    await context.terminal.sleep(departurePollMs, stop.signal).catch(() => undefined)
  }
  if (!hasLeft()) return exit
  real.abandon()
  await exit
  return waitForJob(context, String(id))
}
