// `gridnode status JOB...`: shows the details of jobs.

import { existsSync } from 'node:fs'
import {
  changedFilesText,
  copyBackWarnings,
  nativeLines,
} from '../../../protocol/api/copy-back/copy-back-text.ts'
import {
  taskRowsMax,
  type AskedRow,
  type JobDetail,
  type TaskRow,
} from '../../../protocol/api/jobs.ts'
import {
  jobLabel,
  progressText,
  rerunText,
  returnText,
  shownState,
  stateText,
} from '../../../protocol/api/shown-state.ts'
import { namedLinesOf, receivedText } from '../../../protocol/api/text/received-text.ts'
import { recallText, schedulingFacts } from '../../../protocol/api/text/scheduling-text.ts'
import { queuedSiteTexts, startText } from '../../../protocol/api/text/start-text.ts'
import { unusableSiteTexts } from '../../../protocol/api/text/unusable-sites.ts'
import { amountText } from '../../../protocol/base/amount-text.ts'
import { shownId } from '../../../protocol/base/decimal-id.ts'
import { formatRanges, rangesOf, shortRanges, takeRanges } from '../../../protocol/base/ranges.ts'
import { formatBytes, formatDuration, plural } from '../../../protocol/base/units.ts'
import { atHomeTexts, checkText } from '../../../protocol/handling/handling-text.ts'
import { isScheduled, mayRunInPlace, type Handling } from '../../../protocol/handling/handling.ts'
import { ceilingsText } from '../../../protocol/rules/jobs/constraints.ts'
import { inputFacts } from '../../../protocol/rules/jobs/data/input-text.ts'
import { uploadedText } from '../../../protocol/rules/jobs/data/upload-text.ts'
import { outputsText } from '../../../protocol/rules/jobs/output-names.ts'
import { preemptionText } from '../../../protocol/rules/jobs/preemption-text.ts'
import { signalOf } from '../../../protocol/rules/jobs/task-reason.ts'
import { printResult, wrap, type Context } from '../../base/command.ts'
import { failure, usageFailure } from '../../base/failure.ts'
import {
  age,
  clockText,
  inLocalTime,
  itemTable,
  localInstant,
  paintState,
  printable,
  shortWords,
} from '../../base/output.ts'
import { provisionalDirectory } from '../../base/state-directory.ts'
import { agentLines, type WithAgent } from '../../jobs/agent-text.ts'
import { allowanceText } from '../../jobs/allowance-text.ts'
import { failingPlacesText, failuresText } from '../../jobs/failure-text.ts'
import type { JobHome } from '../../jobs/job-home.ts'
import { homeByIdOrName } from '../../jobs/job-lookup.ts'
import { adviceLines, returnedTasksText, shortageLines, tasksText } from '../../jobs/job-text.ts'
import { withTimeLeft } from '../../jobs/rental-text.ts'
import { silenceTexts } from '../../jobs/silence-text.ts'
import { taskRanges, taskRowsOf } from '../../jobs/task-rows.ts'
import { unreturnedText } from '../../jobs/unreturned-text.ts'
import { usageText, withLiveUsage } from '../../jobs/usage-text.ts'
import { judgeWithoutAgent, verdictsOf } from '../../results/check/fetched-verdicts.ts'
import { storedHandling } from '../../results/check/handlings.ts'

/** Maximum length of the task table, unless the user has selected tasks. */
const linesMax = 20

export async function showJobs(
  context: Context,
  withAgent: (jobs: readonly JobDetail[]) => Promise<readonly WithAgent<JobDetail>[]>,
): Promise<number> {
  const { args } = context
  if (args.words.length === 0) throw usageFailure('--received requires a job')
  const details: JobDetail[] = []
  const isSelection: boolean[] = []
  for (const jobArg of args.words) {
    const found = await homeByIdOrName(context, jobArg)
    const { name } = found
    const isJudged = await judgeWithoutAgent(context, found.job)
    const home = isJudged ? await homeByIdOrName(context, jobArg) : found
    const handling = storedHandling(context, home.job)
    isSelection.push(name.tasks !== undefined)
    const detail = await withLiveUsage(context, home)
    details.push({
      ...(name.tasks === undefined ? detail : await ofTasks({ ...home, detail }, name.tasks)),
      ...(await verdictsOf(context, home.job, name.tasks)),
      ...(handling && { handling }),
      ...(args.flag('received') && (await allReceived(context, home))),
    })
  }
  const jobs = await withAgent(details)
  return printResult(context, jobs.length === 1 ? jobs[0] : jobs, () =>
    jobs.map((detail, at) => detailText(context, detail, isSelection[at]!)).join('\n'),
  )
}

/** The list would not fit into a message between sites. */
async function allReceived(
  context: Context,
  { job, site, label }: JobHome,
): Promise<Pick<JobDetail, 'received'>> {
  if (site !== '')
    throw failure('conflict', `job ${label} was submitted at ${site}; use --received there`)
  const query = { received: 1 } as const
  const { received } = await context.client().call('GET /v1/jobs/:id', { id: job, query })
  return received ? { received } : {}
}

/** A path is not wrapped, so that it can be copied. */
function receivedLines(context: Context, detail: JobDetail): string[] {
  const command = context.suggest('status', '--received', jobLabel(detail))
  return (detail.received ?? [])
    .flatMap((row) => {
      const more = row.offered - row.offeredPaths.length
      const rest = context.args.flag('received') ? ', whose names are lost' : `: ${command}`
      const paths = [
        ...namedLinesOf(row),
        ...row.offeredPaths,
        ...(more > 0 ? [`${more} more${rest}`] : []),
      ]
      return [receivedText(row), ...paths.map((path) => `  ${path}`)]
    })
    .map((line, at) => {
      const name = context.style.dim((at === 0 ? 'received' : '').padEnd(10))
      return `  ${name} ${printable(line)}`
    })
}

/** The scheduler's lines have the reason for which a job in its queue stays. */
function handlingLines({
  handling,
  native,
}: JobDetail & { readonly handling?: Handling }): string[] {
  if (!handling) return []
  const [stay] = handling.stays
  const isCopied = !stay || !mayRunInPlace(handling)
  return [
    ...(isScheduled(handling) ? [] : [atHomeTexts[handling.atHome]]),
    ...(stay && !native && handling.atHome !== 'never'
      ? [`it stays here: ${printable(stay.text)}`]
      : []),
    ...(isCopied ? [checkText(handling)] : []),
  ]
}

/** Returns the job with the rows and failures of the given tasks only. */
async function ofTasks(home: JobHome, tasks: string): Promise<JobDetail> {
  const { failures: _, failuresOther: _other, failuresUnread: _unread, ...detail } = home.detail
  const taskRows = await taskRowsOf(home, home.detail, tasks)
  const { keptRuns, ...common } = detail
  if (!keptRuns && !taskRows.some(({ state }) => state === 'failed')) return { ...detail, taskRows }
  return { ...common, ...(await home.status(tasks)), script: detail.script, taskRows }
}

function tasksRanges(rows: readonly TaskRow[]): string {
  return formatRanges(rangesOf(rows.map(({ task }) => task)))
}

/**
 * Formats the deadline and start-by time. Unfinished jobs include the time left: `18:00, 3h20m
 * left`.
 */
function timesOf({ deadlineEpochMs, startByEpochMs, endedEpochMs }: JobDetail, now: number) {
  const shown = (epochMs: number): string => {
    const clock = clockText(epochMs, now)
    if (endedEpochMs !== undefined) return clock
    return epochMs > now
      ? `${clock}, ${age(now, epochMs)} left`
      : `${clock}, passed ${age(epochMs, now)} ago`
  }
  return [
    ...(deadlineEpochMs === undefined ? [] : [shown(deadlineEpochMs)]),
    ...(startByEpochMs === undefined ? [] : [`start by ${shown(startByEpochMs)}`]),
  ]
}

function detailText(context: Context, detail: WithAgent<JobDetail>, isSelection: boolean): string {
  const { style, terminal } = context
  const now = terminal.nowEpochMs()
  const width = Math.min(terminal.out.columns(), 100)
  const title = printable(`${detail.name}, user ${detail.user}:`)
  const state = shownState(detail)
  const label = jobLabel(detail)
  const related = (job: string, number?: number) => jobLabel({ job, number, home: detail.home })
  const lines = wrap(`job ${label} ${title}`, width - state.length - 1)
  lines[0] = lines[0]!.replace(label, style.bold(label))
  lines.push(`${lines.pop()} ${paintState(state, style)}`)
  // The note of a failed job repeats the counts and the first cause, and says why tasks were cancelled.
  const isRepeated = state === 'failed' && detail.failures?.length && detail.tasks.cancelled === 0
  const returned = returnText(detail)
  if (returned || (!detail.noteRepeatsCounts && !isRepeated)) {
    const rental = detail.endedEpochMs === undefined ? detail.rental : undefined
    const note = withTimeLeft(printable(inLocalTime(returned ?? detail.note, now)), rental, now)
    lines.push(...wrap(note, width - 2).map((line) => `  ${line}`))
  }
  lines.push(...adviceLines(context, detail, width), ...shortageLines(context, detail, width))
  const fact = (name: string, text: string): void => {
    const [first = '', ...more] = wrap(printable(text), width - 13)
    lines.push(`  ${style.dim(name.padEnd(10))} ${first}`)
    lines.push(...more.map((line) => `${' '.repeat(13)}${line}`))
  }
  if (detail.start)
    fact(
      'start',
      startText(detail.start, now, (at) => clockText(at, now)),
    )
  for (const [index, text] of queuedSiteTexts(detail, now, (at) => clockText(at, now)).entries())
    fact(index === 0 ? 'queued at' : '', text)
  for (const [at, text] of unusableSiteTexts(detail).entries())
    fact(at === 0 ? 'excluded' : '', text)
  if (state === 'held' && !detail.isOthers)
    fact('start', `after '${context.suggest('release', label)}'`)
  for (const row of detail.progress ?? []) fact('transfer', progressText(row))
  for (const [at, text] of nativeLines(detail).entries()) fact(at === 0 ? 'scheduler' : '', text)
  fact('tasks', tasksText(detail.tasks))
  if (detail.tasks.total > linesMax && detail.sites.length > 0)
    fact('hosts', detail.sites.join(', '))
  if (detail.rental?.assignments) {
    fact(
      'assigned',
      detail.rental.assignments.map(({ task, user }) => `${task}=${user}`).join(', '),
    )
  }
  if (detail.rerunOf !== undefined)
    fact(
      'rerun of',
      `job ${related(detail.rerunOf, detail.rerunOfNumber)}, which keeps its own results`,
    )
  for (const rerun of detail.reruns ?? [])
    fact('rerun as', `job ${related(rerun.job, rerun.number)}: ${rerunText(rerun)}`)
  lines.push(
    ...agentLines(detail.agent).map((line) => `  ${style.dim('agent'.padEnd(10))} ${line}`),
  )
  if (detail.isPurged) fact('results', 'purged')
  for (const text of copyBackWarnings(detail, context.suggest, localInstant))
    fact('copy-back', text)
  for (const [at, text] of handlingLines(detail).entries()) fact(at === 0 ? 'handling' : '', text)
  // A path is not wrapped, so that it can be copied.
  const provisional = provisionalDirectory(terminal, detail.job)
  if (existsSync(provisional))
    lines.push(`  ${style.dim('files now'.padEnd(10))} ${printable(provisional)}`)
  const changedFiles = changedFilesText(detail, context.suggest)
  if (changedFiles !== '') fact('changes', changedFiles)
  for (const row of schedulingFacts(detail.scheduling, (at) => clockText(at, now))) fact(...row)
  if (!detail.usage)
    fact(
      'per task',
      `${plural(detail.cores, 'core')}, ${formatBytes(detail.memoryMib * 2 ** 20)}, ` +
        `at most ${formatDuration(detail.walltimeSeconds)}`,
    )
  const ended =
    detail.endedEpochMs === undefined
      ? `, ${age(detail.submittedEpochMs, now)} ago`
      : `, finished after ${age(detail.submittedEpochMs, detail.endedEpochMs)}`
  fact('submitted', `${localInstant(detail.submittedEpochMs)}${ended}`)
  if (detail.endsAboutEpochMs !== undefined) {
    fact('done', `at about ${clockText(detail.endsAboutEpochMs, now)}, at the current rate`)
  }
  timesOf(detail, now).forEach((text) => fact('deadline', text))
  if (detail.sitesMax) fact('sites', `at most ${detail.sitesMax} concurrently`)
  if (detail.interruptible) {
    const history = detail.preempted ? `; ${preemptionText(detail.preempted)}` : ''
    fact('capacity', `interruptible${history}`)
  }
  for (const text of silenceTexts(detail, now)) fact('outage', text)
  if (detail.token !== undefined) fact('token', detail.token)
  if (detail.parent !== undefined) fact('parent', related(detail.parent, detail.parentNumber))
  if (detail.children) {
    const { jobs, unfinished, spent, budget } = detail.children
    const counts = `${plural(jobs, 'job')} submitted, ${unfinished} unfinished`
    fact('children', `${counts}; ${amountText(spent)} spent, budget ${amountText(budget)}`)
  }
  if (detail.atMost) fact('max price', ceilingsText(detail.atMost))
  if (detail.refunded !== undefined) fact('refund', `${amountText(detail.refunded)}`)
  fact(
    'cost',
    `${amountText(detail.spent)} spent, ${amountText(detail.held)} reserved, budget ` +
      `${amountText(detail.budget)}`,
  )
  fact('policy', detail.policy)
  if (detail.allowance) fact('allocation', allowanceText(detail.allowance, detail.user))
  if (detail.heldTasks !== undefined) fact('held', `tasks ${detail.heldTasks}`)
  if (detail.queue !== undefined) fact('queue', detail.queue)
  if (detail.requirements !== '') fact('requires', detail.requirements)
  for (const [label, text] of inputFacts(detail)) fact(label, text)
  // The list may be longer than a call has arguments.
  for (const line of receivedLines(context, detail)) lines.push(line)
  if (detail.outputs.length > 0 && detail.native?.away !== '')
    fact('outputs', outputsText(detail.outputs))
  if (detail.number !== undefined) fact('id', detail.job)
  else if (detail.streams)
    fact('number', `${shownId(detail)}, the job's ID in the names of log files`)
  if (detail.checkpoint) fact('saves', detail.checkpoint.join(' '))
  if (detail.uploads) fact('uploads', uploadedText(detail.uploads))
  const restarts = Math.max(0, ...detail.taskRows.map((row) => row.restarts ?? 0))
  if (restarts > 0)
    fact(
      detail.checkpoint ? 'resumed' : 'requeued',
      `${plural(restarts, 'time')}, with the files of the previous run`,
    )
  let text = `${lines.join('\n')}\n${returnedTasksText(context, detail.givenBack)}`
  text += failingPlacesText(detail, width)
  text += unreturnedText(context, detail)
  const failures = failuresText(context, detail, width)
  if (failures !== '') text += `\n${failures}`
  text += usageText(context, detail, width)
  if (detail.asked !== undefined) text += `\n${requestsText(context, detail.asked)}`
  if (detail.taskRows.length > 0) text += `\n${taskRowsText(context, detail, isSelection)}`
  return text
}

const requestsShown = 5

/** Formats the most recent control requests for the job, with the responses of the sites. */
function requestsText(context: Context, requests: readonly AskedRow[]): string {
  const width = Math.min(context.terminal.out.columns(), 100)
  const now = context.terminal.nowEpochMs()
  const lines: string[] = []
  for (const { verb, tasks, epochMs, detail, operator, sites } of requests.slice(-requestsShown)) {
    const by = operator === undefined ? '' : ` by operator ${operator}`
    const which = `${tasks === '' ? '' : ` [${tasks}]`}${by}`
    const [first = '', ...more] = wrap(
      printable(`${verb}${which}, ${age(epochMs, now)} ago: ${detail}`),
      width - 2,
    )
    lines.push(`  ${first}`, ...more.map((line) => `    ${line}`))
    for (const site of sites) {
      if (site.state === 'done') continue
      const text = site.state === 'sent' ? 'no response yet' : site.words
      const message = printable(`${site.site}, tasks ${site.tasks}: ${text}`)
      lines.push(...wrap(message, width - 4).map((line) => `    ${line}`))
    }
  }
  return `${lines.join('\n')}\n`
}

interface TaskGroup {
  readonly tasks: TaskRow[]
  readonly row: TaskRow
  readonly ran: string
}

/** Groups tasks with the same outcome and run time on one line. */
function taskRowsText(context: Context, detail: JobDetail, isSelection: boolean): string {
  const now = context.terminal.nowEpochMs()
  const groups = new Map<string, TaskGroup>()
  for (const { message, ...rest } of detail.taskRows.toSorted((a, b) => a.task - b.task)) {
    // The causes below already quote the messages.
    const row: TaskRow = { ...rest, ...(isSelection && message && { message }) }
    const ran =
      row.startedEpochMs === undefined ? '' : age(row.startedEpochMs, row.endedEpochMs ?? now)
    const key = JSON.stringify([row.state, row.site, row.exitCode, detailOf(row), ran])
    const group = groups.get(key)
    if (group) group.tasks.push(row)
    else groups.set(key, { tasks: [row], row, ran })
  }
  const all = [...groups.values()]
  const isComplete = isSelection || (all.length <= linesMax && detail.taskRows.length < taskRowsMax)
  if (isComplete) return taskTable(context, detail, all)
  // The counts and the causes of failures summarize the finished tasks of a large array.
  const active = all.filter(({ row }) => !['done', 'failed', 'cancelled'].includes(row.state))
  const some = formatRanges(takeRanges(taskRanges(detail.taskNumbers), 5).taken)
  const command = context.suggest('status', `'${jobLabel(detail)}[${some}]'`)
  const shown = active.length > 0 ? taskTable(context, detail, active.slice(0, linesMax)) : ''
  return `${shown}  list ${shown ? 'other ' : ''}tasks: ${command}\n`
}

function taskTable(context: Context, detail: JobDetail, rows: readonly TaskGroup[]): string {
  const { style, terminal } = context
  const now = terminal.nowEpochMs()
  return itemTable(context, rows, [
    detail.taskNumbers !== '0' && {
      title: 'TASKS',
      cell: ({ tasks }) => shortRanges(tasksRanges(tasks), 18),
    },
    {
      title: 'STATE',
      paint: (text) => paintState(text, style),
      cell: ({ row }) => stateText(row.state),
    },
    { title: 'SITE', shrinkTo: 16, cell: ({ row }) => row.site },
    {
      title: 'EXIT',
      align: 'right',
      cell: ({ row }) => (row.exitCode === undefined ? '' : String(row.exitCode)),
    },
    { title: 'RAN', align: 'right', cell: ({ ran }) => (ran === '0s' ? '<1s' : ran) },
    {
      title: 'DETAIL',
      cell: ({ row }) => shortWords(inLocalTime(detailOf(row), now), terminal.out.columns() * 0.4),
    },
  ])
}

function detailOf(row: TaskRow): string {
  const { detail, message, reason, exitCode, preempted, recalled, inPlace } = row
  const signal = reason === 'exit_code' ? signalOf(exitCode) : undefined
  const text = signal ?? message ?? detail ?? (preempted && preemptionText(preempted))
  return [text, recalled && recallText(recalled), inPlace && 'in place'].filter(Boolean).join('; ')
}
