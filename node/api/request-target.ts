// Reads a user's signed request, and resolves the job and the task that it names at the job's home.

import { parseJobNumber } from '../../protocol/base/decimal-id.ts'
import type { JobId, SiteName, TrancheId } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import { ok, refuse, type Outcome } from '../../protocol/base/outcome.ts'
import { parseRanges, rangesHave } from '../../protocol/base/ranges.ts'
import type { Tables } from '../../protocol/base/tables.ts'
import { shownJob } from '../../protocol/machine/home/archive/job-numbers.ts'
import type { Job, StoredAssignment } from '../../protocol/machine/model/home-records.ts'
import { taskKey } from '../../protocol/machine/model/tables.ts'
import { readRequest, type JobRequest } from '../../protocol/rules/jobs/request.ts'
import { refused, type ApiRefusal, type Reply } from '../http/refusal.ts'
import { requestReasons } from '../loop/refusals.ts'
import { get } from '../loop/tables.ts'
import { clock } from '../system/clock.ts'
import { checkMayWrite, entryAssignment, entryVouches } from '../users/task-entry.ts'
import { isTaskNumber, jobsCalled, jobsWithPrefix } from '../views/jobs/archived-jobs.ts'
import { assignedTo, checkAssigneeProven } from '../views/jobs/assignees.ts'
import { isOwn } from '../views/jobs/visibility.ts'

export interface RunningTask {
  readonly host: SiteName
  readonly tranche: TrancheId
  readonly task: number
  /** For `exec`: the notes that tie the request's key to the job's key [LOGIN-4]. */
  readonly vouches: readonly string[]
  /** Present if the requester is not the owner, but the user of this machine [ASSIGN-1]. */
  readonly assignment?: StoredAssignment
}

/** Verifies a request to a job of `site` that arrived through `from`, by default directly. */
export function verifyRequest(
  note: string,
  { site, from = site }: { readonly site: SiteName; readonly from?: SiteName },
): Outcome<JobRequest, ApiRefusal> {
  const read = readRequest(note, { site, from, nowMs: clock.systemNow() })
  return read.ok ? read : refused(requestReasons[read.refusal.reason], read.refusal.detail)
}

/** [ASK-3] Resolves a job's number or id prefix among the jobs that the requester may access. */
export async function jobFor(
  tables: Tables,
  { job: prefix, key, user, verb }: JobRequest,
  { isOperator = false, admitsAssignees = false },
): Reply<Job> {
  const isVisible = (id: JobId): boolean =>
    isOperator ||
    isOwn(tables, id, key) ||
    (admitsAssignees && assignedTo(tables, id, key).length > 0)
  const use = verb === 'locate' ? verb : verb === 'status' ? 'read' : 'change'
  const found =
    prefix === '' ? ok(undefined) : await resolveJob(tables, prefix, isVisible, use, key)
  if (!found.ok) return found
  if (found.value) return ok(found.value)
  const unproven = admitsAssignees ? checkAssigneeProven(tables, { user, key }) : undefined
  return unproven ?? refused('not_found', `job ${prefix} not found, or not accessible to you`)
}

/**
 * [JOB-20] Returns the only visible job that `word` can mean, or undefined if there is none.
 *
 * @param use `change` refuses the number of a task, which must not affect the entire array.
 *   `locate` ignores numbers, because every home has the same ones.
 * @param key the caller's, whose own job a number means if several have it
 */
export async function resolveJob(
  tables: Tables,
  word: string,
  isVisible: (id: JobId) => boolean,
  use: 'read' | 'change' | 'locate',
  key = '',
): Reply<Job | undefined> {
  const candidates = await (use === 'locate'
    ? jobsWithPrefix(tables, word)
    : jobsCalled(tables, word, (id) => isOwn(tables, id, key)))
  const [job, ...others] = candidates.filter(({ id }) => isVisible(id))
  if (job && others.length > 0) {
    const advice = job.id.startsWith(word)
      ? 'add more digits'
      : `specify ${job.id} for the job with this number, or add more digits for another`
    return refused(
      'ambiguous',
      `job id ${word} is ambiguous (${others.length + 1} matches); ${advice}`,
    )
  }
  if (job && use === 'change' && isTaskNumber(job, parseJobNumber(word) ?? 0)) {
    return refused('malformed', `${word} is a task of job ${job.number}; specify the job`)
  }
  return ok(job)
}

/** [ARCHIVE-4] Purged results must not look like a job that had none. */
export function checkNotPurged(job: Job): Outcome<never, ApiRefusal> | undefined {
  return (
    job.isPurged &&
    refused('not_found', `the results and output of job ${shownJob(job)} have been purged`)
  )
}

/** Validates a task number. Without one, returns the job's only task. */
export function selectTask(
  tables: Tables,
  job: Job,
  task: number | undefined,
): Outcome<number, ApiRefusal> {
  const { id, total } = job
  const ranges = get(tables, 'jobNotes', id)?.document.tasks ?? ''
  const tasks = parseRanges(ranges, { last: limits.taskNumberMax }) ?? []
  if (task === undefined) {
    return total === 1
      ? ok(tasks[0]?.[0] ?? 0)
      : refused(
          'malformed',
          `job ${shownJob(job)} is an array of ${total} tasks; select one with --task N`,
        )
  }
  return rangesHave(tasks, task)
    ? ok(task)
    : refused(
        'malformed',
        `job ${shownJob(job)} has no task ${task}; its tasks are ${ranges.slice(0, 80)}`,
      )
}

/** Finds the host of the task for a `peek` or `exec` request. */
export function runningTask(
  tables: Tables,
  job: Job,
  request: JobRequest,
  {
    peeked,
    isOperator = false,
  }: { readonly peeked?: number | undefined; readonly isOperator?: boolean } = {},
): Outcome<RunningTask, ApiRefusal | { readonly reason: 'not_running'; readonly detail: string }> {
  const readOnly = request.verb === 'exec' && checkMayWrite(tables, request.key)
  if (readOnly) return readOnly
  const selected = selectTask(tables, job, request.exec?.task ?? peeked)
  if (!selected.ok) return selected
  const task = selected.value
  const isAssignee = !isOperator && !isOwn(tables, job.id, request.key)
  const assigned = isAssignee
    ? entryAssignment(tables, request.key, { job: job.id, task })
    : ok(undefined)
  if (!assigned.ok) return assigned
  const assignment = assigned.value
  const row = get(tables, 'homeTasks', taskKey(job.id, task))
  const unreturned = row?.report?.unreturned
  const isFinished = row?.state === 'done' || row?.state === 'failed' || row?.state === 'cancelled'
  // [RUN-18]
  if (request.verb === 'peek' && !isAssignee && isFinished && unreturned?.overflow) {
    return (unreturned.kept_until_ms ?? 0) > clock.now()
      ? (checkNotPurged(job) ?? ok({ host: row.host, tranche: row.tranche, task, vouches: [] }))
      : refused(
          'conflict',
          `${row.host} no longer has the files of task ${task} of job ${shownJob(job)}`,
        )
  }
  if (row?.state !== 'running') {
    const detail = `task ${task} of job ${shownJob(job)} is not running (state: ${row?.state ?? 'waiting'})`
    return refuse({ reason: 'not_running', detail })
  }
  if (row.isNative) {
    const detail = `job ${job.native!.id} runs in the scheduler of its home; enter it with that scheduler's commands`
    return refused('conflict', detail)
  }
  const target = { job: job.id, isAtHome: row.host === request.home }
  const { key } = assignment ?? request
  const vouches = request.verb === 'exec' ? entryVouches(tables, key, target) : ok([])
  if (!vouches.ok) return vouches
  return ok({
    host: row.host,
    tranche: row.tranche,
    task,
    vouches: vouches.value,
    ...(assignment && { assignment }),
  })
}
