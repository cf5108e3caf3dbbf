// [MISS-8] Judges the finished tasks of a job of `gridnode submit`, for the commands that show it, wait
// for it or fetch it. A verdict changes no exit code.
//
// Invariant: a task's first verdict is stored, so later changes to the files do not alter it.

import { dirname, resolve } from 'node:path'
import type { TaskRow } from '../../../protocol/api/jobs.ts'
import { formatRanges, rangesOf, shortRanges } from '../../../protocol/base/ranges.ts'
import { fileUsesOf } from '../../../protocol/rules/jobs/data/file-uses.ts'
import { isComplete, type Lookup } from '../../../protocol/rules/jobs/data/lookups.ts'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import type { Context } from '../../base/command.ts'
import { hasCode, messageOf } from '../../base/failure.ts'
import { printable } from '../../base/output.ts'
import { openTable } from '../../base/state-table.ts'
import { localJob } from '../../jobs/job-home.ts'
import { taskRowsOf } from '../../jobs/task-rows.ts'
import { findMisses, missText, type SentJob } from '../../results/misses/find-misses.ts'
import { verdictOf, type Verdict } from '../../results/validation/verdict.ts'
import { openPathRules } from '../../submit/share/path-rules.ts'
import { jobsMax, storedJob, type Stored } from './fetched-jobs.ts'

interface Finding {
  /** `unchecked`: this command could not judge the task. */
  readonly reason: Verdict['code'] | 'unchecked'
  readonly detail: string
}

export interface Judged {
  /** Empty if all finished runs are valid. Absent if the job cannot be judged here. */
  readonly verdicts?: readonly (Finding & { readonly tasks?: string })[]
}

/** By task and end time. */
type Findings = Map<string, Finding | undefined>

const tasksMax = 2_000
const linesMax = 5
const levelsMax = 3

/** Its failure does not fail the command. */
export async function judgeJob(context: Context, job: string, tasks?: string): Promise<Judged> {
  try {
    const stored = storedJob(context, job)
    return stored ? await judgeTasks(context, { ...stored, job }, tasks) : {}
  } catch (error) {
    return { verdicts: [unchecked(messageOf(error))] }
  }
}

export function verdictLines({ verdicts = [] }: Judged): string[] {
  const lines = verdicts.slice(0, linesMax).map(({ tasks, detail }) => {
    const which = tasks && `${/^\d+$/.test(tasks) ? 'task' : 'tasks'} ${shortRanges(tasks, 40)}: `
    return `${which ?? ''}its results may be wrong: ${printable(detail)}`
  })
  return verdicts.length > linesMax ? [...lines, '--json has the verdicts of further tasks'] : lines
}

export function verdictWarnings(label: string, judged: Judged): string {
  return verdictLines(judged)
    .map((line) => `warning: job ${label}: ${line}\n`)
    .join('')
}

async function judgeTasks(
  context: Context,
  stored: Stored & { readonly job: string },
  tasks: string | undefined,
): Promise<Judged> {
  const reader = localJob(context.client(), stored.job)
  const detail = await reader.status()
  const rows = (await taskRowsOf(reader, detail, tasks)).filter(
    ({ state, inPlace, startedEpochMs }) =>
      (state === 'done' || state === 'failed') && !inPlace && startedEpochMs !== undefined,
  )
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
  const found = rows.flatMap((row) => {
    const finding = known.has(keyOf(row)) ? known.get(keyOf(row)) : skipped
    return finding ? { finding, task: row.task } : []
  })
  const groups = Map.groupBy(found, ({ finding }) => finding.detail).values()
  return {
    verdicts: Array.from(groups, (group) => ({
      ...(detail.tasks.total > 1 && {
        tasks: formatRanges(rangesOf(group.map(({ task }) => task))),
      }),
      ...group[0]!.finding,
    })),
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
  const entries = atOwnPaths(lookups.entries, job.record.root).filter(
    ({ kind, path }) => kind !== 'missing' || !job.written.includes(resolve(path)),
  )
  const misses = findMisses({ ...lookups, entries }, job)
  const lacking = entries.length > 0 ? 'incomplete' : 'absent'
  // The results go to a directory of their own, so they can lose no update.
  const verdict = verdictOf({
    record: isComplete(entries) ? 'complete' : state === 'done' ? lacking : 'waived',
    uses: { ...fileUsesOf(entries), lists: () => 'no' },
    hasHome: false,
    miss: misses.length > 0 ? missText(misses, job) : undefined,
    written: [],
    deleted: [],
    divergences: [],
    unlisted: [],
    contended: [],
  })
  return verdict && { reason: verdict.code, detail: `it ${verdict.text}` }
}

function unchecked(why: string): Finding {
  return { reason: 'unchecked', detail: `it was not checked for missed files: ${why}` }
}

/**
 * Restates the lookups of a task that ran in a directory of its host as those of a run in `root`.
 * A path above that directory may have been relative or absolute, so it counts as both.
 */
function atOwnPaths(entries: readonly Lookup[], root: string): readonly Lookup[] {
  const directory = entries.find(({ kind }) => kind === 'directory')?.path
  if (directory === undefined) return entries
  return entries.flatMap((entry) => {
    const { kind, path } = entry
    let [from, to] = [directory, root]
    for (let level = 0; level <= levelsMax && kind !== 'home'; level++) {
      if (isInside(path, from)) {
        const rest = from === '/' ? path : path.slice(from.length)
        const own = { kind, path: to === '/' ? rest || to : to + rest }
        // The directory may also be the task's HOME.
        return level > 0 || kind === 'missing' ? [own, entry] : [own]
      }
      ;[from, to] = [dirname(from), dirname(to)]
    }
    return [entry]
  })
}
