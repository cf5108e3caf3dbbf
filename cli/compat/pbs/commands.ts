// Emulates `qsub`, `qstat` and `qselect` of OpenPBS and Torque.

import { isSameProject } from '../../../protocol/rules/jobs/users/project-name.ts'
import type { Context } from '../../base/command.ts'
import { exitCodes } from '../../base/failure.ts'
import { keepExitCodeOf } from '../../base/terminal.ts'
import { readId } from '../../batch/job-ids.ts'
import { openNativeRecords } from '../../batch/native/native-records.ts'
import { submitNative } from '../../batch/native/submit-native.ts'
import { eachTask, elapsedSeconds, findLines } from '../../batch/rows.ts'
import { submitBatch } from '../../batch/submission.ts'
import { waitForJob } from '../../batch/wait.ts'
import { badUsage, getopt, type Parsed } from '../batch/getopt.ts'
import { cell, escaped, hoursText } from '../batch/value-text.ts'
import {
  holdTypes,
  isPbsJobFinished,
  pbsAttributes,
  pbsId,
  pbsJobs,
  pbsQueue,
  pbsState,
  type PbsFlavor,
  type PbsJob,
  type PbsView,
} from './fields.ts'
import { showLimits, showQueues, showServer } from './nodes.ts'

/** Exit code for an unknown job id. */
export const unknownJobCode = 153
const finishedJobCode = 35

export function qsubOf(flavor: PbsFlavor) {
  return async (context: Context, args: readonly string[]): Promise<number> => {
    const read = await submitNative(context, flavor, args)
    if (typeof read === 'number') return read
    const { job, directives } = read
    const { site } = await context.client().call('GET /v1/info')
    const id = read.id ?? (await submitBatch(context, job)).id
    keepExitCodeOf('qsub')
    const array = (directives.options.array ?? directives.options.each) === undefined ? '' : '[]'
    if (!directives.switches.quiet) await context.terminal.out.write(`${id}${array}.${site}\n`)
    return directives.switches.wait ? waitForJob(context, id) : exitCodes.done
  }
}

export const qstatOptions: Readonly<Record<PbsFlavor, readonly string[]>> = {
  pbs: [
    'full f',
    'history x',
    'finished H',
    'json F =',
    'delimiter D =',
    'subjobs t',
    'parallel J',
    'all a',
    'running r',
    'waiting i',
    'nodes n',
    'comment s',
    'one 1',
    'user u =',
    'queues Q',
    'server B',
    'wide w',
    'long T',
    'percent p',
    'gigabytes G',
    'megawords M',
    'limits q',
  ],
  torque: [
    'full f',
    'xml x',
    'subjobs t',
    'all a',
    'running r',
    'waiting i',
    'nodes n',
    'one 1',
    'user u =',
    'queues Q',
    'server B',
    'complete c',
    'limits q',
    'list l',
    'executing e',
  ],
}

async function viewOf(context: Context, flavor: PbsFlavor): Promise<PbsView> {
  const { site: server } = await context.client().call('GET /v1/info')
  const nativeServer = openNativeRecords(context).site.get('server')
  return { flavor, server, nativeServer, nowEpochMs: context.terminal.nowEpochMs() }
}

export function qstatOf(flavor: PbsFlavor) {
  return async (context: Context, args: readonly string[]): Promise<number> => {
    const parsed = getopt(args, { command: 'qstat', options: qstatOptions[flavor] })
    const { out, err } = context.terminal
    const view = await viewOf(context, flavor)
    const { server } = view
    if (parsed.has('server')) return showServer(context, server, parsed.has('full'))
    if (parsed.has('limits')) return showLimits(context, server)
    const ids = parsed.operands.filter((word) => readId(word) !== undefined)
    const others = parsed.operands.filter((word) => !ids.includes(word))
    // A queue or server selects all jobs, because there is only one of each.
    const isDestination = (word: string): boolean =>
      word.startsWith('@') ||
      word === server ||
      word.split('@')[0] === pbsQueue ||
      /^\d/.test(word) === false
    const malformed = others.filter((word) => !isDestination(word))
    const whole = parsed.operands.length === 0 || others.some(isDestination)
    if (parsed.has('queues')) return showQueues(context, parsed.has('full'))
    const finished = parsed.has('history') || parsed.has('finished') || flavor === 'torque'
    const {
      lines: together,
      unknown,
      named,
    } = await findLines(context, {
      ...(!whole && { ids }),
      state: finished ? 'all' : 'open',
      user: parsed.value('user'),
    })
    const lines =
      parsed.has('subjobs') || ids.some((id) => named.get(id)?.tasks !== undefined)
        ? eachTask(together)
        : together
    const found = pbsJobs(
      lines,
      (line) =>
        parsed.has('subjobs') ||
        ids.some((id) => named.get(id)?.tasks !== undefined && line.row.job === named.get(id)?.job),
    ).filter((job) => isSelected(job, view, { parsed, whole, finished }))
    const historical = whole ? [] : found.filter((job) => isHistory(job, view, parsed))
    const shown = found.filter((job) => !historical.includes(job))
    if (parsed.has('json') || parsed.has('xml')) await out.write(structured(shown, view, parsed))
    else if (parsed.has('full')) await out.write(shown.map((job) => fullText(job, view)).join(''))
    else if (
      parsed.has('all') ||
      parsed.has('user') ||
      parsed.has('nodes') ||
      parsed.has('comment')
    ) {
      await out.write(alternative(shown, view, parsed))
    } else await out.write(table(shown, view))
    for (const id of [...unknown, ...malformed]) {
      const torque = flavor === 'torque'
      const name = id.includes('.') ? id : `${id}.${server}`
      await err.write(`qstat: Unknown Job Id ${torque ? 'Error ' : ''}${name}\n`)
    }
    for (const job of historical) {
      await err.write(
        flavor === 'torque'
          ? `qstat: Unknown Job Id Error ${pbsId(job, view)}\n`
          : `qstat: ${pbsId(job, view)} Job has finished, use -x or -H to obtain historical job ` +
              'information\n',
      )
    }
    if (unknown.length + malformed.length > 0) return unknownJobCode
    if (historical.length === 0) return exitCodes.done
    return flavor === 'torque' ? unknownJobCode : finishedJobCode
  }
}

/**
 * Returns whether the job is only in the history, so that qstat reports an error for it. Callers
 * use that error to detect completion.
 */
function isHistory(job: PbsJob, view: PbsView, parsed: Parsed): boolean {
  // An array task exists as long as its array does.
  if (!isPbsJobFinished(job) || job.line.row.endedEpochMs === undefined) return false
  if (view.flavor === 'pbs') return !parsed.has('history') && !parsed.has('finished')
  return !parsed.has('full') && !parsed.has('xml') && ageOf(job, view) > keepCompletedMs
}

interface Selection {
  readonly parsed: Parsed
  /** True if no job id was specified. */
  readonly whole: boolean
  readonly finished: boolean
}

/** How long a finished job is listed, as with Torque's keep_completed. */
const keepCompletedMs = 300_000

function isSelected(job: PbsJob, view: PbsView, { parsed, whole, finished }: Selection): boolean {
  const state = pbsState(job, view)
  if (parsed.has('running') && !['R', 'B', 'E', 'S'].includes(state)) return false
  if (parsed.has('waiting') && !['Q', 'H', 'W'].includes(state)) return false
  if (parsed.has('finished') && whole) return isPbsJobFinished(job)
  if (!isPbsJobFinished(job) || !whole) return true
  return view.flavor === 'pbs' ? finished : ageOf(job, view) <= keepCompletedMs
}

/** Returns the time since the job finished. */
function ageOf({ line }: PbsJob, { nowEpochMs }: PbsView): number {
  return nowEpochMs - (line.row.endedEpochMs ?? nowEpochMs)
}

/** Formats the default table: id, name, user, time used, state and queue. */
function table(jobs: readonly PbsJob[], view: PbsView): string {
  if (jobs.length === 0) return ''
  const widths = view.flavor === 'torque' ? [25, 16, 15, 8, 1, 5] : [26, 16, 16, 8, 1, 5]
  const head = [
    view.flavor === 'torque' ? 'Job ID' : 'Job id',
    'Name',
    'User',
    'Time Use',
    'S',
    'Queue',
  ]
  const rows = jobs.map((job) => {
    const seconds = elapsedSeconds(job.line, view.nowEpochMs)
    const id = pbsId(job, view)
    return [
      id.padEnd(widths[0]!),
      cell(job.line.row.name, widths[1]!),
      cell(job.line.row.user, widths[2]!),
      job.line.startedEpochMs === undefined ? '0'.padStart(8) : hoursText(seconds).padStart(8),
      pbsState(job, view),
      (job.line.row.queue || pbsQueue).padEnd(5),
    ]
      .join(' ')
      .trimEnd()
  })
  const line = head
    .map((text, index) => text.padEnd(widths[index]!))
    .join(' ')
    .trimEnd()
  const rule = widths.map((width) => '-'.repeat(width)).join(' ')
  return `${[line, rule, ...rows].join('\n')}\n`
}

/**
 * Formats the table for -a, -u, -n and -s. -n prints the site below each job; -1 prints it on the
 * same line.
 */
function alternative(jobs: readonly PbsJob[], view: PbsView, parsed: Parsed): string {
  if (jobs.length === 0) return ''
  const where = ({ line: { site } }: PbsJob): string =>
    `${parsed.has('one') ? '' : '\n'}   ${site === '' ? '--' : `${site}/0`}`
  const rows = jobs.map((job) => {
    const { row } = job.line
    return (
      [
        pbsId(job, view).padEnd(26),
        cell(row.user, 8),
        cell(row.queue || pbsQueue, 8),
        cell(row.name, 10),
        '    --',
        String(row.nodes).padStart(3),
        String(row.cores).padStart(3),
        `${row.memoryMib}mb`.padStart(6),
        hoursText(row.walltimeSeconds).slice(0, -3).padStart(5),
        pbsState(job, view),
        job.line.startedEpochMs === undefined
          ? '   -- '
          : hoursText(elapsedSeconds(job.line, view.nowEpochMs)).slice(0, -3),
      ].join(' ') + (parsed.has('nodes') ? where(job) : '')
    )
  })
  return (
    `\n${view.server}: \n${' '.repeat(63)}Req'd  Req'd   Elap\n` +
    `${'Job ID'.padEnd(26)} Username Queue    Jobname    SessID NDS TSK Memory Time  S Time\n` +
    `${'-'.repeat(26)} -------- -------- ---------- ------ --- --- ------ ----- - -----\n` +
    `${rows.join('\n')}\n`
  )
}

/**
 * Formats `qstat -f` output. Lines are never folded, which parsers that unfold lines also accept.
 */
function fullText(job: PbsJob, view: PbsView): string {
  const lines = pbsAttributes(job, view).map(([name, value]) => `    ${name} = ${value}\n`)
  return `Job Id: ${pbsId(job, view)}\n${lines.join('')}\n`
}

/** Formats the structured output of OpenPBS (`-F json`, `-F dsv`) and Torque (`-x`). */
function structured(jobs: readonly PbsJob[], view: PbsView, parsed: Parsed): string {
  const nested = jobs.map((job) => {
    const all: Record<string, string | Record<string, string>> = {}
    for (const [name, value] of pbsAttributes(job, view)) {
      const [outer = '', inner] = name.split('.')
      if (inner === undefined) all[outer] = value
      else all[outer] = { ...(all[outer] as Record<string, string> | undefined), [inner]: value }
    }
    return { id: pbsId(job, view), all }
  })
  if (parsed.has('xml')) {
    const element = (name: string, value: string | Record<string, string>): string =>
      `<${name}>${
        typeof value === 'string'
          ? escaped(value)
          : Object.entries(value)
              .map(([inner, text]) => element(inner, text))
              .join('')
      }</${name}>`
    const textAttributes = nested.map(
      ({ id, all }) =>
        `<Job>${element('Job_Id', id)}${Object.entries(all)
          .map(([name, value]) => element(name, value))
          .join('')}</Job>`,
    )
    return `<Data>${textAttributes.join('')}</Data>\n`
  }
  const format = parsed.value('json')?.toLowerCase()
  if (format === 'dsv') {
    const between = parsed.value('delimiter') ?? '|'
    return jobs
      .map(
        (job) =>
          `${[
            `Job Id: ${pbsId(job, view)}`,
            ...pbsAttributes(job, view).map(
              ([name, value]) => `${name}=${value.replaceAll(between, `\\${between}`)}`,
            ),
          ].join(between)}\n`,
      )
      .join('')
  }
  if (format !== 'json') throw badUsage('qstat', `-F: expected json or dsv, got '${format}'`)
  return `${JSON.stringify(
    {
      timestamp: Math.floor(view.nowEpochMs / 1_000),
      pbs_version: '20.0-gridnode',
      pbs_server: view.server,
      Jobs: Object.fromEntries(nested.map(({ id, all }) => [id, numbersIn(all)])),
    },
    null,
    4,
  )}\n`
}

/** Free-text attributes, which remain strings even if they look like numbers. */
const textAttributes: ReadonlySet<string> = new Set([
  'Job_Name',
  'queue',
  'comment',
  'Submit_arguments',
])

/**
 * Converts values as OpenPBS does: numeric strings become numbers, and the variable list an object.
 */
function numbersIn(all: Readonly<Record<string, string | Record<string, string>>>): unknown {
  return Object.fromEntries(
    Object.entries(all).map(([name, value]) => {
      if (typeof value !== 'string') return [name, numbersIn(value)]
      if (name === 'Variable_List') {
        return [
          name,
          Object.fromEntries(
            value.split(',').map((word) => {
              const at = word.indexOf('=')
              return [word.slice(0, at), word.slice(at + 1)]
            }),
          ),
        ]
      }
      const isNumber = /^-?(0|[1-9]\d{0,14})(\.\d+)?$/.test(value) && !textAttributes.has(name)
      return [name, isNumber ? Number(value) : value]
    }),
  )
}

export const qselectOptions = [
  'states s =',
  'user u =',
  'name N =',
  'queue q =',
  'project P =',
  'history x',
  'holds h =',
  'priority p =',
  'rerun r =',
  'account A =',
  'time a =',
  'resources l =',
  'checkpoint c =',
  'subjobs T',
  'arrays J',
]
const qselectUnsupported = ['priority', 'rerun', 'account', 'time', 'resources', 'checkpoint']

export function qselectOf(flavor: PbsFlavor) {
  return async (context: Context, args: readonly string[]): Promise<number> => {
    const parsed = getopt(args, { command: 'qselect', options: qselectOptions })
    const unsupported = qselectUnsupported.find((name) => parsed.has(name))
    if (unsupported) throw badUsage('qselect', `selecting jobs by ${unsupported} is not supported`)
    const view = await viewOf(context, flavor)
    const states = parsed.value('states')
    const withFinished = parsed.has('history') || /[CF]/.test(states ?? '')
    const { lines } = await findLines(context, { state: withFinished ? 'all' : 'open' })
    const users = parsed
      .value('user')
      ?.split(',')
      .map((word) => word.split('@')[0])
    const ids = pbsJobs(lines, () => parsed.has('subjobs')).filter((job) => {
      const { row } = job.line
      return (
        (states === undefined || states.includes(pbsState(job, view))) &&
        (!users || users.includes(row.user)) &&
        (!parsed.has('name') || row.name === parsed.value('name')) &&
        (!parsed.has('project') || isSameProject(row.project, parsed.value('project')!)) &&
        (!parsed.has('holds') || (parsed.value('holds') ?? '').includes(holdTypes(job))) &&
        (!parsed.has('queue') || (row.queue || pbsQueue) === parsed.value('queue')?.split('@')[0])
      )
    })
    await context.terminal.out.write(ids.map((job) => `${pbsId(job, view)}\n`).join(''))
    return exitCodes.done
  }
}
