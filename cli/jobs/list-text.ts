// Formats the job list of `gridnode status`.

import type { JobSummary } from '../../protocol/api/jobs.ts'
import {
  briefCopyBack,
  jobLabel,
  printedId,
  returnText,
  shownReason,
  shownState,
} from '../../protocol/api/shown-state.ts'
import { roundedCredits } from '../../protocol/base/amount-text.ts'
import { plural } from '../../protocol/base/units.ts'
import { wrap, type Context } from '../base/command.ts'
import {
  age,
  clockText,
  cut,
  inLocalTime,
  itemTable,
  paintState,
  shortWords,
} from '../base/output.ts'

/** A narrower terminal has one column for the sites and the reason, like squeue. */
const wideColumns = 120
const reasonLengthMax = 48
const wordMax = 20

export function listText(context: Context, jobs: readonly JobSummary[]): string {
  const { style, terminal } = context
  const now = terminal.nowEpochMs()
  const isWide = terminal.out.columns() >= wideColumns
  const withColumns = (optional: readonly string[]): string =>
    itemTable(context, jobs, [
      { title: 'JOB', cell: (job) => printedId(job, terminal.out) },
      context.args.flag('all-users') && { title: 'USER', shrinkTo: 8, cell: (job) => job.user },
      { title: 'NAME', shrinkTo: 10, cell: (job) => job.name },
      { title: 'STATE', paint: (text) => paintState(text, style), cell: shownState },
      { title: 'DONE', align: 'right', cell: ({ tasks }) => `${tasks.done}/${tasks.total}` },
      isWide && { title: 'RUN', align: 'right', cell: ({ tasks }) => String(tasks.running) },
      optional.includes('cost') && {
        title: 'COST (cr)',
        align: 'right',
        cell: (job) => roundedCredits(job.spent),
      },
      optional.includes('time') && {
        title: 'TIME',
        align: 'right',
        cell: (job) => age(job.submittedEpochMs, job.endedEpochMs ?? now),
      },
      isWide && { title: 'SITES', shrinkTo: 16, cell: (job) => job.sites.join(',') },
      isWide
        ? { title: 'REASON', cell: (job) => briefReason(job, now) }
        : {
            title: 'REASON OR SITE',
            cell: (job) =>
              shortWords(briefReason(job, now), wordMax) || cut(sitesText(job), wordMax),
          },
      !terminal.out.tty && { title: 'NUMBER', cell: jobLabel },
      jobs.some(({ proxy }) => proxy?.arrayTask) && {
        title: 'TASK',
        cell: ({ proxy }) => proxy?.arrayTask ?? '',
      },
    ])
  // A blank line means that the table continues in a second block.
  for (const optional of [['cost', 'time'], ['cost']]) {
    const text = withColumns(optional)
    if (!text.includes('\n\n')) return text
  }
  return withColumns([])
}

/** Points a user at a terminal to the details, if a job waits or has failed tasks. */
export function detailsHint(context: Context, jobs: readonly JobSummary[]): string {
  const isUseful = jobs.some(({ tasks }) => tasks.waiting + tasks.queued + tasks.failed > 0)
  if (!isUseful || !context.terminal.out.tty) return ''
  return `${context.style.dim("'gridnode status JOB' shows when a job will start or why it failed")}\n`
}

function sitesText({ sites }: JobSummary): string {
  return sites.length > 1 ? plural(sites.length, 'site') : (sites[0] ?? '')
}

function briefReason(job: JobSummary, now: number): string {
  const { tasks, wait, rental } = job
  const state = shownState(job)
  const copyBack = briefCopyBack(job)
  if (copyBack !== '') return copyBack
  if (tasks.failed > 0 && tasks.total > 1 && (state === 'failed' || state === 'running')) {
    return `${plural(tasks.failed, 'task')} failed`
  }
  if ((state === 'running' || state === 'done') && !returnText(job)) return ''
  const from = state === 'booked' ? rental?.startEpochMs : wait?.untilEpochMs
  if (from !== undefined && state !== 'held') return `from ${clockText(from, now)}`
  if (state === 'pending' && wait?.reason === 'resources') return 'sites are busy'
  if (state === 'pending' && wait?.reason === 'priority') return 'jobs are ahead'
  const [first = '', more] = wrap(inLocalTime(shownReason(job), now), reasonLengthMax)
  return cut(more === undefined ? first : `${first}…`, reasonLengthMax + 1)
}
