// [MISS-8] Judges the finished tasks of a job of `gridnode submit`, for the commands that show it, wait
// for it or fetch it. A task fails if it tried to read a file that gridnode should have sent.
//
// Invariant: a task's first verdict is stored, so later changes to the files do not alter it.

import { resolve } from 'node:path'
import type { TaskLookups } from '../../../protocol/api/batch.ts'
import type { JobDetail, TaskRow } from '../../../protocol/api/jobs.ts'
import { jobLabel } from '../../../protocol/api/shown-state.ts'
import { formatRanges, rangesOf, shortRanges } from '../../../protocol/base/ranges.ts'
import { fileUsesOf } from '../../../protocol/rules/jobs/data/file-uses.ts'
import { isComplete, type Lookup } from '../../../protocol/rules/jobs/data/lookups.ts'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import type { Context } from '../../base/command.ts'
import { hasCode, messageOf } from '../../base/failure.ts'
import { printable } from '../../base/output.ts'
import { openTable } from '../../base/state-table.ts'
import { localJob } from '../../jobs/job-home.ts'
import { asDetail, updateNative } from '../../jobs/native/owner-scheduler.ts'
import { taskRowsOf } from '../../jobs/task-rows.ts'
import { openPathRules } from '../../submit/share/path-rules.ts'
import { protectionOf } from '../../submit/share/share.ts'
import { jobsMax, storedJob, storedParents, type Parents, type Stored } from './fetched-jobs.ts'
import { atOwnPaths } from './fetched-paths.ts'
import { eventKinds, findMisses, missText, type SentJob } from './misses/find-misses.ts'
import { isHarmless } from './misses/harmless-paths.ts'
import { viewOf } from './misses/task-view.ts'
import { verdictOf, type Verdict } from './validation/verdict.ts'

interface Finding {
  /** `unchecked`: this command could not judge the task. */
  readonly reason: Verdict['code'] | 'unchecked' | 'unreturned' | 'stale'
  readonly detail: string
  /** The task's results are wrong. Otherwise they only may be. */
  readonly fails?: true
}

interface TaskFinding {
  readonly task: number
  readonly finding: Finding
}

export interface Judged {
  /** Empty if all finished runs are valid. Absent if the job cannot be judged here. */
  readonly verdicts?: readonly (Finding & { readonly tasks?: string })[]
}

/** By task and end time. */
type Findings = Map<string, Finding | undefined>

const tasksMax = 2_000
const linesMax = 5
/** Bounds the requests of one command for a long chain. */
const ancestorsMax = 256

/**
 * Its failure does not fail the command.
 *
 * @returns `isInvalid` if a task fails for its verdict, which is then reported to the job's home
 */
export async function judgeJob(
  context: Context,
  job: string,
  tasks?: string,
): Promise<{ readonly judged: Judged; readonly isInvalid: boolean }> {
  const judging: Judging = { context, jobs: new Map(), errors: [] }
  const found = await findingsOf(judging, job, tasks)
  const { findings = [], isArray = false } = found ?? {}
  const groups = Map.groupBy(findings, ({ finding }) => finding.detail).values()
  const verdicts = Array.from(groups, (group) => ({
    ...(isArray && { tasks: formatRanges(rangesOf(group.map(({ task }) => task))) }),
    ...group[0]!.finding,
  })).concat(judging.errors.slice(0, 1))
  return {
    judged: found || verdicts.length > 0 ? { verdicts } : {},
    isInvalid: findings.some(({ finding }) => finding.fails),
  }
}

export function verdictLines({ verdicts = [] }: Judged): string[] {
  const lines = verdicts.slice(0, linesMax).map(({ tasks, detail, fails }) => {
    const which = tasks && `${/^\d+$/.test(tasks) ? 'task' : 'tasks'} ${shortRanges(tasks, 40)}: `
    return `${which ?? ''}its results ${fails ? 'are invalid' : 'may be wrong'}: ${printable(detail)}`
  })
  return verdicts.length > linesMax ? [...lines, '--json has the verdicts of further tasks'] : lines
}

export function verdictWarnings(label: string, judged: Judged): string {
  return verdictLines(judged)
    .map((line) => `warning: job ${label}: ${line}\n`)
    .join('')
}

interface Judging {
  readonly context: Context
  /** Jobs can have an ancestor in common. */
  readonly jobs: Map<string, JobFindings | undefined>
  readonly errors: Finding[]
}

interface JobFindings {
  readonly findings: readonly TaskFinding[]
  readonly isArray: boolean
  readonly label: string
}

/** Returns undefined if this account has no record of the job, or if an error has occurred. */
async function findingsOf(
  judging: Judging,
  job: string,
  tasks?: string,
): Promise<JobFindings | undefined> {
  const { context, jobs, errors } = judging
  if (jobs.has(job) || jobs.size >= ancestorsMax) return jobs.get(job)
  jobs.set(job, undefined)
  try {
    const stored = storedJob(context, job)
    const parents = storedParents(context, job)
    if (!stored && !parents) return undefined
    const reader = localJob(context.client(), job)
    const detail = await reader.status()
    const rows = (await taskRowsOf(reader, detail, tasks)).filter(hasRunInCopy)
    const own = stored ? await ownFindings(context, { ...stored, job }, { detail, rows }) : []
    const inherited =
      parents && rows.length > 0 ? await inheritedFindings(judging, parents, rows) : []
    const findings = [...own, ...inherited]
    jobs.set(job, { findings, isArray: detail.tasks.total > 1, label: jobLabel(detail) })
    await reportFailures(context, job, { findings, rows })
  } catch (error) {
    // A parent may have expired.
    if (jobs.keys().next().value === job || !hasCode(error, 'not_found'))
      errors.push(unchecked(messageOf(error)))
  }
  return jobs.get(job)
}

function hasRunInCopy({ state, inPlace, startedEpochMs }: TaskRow): boolean {
  return (state === 'done' || state === 'failed') && !inPlace && startedEpochMs !== undefined
}

async function ownFindings(
  context: Context,
  stored: Stored & { readonly job: string },
  { detail, rows }: { readonly detail: JobDetail; readonly rows: readonly TaskRow[] },
): Promise<TaskFinding[]> {
  const table = openTable<Findings>(context, 'fetched-verdicts', jobsMax)
  const known: Findings = table.get(stored.job) ?? new Map()
  const keyOf = ({ task, endedEpochMs }: TaskRow): string => `${task} ${endedEpochMs}`
  const due = rows.filter((row) => !known.has(keyOf(row))).slice(0, detail.isPurged ? 0 : tasksMax)
  const { isUnrecorded } = detail
  const job = {
    ...stored,
    isUnrecorded,
    rules: openPathRules(stored.record.root, context.terminal),
  }
  for (const row of due) known.set(keyOf(row), await judgeTask(context, job, row))
  if (due.length > 0) table.put(stored.job, known)
  const skipped = unchecked(
    detail.isPurged ? 'the job was purged' : `each command checks ${tasksMax} further tasks`,
  )
  return rows.flatMap((row) => {
    const finding = known.has(keyOf(row)) ? known.get(keyOf(row)) : skipped
    return finding ? { finding, task: row.task } : []
  })
}

/** A task fails with a parent only if it would not have started after that parent's failure. */
async function inheritedFindings(
  judging: Judging,
  { after, isAny }: Parents,
  rows: readonly TaskRow[],
): Promise<TaskFinding[]> {
  const inherited = new Map<number, Finding>()
  /** By task, the dependencies that no longer hold. */
  const broken = new Map<number, number>()
  for (const { kind, job } of after) {
    if (kind === 'after' || kind === 'singleton') continue
    const { findings = [], label } = (await findingsOf(judging, job)) ?? {}
    // The findings that fail come last, so they replace the others.
    const sorted = findings.toSorted(
      (a, b) => Number(!!a.finding.fails) - Number(!!b.finding.fails),
    )
    const byTask = new Map(sorted.map(({ task, finding }) => [task, finding]))
    for (const { task } of rows) {
      const found = kind === 'aftercorr' ? byTask.get(task) : sorted.at(-1)?.finding
      if (!found || inherited.get(task)?.fails) continue
      if (found.fails && (kind === 'afterok' || kind === 'aftercorr'))
        broken.set(task, (broken.get(task) ?? 0) + 1)
      const fails = (broken.get(task) ?? 0) >= (isAny ? after.length : 1)
      const detail = `it depends on job ${label}, ${found.detail.replace(/^it (depends on job \S+, which )?/, 'which ')}`
      inherited.set(task, { reason: found.reason, detail, ...(fails && { fails }) })
    }
  }
  return Array.from(inherited, ([task, finding]) => ({ task, finding }))
}

/** [COMMIT-4] */
async function reportFailures(
  context: Context,
  job: string,
  { findings, rows }: { findings: readonly TaskFinding[]; rows: readonly TaskRow[] },
): Promise<void> {
  const done = new Set(rows.flatMap(({ task, state }) => (state === 'done' ? task : [])))
  for (const { task, finding } of findings) {
    if (!finding.fails || !done.delete(task)) continue
    const detail = asDetail(finding.detail.replace(/^it /, ''))
    await updateNative(context, job, {
      checked: { task, fails: { reason: 'invalid_run', detail } },
    })
  }
}

async function judgeTask(
  { client }: Context,
  job: Stored & SentJob & { readonly job: string; readonly isUnrecorded: true | undefined },
  { task, state }: TaskRow,
): Promise<Finding | undefined> {
  const lookups = await client()
    .call('GET /v1/jobs/:id/lookups', { id: job.job, query: { task } })
    .catch((error: unknown) => {
      if (!hasCode(error, 'not_found')) throw error
      return { entries: [], exitCode: 0 }
    })
  if (job.isUnrecorded && lookups.entries.length === 0)
    return unchecked('it ran without the recorder, which had obstructed an earlier run')
  const recorded = atOwnPaths(lookups.entries, job)
  const needed = new Set(recorded.flatMap(({ kind, path }) => (kind === 'needed' ? path : [])))
  const isTestOfOutput = ({ kind, path }: Lookup): boolean =>
    (kind === 'missing' || kind === 'claimed') &&
    !needed.has(path) &&
    job.written.includes(resolve(path))
  const entries = recorded.filter((one) => !isTestOfOutput(one))
  const misses = findMisses({ ...lookups, entries }, job)
  const lacking = entries.length > 0 ? 'incomplete' : 'absent'
  // The results go to a directory of their own, so they can lose no update.
  const verdict = verdictOf({
    record: isComplete(entries) ? 'complete' : state === 'done' ? lacking : 'waived',
    uses: { ...fileUsesOf(entries), listedAt: () => -1 },
    firstWriteAt: 0,
    eligibleEpochMs: 0,
    startedEpochMs: undefined,
    miss: misses.length > 0 ? missText(misses, job) : undefined,
    written: [],
    deleted: [],
    divergences: [],
    contended: [],
  })
  if (!verdict) return unreturnedWrite({ ...lookups, entries }, job) ?? staleOutput(entries, job)
  const [first] = misses
  const isWrong = misses.some(({ kind }) => eventKinds.includes(kind)) || first?.isNeeded
  const fails = job.failsOnMiss && state === 'done' && isWrong
  return { reason: verdict.code, detail: `it ${verdict.text}`, ...(fails && { fails }) }
}

/** The file was sent in case the task continues from it, and so returns even if the task has not run. */
function staleOutput(
  entries: readonly Lookup[],
  { earlierOutputs = [] }: Stored,
): Finding | undefined {
  const changes = ['written', 'appended', 'deleted']
  const changed = new Set(entries.flatMap(({ kind, path }) => (changes.includes(kind) ? path : [])))
  const stale = isComplete(entries) && earlierOutputs.find((path) => !changed.has(path))
  return stale
    ? { reason: 'stale', detail: `it did not write ${stale}, so that result is the earlier file` }
    : undefined
}

/** A program may compute the path of a result outside the directories that return. */
function unreturnedWrite(lookups: TaskLookups, job: SentJob): Finding | undefined {
  const { record, rules } = job
  const view = viewOf(lookups, job)
  const isResult = (path: string): boolean =>
    isInside(path, rules.home) &&
    !isInside(path, record.root) &&
    !path.includes('/.', rules.home.length) &&
    !isHarmless(path, rules.home) &&
    !view.pathsOf('deleted').has(path)
  const lost = [...view.pathsOf('written'), ...view.pathsOf('appended')].find(
    (path) => isResult(path) && protectionOf(record, rules, path) === 'outside',
  )
  if (lost === undefined) return undefined
  const advice = "write it to the job's directory, or add its directory with --share"
  return { reason: 'unreturned', detail: `it wrote ${lost}, which does not return; ${advice}` }
}

function unchecked(why: string): Finding {
  return { reason: 'unchecked', detail: `it was not checked for missed files: ${why}` }
}
