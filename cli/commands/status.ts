// `gridnode status`: lists jobs, or shows one in full.

import { formatBytes, formatDuration } from '../../protocol/base/units.ts'
import { isPattern, likeName } from '../../protocol/base/name-pattern.ts'
import { ceilingsText } from '../../protocol/rules/jobs/wishes.ts'
import { formatRanges, rangesOf } from '../../protocol/base/ranges.ts'
import type {
  AskedRow, ContractRow, JobDetail, JobSummary, TaskRow, UsedRow,
} from '../../node/http/api/jobs.ts'
import { taskRowsMax } from '../../node/http/api/jobs.ts'
import { numberOption } from '../console/arguments.ts'
import type { Query } from '../console/client.ts'
import { outputsText } from '../../protocol/rules/jobs/output-names.ts'
import { unreturnedText } from '../jobs/unreturned-text.ts'
import type { Command, Context } from '../console/command.ts'
import { wrap } from '../console/command.ts'
import { exitCodes, usageFailure } from '../console/failure.ts'
import { allowanceText } from '../jobs/allowance-text.ts'
import { failuresText } from '../jobs/failure-text.ts'
import { passes, stateAsked } from '../jobs/job-filter.ts'
import type { JobHome } from '../jobs/job-home.ts'
import { adviceLines, givenBackText, paintState, tasksText } from '../jobs/job-text.ts'
import {
  age, clockText, credits, cut, inLocalTime, instant, jsonText, plural, printable,
  table,
} from '../console/output.ts'
import { warnOfQuarantine } from '../console/quarantine.ts'
import { taskRowsOf } from '../jobs/task-rows.ts'

export const status: Command = {
  usage: ['[options]', 'JOB...'],
  about:
    'Without JOB: the jobs that have not ended and those that ended lately, newest first. With ' +
      'JOB (an id, or the first 4 or more digits of one): everything about it; with tasks as in ' +
      '3f2a[3-5] those alone; with a site as in 3f2a@b.example the job of that home. Processor ' +
      'time and memory are shown as far as the sites have measured them; brief tasks end before ' +
      'anybody has looked at their memory. Failed tasks are grouped by the last line of their ' +
      'standard error, and the end of that log is shown.',
  options: {
    all: { kind: 'flag', short: 'a', help: 'all jobs the node remembers: 30 days after their end' },
    open: { kind: 'flag', help: 'only jobs that have not ended' },
    ended: { kind: 'flag', help: 'only jobs that have ended' },
    user: { kind: 'value', short: 'u', value: 'NAME', help: 'only jobs of this user' },
    name: { kind: 'value', value: 'NAME', help: 'only jobs of this name, or like it with * and ?' },
    state: { kind: 'value', value: 'STATE', help: 'only jobs in this state: held, active, ...' },
    site: { kind: 'value', value: 'SITE', help: 'only jobs with tasks at this site' },
    queue: { kind: 'value', short: 'q', value: 'NAME', help: 'only jobs of this queue' },
    project: { kind: 'value', value: 'NAME', help: 'only jobs of this project' },
    home: { kind: 'value', value: 'SITE', help: 'your jobs whose home is another site' },
    limit: { kind: 'value', short: 'n', value: 'N', help: 'at most N jobs (default 20)' },
  },
  examples: [
    ['gridnode status', 'what is going on'],
    ['gridnode status 3f2a', 'one job: its tasks, contracts and money'],
    ["gridnode status --json | jq -r '.[] | .job'", 'ids for a script'],
  ],
  run: runStatus,
}

/** The most jobs in one answer of this node, and of another site. */
const jobsHereMax = 1_000
const jobsThereMax = 200

async function runStatus(context: Context): Promise<number> {
  const { args, terminal, json } = context
  if (args.words.length > 0) {
    const details: JobDetail[] = []
    // Loaded only here: its packages for signatures are not needed for the list.
    const { homeOf } = await import('../jobs/job-home.ts')
    for (const word of args.words) {
      const home = await homeOf(context, word)
      const { detail, name } = home
      details.push(name.tasks === undefined ? detail : await ofTasks(home, name.tasks))
    }
    if (json) await terminal.out.write(jsonText(details.length === 1 ? details[0] : details))
    else await terminal.out.write(details.map((detail) => detailText(context, detail)).join('\n'))
    return exitCodes.done
  }
  const chosen = (['all', 'open', 'ended'] as const).filter((name) => args.flag(name))
  if (chosen.length > 1) throw usageFailure(`choose one of --${chosen.join(' and --')}`)
  const limit = numberOption(args, 'limit', { max: jobsHereMax })
    ?? (chosen[0] === 'all' ? jobsHereMax : 20)
  const filter = {
    name: args.value('name'), state: stateAsked(args), site: args.value('site'),
    queue: args.value('queue'), project: args.value('project'),
  }
  const { name } = filter
  const named = name !== undefined && isPattern(name) ? { name: undefined, like: name } : {}
  const isFiltered = Object.values(filter).some((value) => value !== undefined)
  const isPart = isFiltered || args.flag('open') || args.flag('ended')
    || args.value('user') !== undefined || args.value('home') !== undefined
  const state = chosen[0] ?? 'all'
  const { state: is, ...facts } = filter
  const home = args.value('home')
  const here = { state, is, ...facts, ...named, user: args.value('user') }
  const looked = isFiltered ? jobsThereMax : Math.min(jobsThereMax, limit)
  const there = home === undefined ? undefined
    : await (await import('../jobs/job-home.ts')).jobsAt<readonly JobSummary[]>(context, home, {
        state, limit: looked,
      })
  const jobs = there
    ? there.filter((job) => passes(job, { ...filter, name: undefined })
        && (name === undefined || likeName(name, job.name))).slice(0, limit)
    : await context.client().get<readonly JobSummary[]>('/v1/jobs', { ...here, limit })
  const isCut = there ? there.length === looked
    : !json && jobs.length === limit && await hasOlder(context, { ...here, skip: limit })
  const older = !isCut ? '' : there ? `only the newest ${looked} jobs there were looked at\n`
    : `only the newest ${limit} are shown${limit < jobsHereMax ? '; --limit N shows more' : ''}\n`
  await warnOfQuarantine(context)
  if (json) await terminal.out.write(jsonText(jobs))
  else if (jobs.length > 0) {
    await terminal.out.write(listText(context, jobs) + older + await nearlyText(context, jobs))
  }
  else {
    await terminal.out.write(older + (isPart
      ? "no job is like that; 'gridnode status' lists all\n"
      : "no jobs. Hand one in with 'gridnode submit SCRIPT'.\n"))
  }
  return exitCodes.done
}

/** The job with the rows and failures of these tasks only. */
async function ofTasks(home: JobHome, tasks: string): Promise<JobDetail> {
  const { failures: _, ...detail } = home.detail
  const taskRows = await taskRowsOf(home, home.detail, tasks)
  const failed = taskRows.filter(({ state }) => state === 'failed').slice(0, taskRowsMax)
  const { failures } = failed.length === 0 ? {} : await home.status(tasksRanges(failed))
  return { ...detail, taskRows, ...(failures && { failures }) }
}

function tasksRanges(rows: readonly TaskRow[]): string {
  return formatRanges(rangesOf(rows.map(({ task }) => task)))
}

/** Whether there are jobs behind those that were skipped. A node of version 1 cannot skip any. */
async function hasOlder(context: Context, query: Query): Promise<boolean> {
  const [next] = await context.client()
    .get<readonly JobSummary[]>('/v1/jobs', { ...query, limit: 1 }).catch(() => [])
  return next !== undefined
}

/** What pays for the user's own jobs in the list, where it is nearly spent: a line for each. */
async function nearlyText(
  { terminal }: Context, jobs: readonly JobSummary[],
): Promise<string> {
  if (!jobs.some(({ allowance }) => allowance)) return ''
  const { userName } = await import('../console/user-key.ts')
  const own = userName(terminal)
  const lines = jobs.flatMap(({ allowance, user }) => allowance && user === own
    ? [`nearly spent: ${printable(allowanceText(allowance, user))}\n`] : [])
  return [...new Set(lines)].join('')
}

function listText(context: Context, jobs: readonly JobSummary[]): string {
  const { style, terminal } = context
  const now = terminal.nowEpochMs()
  return table(
    [
      { title: 'JOB' },
      { title: 'NAME', shrinkTo: 8 },
      { title: 'STATE', paint: (text) => paintState(text, style) },
      { title: 'DONE', align: 'right' },
      { title: 'RUN', align: 'right' },
      { title: 'COST', align: 'right' },
      { title: 'TIME', align: 'right' },
      { title: 'SITES', shrinkTo: 6 },
    ],
    jobs.map((job) => [
      job.job,
      job.name,
      job.state,
      `${job.tasks.done}/${job.tasks.total}`,
      String(job.tasks.running),
      credits(job.spent),
      age(job.submittedEpochMs, job.endedEpochMs ?? now),
      job.sites.join(','),
    ]),
    { width: terminal.out.columns(), style },
  )
}

/** `18:00, 3h20m left`: the owner's times, while the job is open. */
function timesOf({ deadlineEpochMs, startByEpochMs, endedEpochMs }: JobDetail, now: number) {
  const shown = (epochMs: number): string => {
    const clock = clockText(epochMs, now)
    if (endedEpochMs !== undefined) return clock
    return epochMs > now ? `${clock}, ${age(now, epochMs)} left`
      : `${clock}, over for ${age(epochMs, now)}`
  }
  return [
    ...(deadlineEpochMs === undefined ? [] : [shown(deadlineEpochMs)]),
    ...(startByEpochMs === undefined ? [] : [`to start by ${shown(startByEpochMs)}`]),
  ]
}

function detailText(context: Context, detail: JobDetail): string {
  const { style, terminal } = context
  const now = terminal.nowEpochMs()
  const width = Math.min(terminal.out.columns(), 100)
  const lines = [
    `job ${style.bold(detail.job)} ${printable(detail.name)}, of ${printable(detail.user)}: ` +
      paintState(detail.state, style),
  ]
  if (detail.note !== tasksText(detail.tasks)) {
    const note = printable(inLocalTime(detail.note, now))
    lines.push(...wrap(note, width - 2).map((line) => `  ${line}`))
  }
  lines.push(...adviceLines(detail.wait, width))
  const fact = (name: string, text: string): void => {
    const [first = '', ...more] = wrap(printable(text), width - 13)
    lines.push(`  ${style.dim(name.padEnd(9))}  ${first}`)
    lines.push(...more.map((line) => `${' '.repeat(13)}${line}`))
  }
  fact('tasks', tasksText(detail.tasks))
  fact('each', `${plural(detail.cores, 'core')}, ${formatBytes(detail.memoryMib * 2 ** 20)}, ` +
    `at most ${formatDuration(detail.walltimeSeconds)}`)
  const ended = detail.endedEpochMs === undefined
    ? `, ${age(detail.submittedEpochMs, now)} ago`
    : `, ended after ${age(detail.submittedEpochMs, detail.endedEpochMs)}`
  fact('submitted', `${instant(detail.submittedEpochMs)}${ended}`)
  if (detail.endsAboutEpochMs !== undefined) {
    fact('done', `at this pace at about ${clockText(detail.endsAboutEpochMs, now)}`)
  }
  timesOf(detail, now).forEach((text) => fact('deadline', text))
  if (detail.sitesMax) fact('sites', `no more than ${detail.sitesMax} at a time`)
  if (detail.atMost) fact('at most', `${ceilingsText(detail.atMost)}, of each bid`)
  fact('money', `${credits(detail.spent)} cr spent, ${credits(detail.held)} cr held, ` +
    `budget ${credits(detail.budget)} cr; ${detail.policy}`)
  if (detail.allowance) fact('allowance', allowanceText(detail.allowance, detail.user))
  if (detail.used !== undefined) fact('used', usedText(detail.used, detail.cores))
  if (detail.heldTasks !== undefined) fact('held', `tasks ${detail.heldTasks}`)
  if (detail.queue !== undefined) fact('queue', detail.queue)
  if (detail.requirements !== '') fact('requires', detail.requirements)
  if (detail.inputsBytes > 0) fact('inputs', formatBytes(detail.inputsBytes))
  if (detail.outputs.length > 0) fact('outputs', outputsText(detail.outputs))
  const restarts = Math.max(0, ...detail.taskRows.map((row) => row.restarts ?? 0))
  if (restarts > 0) fact('requeued', `${plural(restarts, 'time')}, with the files of the last run`)
  let text = `${lines.join('\n')}\n${givenBackText(context, detail.givenBack)}`
  text += unreturnedText(context, detail)
  if (detail.asked !== undefined) text += `\n${askedText(context, detail.asked)}`
  if (detail.contracts.length > 0) text += `\n${contractsText(context, detail.contracts)}`
  if (detail.taskRows.length > 0) text += `\n${taskRowsText(context, detail)}`
  const failures = failuresText(context, detail, width)
  return failures === '' ? text : `${text}\n${failures}`
}

function usedText({ cpuMs, cpuMsMax, memoryBytesPeak }: UsedRow, cores: number): string {
  const part = cpuMsMax === 0 ? '' : ` (${Math.round((100 * cpuMs) / cpuMsMax)} % of ` +
    `${cores === 1 ? 'its core' : `its ${cores} cores`})`
  const memory = memoryBytesPeak === 0 ? '' : `; ${formatBytes(memoryBytesPeak)} of memory at most`
  return `${formatDuration(Math.round(cpuMs / 1_000))} of processor time${part}${memory}`
}

const askedShown = 5

/** The newest requests about the job, and the answers of the sites. */
function askedText(context: Context, asked: readonly AskedRow[]): string {
  const width = Math.min(context.terminal.out.columns(), 100)
  const now = context.terminal.nowEpochMs()
  const lines: string[] = []
  for (const { verb, tasks, epochMs, detail, operator, sites } of asked.slice(-askedShown)) {
    const by = operator === undefined ? '' : ` by the operator ${operator}`
    const which = `${tasks === '' ? '' : ` [${tasks}]`}${by}`
    const [first = '', ...more] = wrap(
      printable(`${verb}${which}, ${age(epochMs, now)} ago: ${detail}`), width - 2,
    )
    lines.push(`  ${first}`, ...more.map((line) => `    ${line}`))
    for (const site of sites) {
      if (site.state === 'done') continue
      const text = site.state === 'sent' ? 'has not answered yet' : site.words
      const words = printable(`${site.site}, tasks ${site.tasks}: ${text}`)
      lines.push(...wrap(words, width - 4).map((line) => `    ${line}`))
    }
  }
  return `${lines.join('\n')}\n`
}

function contractsText(context: Context, contracts: readonly ContractRow[]): string {
  const { style, terminal } = context
  return table(
    [
      { title: 'CONTRACT' },
      { title: 'SITE', shrinkTo: 8 },
      { title: 'STATE', paint: (text) => paintState(text, style), shrinkTo: 6 },
      { title: 'SLOTS', align: 'right' },
      { title: 'TASKS', align: 'right' },
      { title: 'HELD', align: 'right' },
      { title: 'CLAIMED', align: 'right' },
      { title: 'PAID', align: 'right' },
    ],
    contracts.map((row) => [
      row.contract, row.site, row.state, String(row.slots), String(row.tasks),
      credits(row.held), credits(row.claimed), credits(row.accepted),
    ]),
    { width: terminal.out.columns(), style },
  )
}

interface TaskGroup {
  readonly tasks: number[]
  readonly row: TaskRow
  readonly ran: string
}

/** Tasks with the same outcome share a line. Runs of different length do not. */
function taskRowsText(context: Context, detail: JobDetail): string {
  const { style, terminal } = context
  const now = terminal.nowEpochMs()
  const groups = new Map<string, TaskGroup>()
  for (const row of detail.taskRows.toSorted((a, b) => a.task - b.task)) {
    const ran = row.startedEpochMs === undefined
      ? ''
      : age(row.startedEpochMs, row.endedEpochMs ?? now)
    const key = JSON.stringify([row.state, row.site, row.exitCode, row.detail, ran])
    const group = groups.get(key)
    if (group) group.tasks.push(row.task)
    else groups.set(key, { tasks: [row.task], row, ran })
  }
  return table(
    [
      { title: 'TASKS' },
      { title: 'STATE', paint: (text) => paintState(text, style) },
      { title: 'SITE', shrinkTo: 8 },
      { title: 'EXIT', align: 'right' },
      { title: 'RAN', align: 'right' },
      { title: 'DETAIL', shrinkTo: 10 },
    ],
    [...groups.values()].map(({ tasks, row, ran }) => [
      tasksCell(tasks), row.state, row.site, row.exitCode === undefined ? '' : String(row.exitCode),
      ran, inLocalTime(row.detail ?? '', now),
    ]),
    { width: terminal.out.columns(), style },
  )
}

function tasksCell(tasks: readonly number[]): string {
  return cut(formatRanges(rangesOf(tasks)), 24)
}
