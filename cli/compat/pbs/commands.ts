// `qsub`, `qstat` and `qselect`, as OpenPBS and Torque have them.

import type { NodeInfo } from '../../../node/http/api/jobs.ts'
import { isSameProject } from '../../../protocol/rules/jobs/users/project-name.ts'
import type { Context } from '../../base/command.ts'
import { exitCodes } from '../../base/failure.ts'
import { badUsage, getopt } from '../batch/getopt.ts'
import { readId } from '../batch/job-ids.ts'
import { eachTask, elapsedSeconds, findLines } from '../batch/rows.ts'
import { readBatchScript } from '../batch/script.ts'
import { submitBatch } from '../batch/submission.ts'
import { escaped } from '../batch/value-text.ts'
import { waitForJob } from '../batch/wait.ts'
import {
  isOver,
  pbsAttributes,
  pbsId,
  pbsJobs,
  pbsQueue,
  pbsState,
  pbsTime,
  type PbsFlavor,
  type PbsJob,
  type PbsView,
} from './fields.ts'
import { showLimits, showQueues, showServer } from './nodes.ts'

/** The exit code when there is no such job. */
export const unknownJobCode = 153
const finishedJobCode = 35

export function qsubOf(flavor: PbsFlavor) {
  return async (context: Context, args: readonly string[]): Promise<number> => {
    const { job, directives } = await readBatchScript(context, flavor, args)
    const { site } = await context.client().get<NodeInfo>('/v1/info')
    const { id } = await submitBatch(context, job)
    const array = directives.options.array === undefined ? '' : '[]'
    if (!directives.switches.quiet) await context.terminal.out.write(`${id}${array}.${site}\n`)
    return directives.switches.wait ? waitForJob(context, id) : exitCodes.done
  }
}

const qstatOptions: Readonly<Record<PbsFlavor, readonly string[]>> = {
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

export function qstatOf(flavor: PbsFlavor) {
  return async (context: Context, args: readonly string[]): Promise<number> => {
    const asked = getopt(args, { command: 'qstat', options: qstatOptions[flavor] })
    const { out, err } = context.terminal
    const { site: server } = await context.client().get<NodeInfo>('/v1/info')
    const view: PbsView = { flavour: flavor, server, nowEpochMs: context.terminal.nowEpochMs() }
    if (asked.has('server')) return showServer(context, server, asked.has('full'))
    if (asked.has('limits')) return showLimits(context, server)
    const ids = asked.operands.filter((word) => readId(word) !== undefined)
    const others = asked.operands.filter((word) => !ids.includes(word))
    // A queue or a server means all its jobs, because there is only one of each.
    const isPlace = (word: string): boolean =>
      word.startsWith('@') ||
      word === server ||
      word.split('@')[0] === pbsQueue ||
      /^\d/.test(word) === false
    const malformed = others.filter((word) => !isPlace(word))
    const whole = asked.operands.length === 0 || others.some(isPlace)
    if (asked.has('queues')) return showQueues(context, asked.has('full'))
    const finished = asked.has('history') || asked.has('finished') || flavor === 'torque'
    const { lines: together, unknown } = await findLines(context, {
      ...(!whole && { ids }),
      state: finished ? 'all' : 'open',
      user: asked.value('user'),
    })
    const lines =
      asked.has('subjobs') || ids.some((id) => readId(id)?.tasks !== undefined)
        ? eachTask(together)
        : together
    const found = pbsJobs(
      lines,
      (line) =>
        asked.has('subjobs') ||
        ids.some((id) => readId(id)?.tasks !== undefined && line.row.job === readId(id)?.job),
    ).filter((job) => wanted(job, view, { asked, whole, finished }))
    const over = whole ? [] : found.filter((job) => isHistory(job, view, asked))
    const shown = found.filter((job) => !over.includes(job))
    if (asked.has('json') || asked.has('xml')) await out.write(structured(shown, view, asked))
    else if (asked.has('full')) await out.write(shown.map((job) => fullText(job, view)).join(''))
    else if (asked.has('all') || asked.has('user') || asked.has('nodes') || asked.has('comment')) {
      await out.write(alternative(shown, view, asked))
    } else await out.write(table(shown, view))
    for (const id of [...unknown, ...malformed]) {
      const torque = flavor === 'torque'
      const name = id.includes('.') ? id : `${id}.${server}`
      await err.write(`qstat: Unknown Job Id ${torque ? 'Error ' : ''}${name}\n`)
    }
    for (const job of over) {
      await err.write(
        flavor === 'torque'
          ? `qstat: Unknown Job Id Error ${pbsId(job, view)}\n`
          : `qstat: ${pbsId(job, view)} Job has finished, use -x or -H to obtain historical job ` +
              'information\n',
      )
    }
    if (unknown.length + malformed.length > 0) return unknownJobCode
    if (over.length === 0) return exitCodes.done
    return flavor === 'torque' ? unknownJobCode : finishedJobCode
  }
}

/**
 * Whether the job is only in the history, so that qstat refuses it. By that refusal callers learn
 * that it is over.
 */
function isHistory(job: PbsJob, view: PbsView, asked: ReturnType<typeof getopt>): boolean {
  // A task of an array exists as long as the array does.
  if (!isOver(job) || job.line.row.endedEpochMs === undefined) return false
  if (view.flavour === 'pbs') return !asked.has('history') && !asked.has('finished')
  return !asked.has('full') && !asked.has('xml') && ageOf(job, view) > keepCompletedMs
}

interface Wanted {
  readonly asked: ReturnType<typeof getopt>
  /** Whether no job was named. */
  readonly whole: boolean
  readonly finished: boolean
}

/** How long an ended job is listed, as in Torque. A job that is named is always shown. */
const keepCompletedMs = 300_000

function wanted(job: PbsJob, view: PbsView, { asked, whole, finished }: Wanted): boolean {
  const state = pbsState(job, view)
  if (asked.has('running') && !['R', 'B', 'E', 'S'].includes(state)) return false
  if (asked.has('waiting') && !['Q', 'H', 'W'].includes(state)) return false
  if (asked.has('finished') && whole) return isOver(job)
  if (!isOver(job) || !whole) return true
  return view.flavour === 'pbs' ? finished : ageOf(job, view) <= keepCompletedMs
}

/** The time since its end. */
function ageOf({ line }: PbsJob, { nowEpochMs }: PbsView): number {
  return nowEpochMs - (line.row.endedEpochMs ?? nowEpochMs)
}

function cell(text: string, width: number): string {
  return text.replace(/\s+/g, '_').slice(0, width).padEnd(width)
}

/** Five columns: the id, the name, the user, the time used, the state and the queue. */
function table(jobs: readonly PbsJob[], view: PbsView): string {
  if (jobs.length === 0) return ''
  const widths = view.flavour === 'torque' ? [25, 16, 15, 8, 1, 5] : [26, 16, 16, 8, 1, 5]
  const head =
    view.flavour === 'torque'
      ? ['Job ID', 'Name', 'User', 'Time Use', 'S', 'Queue']
      : ['Job id', 'Name', 'User', 'Time Use', 'S', 'Queue']
  const rows = jobs.map((job) => {
    const seconds = elapsedSeconds(job.line, view.nowEpochMs)
    const id = pbsId(job, view)
    return [
      id.padEnd(widths[0]!),
      cell(job.line.row.name, widths[1]!),
      cell(job.line.row.user, widths[2]!),
      job.line.startedEpochMs === undefined ? '0'.padStart(8) : pbsTime(seconds).padStart(8),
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
 * The format of -a, -u, -n and -s. With -n the site is below each job, with -1 on the same line.
 */
function alternative(
  jobs: readonly PbsJob[],
  view: PbsView,
  asked: ReturnType<typeof getopt>,
): string {
  if (jobs.length === 0) return ''
  const where = ({ line: { site } }: PbsJob): string =>
    `${asked.has('one') ? '' : '\n'}   ${site === '' ? '--' : `${site}/0`}`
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
        pbsTime(row.walltimeSeconds).slice(0, -3).padStart(5),
        pbsState(job, view),
        job.line.startedEpochMs === undefined
          ? '   -- '
          : pbsTime(elapsedSeconds(job.line, view.nowEpochMs)).slice(0, -3),
      ].join(' ') + (asked.has('nodes') ? where(job) : '')
    )
  })
  return (
    `\n${view.server}: \n${' '.repeat(63)}Req'd  Req'd   Elap\n` +
    `${'Job ID'.padEnd(26)} Username Queue    Jobname    SessID NDS TSK Memory Time  S Time\n` +
    `${'-'.repeat(26)} -------- -------- ---------- ------ --- --- ------ ----- - -----\n` +
    `${rows.join('\n')}\n`
  )
}

/** Lines are never folded. Programs that unfold lines can read that, too. */
function fullText(job: PbsJob, view: PbsView): string {
  const lines = pbsAttributes(job, view).map(([name, value]) => `    ${name} = ${value}\n`)
  return `Job Id: ${pbsId(job, view)}\n${lines.join('')}\n`
}

/** `-F json` of OpenPBS, `-x` of Torque. */
function structured(
  jobs: readonly PbsJob[],
  view: PbsView,
  asked: ReturnType<typeof getopt>,
): string {
  const nested = jobs.map((job) => {
    const all: Record<string, string | Record<string, string>> = {}
    for (const [name, value] of pbsAttributes(job, view)) {
      const [outer = '', inner] = name.split('.')
      if (inner === undefined) all[outer] = value
      else all[outer] = { ...(all[outer] as Record<string, string> | undefined), [inner]: value }
    }
    return { id: pbsId(job, view), all }
  })
  if (asked.has('xml')) {
    const element = (name: string, value: string | Record<string, string>): string =>
      `<${name}>${
        typeof value === 'string'
          ? escaped(value)
          : Object.entries(value)
              .map(([inner, text]) => element(inner, text))
              .join('')
      }</${name}>`
    const texts = nested.map(
      ({ id, all }) =>
        `<Job>${element('Job_Id', id)}${Object.entries(all)
          .map(([name, value]) => element(name, value))
          .join('')}</Job>`,
    )
    return `<Data>${texts.join('')}</Data>\n`
  }
  const format = asked.value('json')?.toLowerCase()
  if (format === 'dsv') {
    const between = asked.value('delimiter') ?? '|'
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

/** Texts of people, which stay text even if they look like numbers. */
const texts: ReadonlySet<string> = new Set(['Job_Name', 'queue', 'comment', 'Submit_arguments'])

/** OpenPBS prints values that look like numbers without quotes, and the variables as an object. */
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
      const isNumber = /^-?(0|[1-9]\d{0,14})(\.\d+)?$/.test(value) && !texts.has(name)
      return [name, isNumber ? Number(value) : value]
    }),
  )
}

const qselectOptions = [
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
const qselectRefused = ['priority', 'rerun', 'account', 'time', 'resources', 'checkpoint']

export function qselectOf(flavor: PbsFlavor) {
  return async (context: Context, args: readonly string[]): Promise<number> => {
    const asked = getopt(args, { command: 'qselect', options: qselectOptions })
    const refused = qselectRefused.find((name) => asked.has(name))
    if (refused) throw badUsage('qselect', `jobs cannot be chosen by ${refused} here`)
    const { site: server } = await context.client().get<NodeInfo>('/v1/info')
    const view: PbsView = { flavour: flavor, server, nowEpochMs: context.terminal.nowEpochMs() }
    const states = asked.value('states')
    const over = asked.has('history') || /[CF]/.test(states ?? '')
    const { lines } = await findLines(context, { state: over ? 'all' : 'open' })
    const users = asked
      .value('user')
      ?.split(',')
      .map((word) => word.split('@')[0])
    const ids = pbsJobs(lines, () => asked.has('subjobs')).filter((job) => {
      const { row, state } = job.line
      const held = state === 'held' ? 'u' : state === 'parked' ? 's' : 'n'
      return (
        (states === undefined || states.includes(pbsState(job, view))) &&
        (!users || users.includes(row.user)) &&
        (!asked.has('name') || row.name === asked.value('name')) &&
        (!asked.has('project') || isSameProject(row.project, asked.value('project')!)) &&
        (!asked.has('holds') || (asked.value('holds') ?? '').includes(held)) &&
        (!asked.has('queue') || (row.queue || pbsQueue) === asked.value('queue')?.split('@')[0])
      )
    })
    await context.terminal.out.write(ids.map((job) => `${pbsId(job, view)}\n`).join(''))
    return exitCodes.done
  }
}
