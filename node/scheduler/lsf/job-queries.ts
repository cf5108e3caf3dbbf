// Reads jobs with bjobs and bhist, for the driver and for users' own jobs.

import { clock } from '../../system/clock.ts'
import type { BatchShell } from '../batch/dialect.ts'
import { failed, unreadable } from '../batch/shell.ts'
import { SchedulerFailure } from '../driver.ts'
import type { RunResult } from '../processes/exec.ts'
import { operandOf, parseJobs, requeueMsMax, type LsfJob } from './job-blocks.ts'
import { isUnreachable } from './output.ts'

type Shell = Pick<BatchShell, 'run'>

interface Termination {
  readonly reason: string
  /** False for a recent requeue, because the next run may end at the same shown time. */
  readonly isFinal: boolean
}

/** bhist searches only the current event log by default. */
const eventLogsMax = 10
const repeatedIdsMax = 500
const terminationsMax = 100_000
/** bhist reads entire event logs, so a final reason is not looked up again. */
const terminations = new WeakMap<Shell, Map<string, Termination>>()
const withoutEvents = new WeakSet<Shell>()

/** Returns whether the last bhist showed none of the exited jobs that bjobs listed. */
export function lacksHistory(shell: Shell): boolean {
  return withoutEvents.has(shell)
}

export function failure(program: string, result: RunResult): SchedulerFailure {
  const message = `${program} failed: ${result.stderr.trim() || `exit code ${result.code}`}`
  return isUnreachable(result.stderr)
    ? new SchedulerFailure('unreachable', message)
    : failed(program, result)
}

/** @param selection options and operands of bjobs */
export async function listJobs(
  shell: Shell,
  selection: readonly string[],
  signal: AbortSignal,
): Promise<LsfJob[]> {
  const result = await shell.run({ argv: ['bjobs', '-UF', ...selection] }, signal)
  return await confirmedJobs(shell, result, signal)
}

export async function confirmedJobs(
  shell: Shell,
  result: RunResult,
  signal: AbortSignal,
): Promise<LsfJob[]> {
  return await withoutImitations(readJobs(result), async (id) =>
    readJobs(await shell.run({ argv: ['bjobs', '-UF', '-a', '-u', 'all', id] }, signal)),
  )
}

/** [LSF-4] A job's text can imitate the block of another job, which is then queried alone. */
async function withoutImitations(
  jobs: readonly LsfJob[],
  query: (id: string) => Promise<LsfJob[]>,
): Promise<LsfJob[]> {
  const repeated = new Set(
    [...Map.groupBy(jobs, operandOf).values()].flatMap((same) => same[1]?.id ?? []),
  )
  if (repeated.size > repeatedIdsMax) {
    throw new SchedulerFailure('malformed', `LSF lists ${repeated.size} jobs more than once`)
  }
  let found = jobs.filter(({ id }) => !repeated.has(id))
  for (const id of repeated) found = found.concat((await query(id)).filter((job) => job.id === id))
  return found
}

/** Reads the result of `bjobs -UF`, in which one unknown ID sets the exit code. */
export function readJobs(result: RunResult): LsfJob[] {
  const jobs = parseJobs(result.stdout, clock.now())
  const lastLine = (result.stderr.trim() || result.stdout.trim()).split('\n').at(-1)!
  if (!/no (matching |unfinished |pending )?job found|is not found/i.test(lastLine)) {
    // LSB_BJOBS_CONSISTENT_EXIT_CODE reserves 0 for a listing with an unfinished job.
    const isQuiet = result.code === 255 && result.stderr === ''
    if (result.code !== 0 && !isQuiet) throw failure('bjobs', { ...result, stdout: '' })
    if (jobs.length === 0) throw unreadable('bjobs', result.stdout)
  }
  return jobs
}

/** [LSF-4] Includes a job whose name has made its own block unreadable. */
export function readJobIds(result: RunResult): string[] {
  const ids = result.stdout.match(/(?<=^Job <)[1-9]\d*/gm)
  return result.code === 0 && ids ? ids : readJobs(result).map(({ id }) => id)
}

/** Returns the oldest job first, and nothing if the event log is unreadable on this host. */
export async function pastJobs(
  shell: Shell,
  ids: readonly string[],
  signal: AbortSignal,
): Promise<LsfJob[]> {
  const query = async (...some: readonly string[]): Promise<LsfJob[]> => {
    const argv = ['bhist', '-l', '-a', '-u', 'all', '-n', String(eventLogsMax), ...some]
    const result = await shell.run({ argv }, signal)
    if (result.code !== 0 && isUnreachable(result.stderr)) throw failure('bhist', result)
    return parseJobs(result.stdout, clock.now())
  }
  return await withoutImitations(await query(...new Set(ids)), query)
}

/** [LSF-2] Adds the termination reasons that bjobs omits. One of them is a requeue. */
export async function withTerminations(
  shell: Shell,
  jobs: readonly LsfJob[],
  signal: AbortSignal,
): Promise<LsfJob[]> {
  const known = terminations.get(shell) ?? new Map<string, Termination>()
  terminations.set(shell, known.size < terminationsMax ? known : new Map<string, Termination>())
  const open = jobs.filter((job) => lacksReason(job) && !known.get(keyOf(job))?.isFinal)
  const ids = open.map(({ id }) => id)
  const past = ids.length === 0 ? [] : await pastJobs(shell, ids, signal).catch(withoutHistory)
  if (past.length > 0) withoutEvents.delete(shell)
  else if (ids.length > 0) withoutEvents.add(shell)
  const histories = new Map(past.map((job) => [operandOf(job), job]))
  for (const job of open) {
    const history = histories.get(operandOf(job))
    const isOwnExit = !history && (job.exitCode ?? 0) <= 128
    const isOld = clock.now() >= job.endEpochMs + requeueMsMax
    const reason =
      history?.state === 'EXIT'
        ? (history.termination ?? '')
        : (known.get(keyOf(job))?.reason ?? (isOwnExit || isOld ? '' : undefined))
    if (reason === undefined) continue
    known.set(keyOf(job), { reason, isFinal: isOld || !reason.startsWith('TERM_REQUEUE_') })
  }
  return jobs.map((job) => {
    if (!lacksReason(job)) return job
    const termination = known.get(keyOf(job))?.reason
    return termination === undefined ? { ...job, state: 'RUN' } : { ...job, termination }
  })
}

/** A site without a usable bhist must not block the queries of all jobs. */
function withoutHistory(cause: unknown): LsfJob[] {
  if (cause instanceof SchedulerFailure && cause.code !== 'aborted') return []
  throw cause
}

function lacksReason({ state, termination, startEpochMs }: LsfJob): boolean {
  return state === 'EXIT' && termination === undefined && startEpochMs > 0
}

function keyOf(job: LsfJob): string {
  return `${operandOf(job)} ${job.endEpochMs}`
}
