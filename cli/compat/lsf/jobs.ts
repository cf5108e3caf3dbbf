// Emulates `bjobs`, `bhist` and `bacct`, with the output formats that LSF clients parse.

import { matchesNamePattern } from '../../../protocol/base/name-pattern.ts'
import { rangesHave } from '../../../protocol/base/ranges.ts'
import { isSameProject } from '../../../protocol/rules/jobs/users/project-name.ts'
import type { Context } from '../../base/command.ts'
import { CommandFailure, exitCodes } from '../../base/failure.ts'
import { userName } from '../../base/user-key.ts'
import { readTasks } from '../../batch/job-ids.ts'
import {
  directoryOf,
  eachTask,
  elapsedSeconds,
  findLines,
  hasEnded,
  isPending,
  type Line,
} from '../../batch/rows.ts'
import { badUsage, getopt, type Parsed } from '../batch/getopt.ts'
import { ctime } from '../batch/value-text.ts'
import {
  findLsfField,
  lsfExit,
  lsfFields,
  lsfId,
  lsfQueue,
  lsfReason,
  lsfStat,
  type LsfField,
  type LsfView,
} from './fields.ts'

export const unknownCode = 255

const bjobsOptions = [
  'json -',
  'o - =',
  'noheader -',
  'w -',
  'W -',
  'l -',
  'a -',
  'd -',
  'r -',
  'p -',
  's -',
  'u - =',
  'q - =',
  'J - =',
  'UF -',
  'X -',
  'm - =',
  'A -',
  'P - =',
  'G - =',
  'x -',
  'hms -',
]

export const listingOptions = {
  bjobs: bjobsOptions,
  bhist: ['l -', 'a -', 'd -', 'r -', 'p -', 'w -', 'u - =', 'n - =', 'J - =', 'q - ='],
  bacct: ['l -', 'd -', 'e -', 'u - =', 'q - =', 'J - =', 'm - =', 'P - =', 'b -', 'w -', 'x -'],
} as const

export async function bjobs(context: Context, args: readonly string[]): Promise<number> {
  const parsed = getopt(args, {
    command: 'bjobs',
    options: bjobsOptions,
    words: true,
    joined: true,
  })
  const { out, err } = context.terminal
  rejectGroups('bjobs', parsed)
  const { lines, unknown, hasIds } = await selectLines(context, parsed, {
    asArrays: parsed.has('A'),
  })
  const shown = lines.filter((line) => matchesFilters(line, parsed, hasIds))
  const { site: home } = await context.client().call('GET /v1/info')
  const view: LsfView = { home, nowEpochMs: context.terminal.nowEpochMs() }
  const format = requestedFormat(context, parsed)
  if (parsed.has('json')) {
    await out.write(jsonOf(shown, unknown, { format, view }))
    return unknown.length > 0 && shown.length === 0 ? unknownCode : exitCodes.done
  }
  if (parsed.has('l')) await out.write(shown.map((line) => longText(line, view)).join(''))
  else if (shown.length > 0) await out.write(tableOf(shown, parsed, { format, view }))
  for (const id of unknown) await err.write(`Job <${id}> is not found\n`)
  if (shown.length === 0 && unknown.length === 0) {
    await err.write(parsed.has('a') ? 'No job found\n' : 'No unfinished job found\n')
  }
  return unknown.length > 0 ? unknownCode : exitCodes.done
}

/** Matches a job name pattern, which may include array task numbers: `align[3]`. */
export function isNamed({ row, task }: Line, name: string | undefined): boolean {
  if (name === undefined) return true
  const match = /^([^[]*)\[([^\]]*)\]$/.exec(name)
  const tasks = match && readTasks(match[2]!)
  if (!match || !tasks) return matchesNamePattern(name, row.name)
  return matchesNamePattern(match[1]!, row.name) && task !== undefined && rangesHave(tasks, task)
}

export function rejectGroups(command: string, parsed: Parsed): void {
  const found = ['g', 'G'].find(parsed.has)
  if (found) throw badUsage(command, `-${found}: groups are not supported`)
}

function matchesFilters(line: Line, parsed: Parsed, named: boolean): boolean {
  const ended = hasEnded(line)
  const stat = lsfStat(line)
  const filters: readonly (readonly [string, boolean])[] = [
    ['r', stat === 'RUN'],
    ['p', stat === 'PEND' || stat === 'PSUSP'],
    ['d', ended],
    ['s', stat.endsWith('SUSP')],
  ]
  const chosen = filters.filter(([name]) => parsed.has(name))
  return (
    (chosen.length > 0 ? chosen.some(([, is]) => is) : named || parsed.has('a') || !ended) &&
    matchesAttributes(line, parsed)
  )
}

/** Applies the options that select jobs by queue, name, host and project. */
function matchesAttributes(line: Line, parsed: Parsed): boolean {
  return (
    (!parsed.has('q') || (line.row.queue || lsfQueue) === parsed.value('q')) &&
    isNamed(line, parsed.value('J')) &&
    (!parsed.has('m') || line.site === parsed.value('m')) &&
    (!parsed.has('P') || isSameProject(line.row.project || 'default', parsed.value('P')!))
  )
}

interface Column {
  readonly field: LsfField
  /** If undefined, the column is as wide as its longest value. */
  readonly width: number | undefined
  readonly right: boolean
}

interface Format {
  readonly columns: readonly Column[]
  readonly delimiter: string | undefined
}

/**
 * Parses a format such as `jobid:10 stat: queue:-8 delimiter='|'`. Without a colon the value is not
 * truncated. A bare colon selects the default width, and a dash right-aligns.
 */
function formatOf(text: string): Format {
  const delimiter = /delimiter=(?:'([^']*)'|"([^"]*)"|(\S+))/.exec(text)
  const words = text
    .replace(/delimiter=(?:'[^']*'|"[^"]*"|\S+)/, '')
    .trim()
    .split(/\s+/)
  const columns = words
    .filter((word) => word !== '')
    .flatMap((word): Column[] => {
      const [name = '', size] = word.split(':')
      const right = size?.startsWith('-') ?? false
      const width = Number(size?.replace('-', ''))
      const columnOf = (field: LsfField): Column => ({
        field,
        right,
        width: size === undefined ? undefined : width || field.width,
      })
      if (name === 'all') return lsfFields.map(columnOf)
      const field = findLsfField(name)
      if (!field) throw badUsage('bjobs', `"${name}" is not a field name. Job not displayed.`)
      return [columnOf(field)]
    })
  return { columns, delimiter: delimiter?.[1] ?? delimiter?.[2] ?? delimiter?.[3] }
}

/** Returns the format from -o or LSB_BJOBS_FORMAT. */
export function requestedFormat({ terminal }: Context, parsed: Parsed): string | undefined {
  return parsed.value('o') ?? (isPlain(parsed) ? terminal.env['LSB_BJOBS_FORMAT'] : undefined)
}

/** Returns whether none of the wide or long output formats was requested. */
function isPlain(parsed: Parsed): boolean {
  return !['w', 'W', 'l', 'UF'].some(parsed.has)
}

function jsonOf(
  lines: readonly Line[],
  unknown: readonly string[],
  { format, view }: { readonly format: string | undefined; readonly view: LsfView },
): string {
  const { columns } = format === undefined ? defaultFormat : formatOf(format)
  const records = lines.map((line) =>
    Object.fromEntries(columns.map(({ field }) => [field.title, field.value(line, view)])),
  )
  const missing = unknown.map((id) => ({ JOBID: id, ERROR: `Job <${id}> is not found` }))
  const document = {
    COMMAND: 'bjobs',
    JOBS: records.length,
    RECORDS: [...records, ...missing],
  }
  return `${JSON.stringify(document, null, 2)}\n`
}

const defaultFieldNames = [
  'jobid',
  'user',
  'stat',
  'queue',
  'from_host',
  'exec_host',
  'job_name',
  'submit_time',
]

const defaultFormat: Format = {
  columns: defaultFieldNames.map((name) => {
    const field = findLsfField(name)!
    return { field, width: field.width, right: false }
  }),
  delimiter: undefined,
}

function tableOf(
  lines: readonly Line[],
  parsed: Parsed,
  { format: own, view }: { readonly format: string | undefined; readonly view: LsfView },
): string {
  const { columns, delimiter } = own === undefined ? defaultFormat : formatOf(own)
  const text = (value: string): string => (own !== undefined && value === '' ? '-' : value)
  const rows = lines.map((line) => columns.map(({ field }) => text(field.value(line, view))))
  const all = parsed.has('noheader') ? rows : [columns.map(({ field }) => field.title), ...rows]
  if (delimiter !== undefined) return all.map((cells) => `${cells.join(delimiter)}\n`).join('')
  const widths = columns.map(({ field, width }, index) => {
    // Ids are never truncated, because a prefix of an id is a different id.
    const whole = width === undefined || !isPlain(parsed) || field.name === 'jobid'
    return whole
      ? all.reduce((max, cells) => Math.max(max, cells[index]!.length), width ?? field.width)
      : width
  })
  const cellOf = (value: string, index: number): string => {
    const [{ field, right }, columnWidth] = [columns[index]!, widths[index]!]
    const isCut = value.length > columnWidth
    // Truncate names at the front, because the end is more distinctive.
    const cut = !isCut
      ? value
      : field.name === 'job_name'
        ? `*${value.slice(value.length - columnWidth + 1)}`
        : value.slice(0, columnWidth)
    return right ? cut.padStart(columnWidth) : cut.padEnd(columnWidth)
  }
  // With -p LSF prints the pending reason below each job.
  const reasons = new Map(
    rows.map((cells, at) => [
      cells,
      parsed.has('p') && own === undefined && isPending(lines[at]!) ? lines[at]!.detail : '',
    ]),
  )
  return all
    .map(
      (cells) =>
        `${cells.map(cellOf).join(' ').trimEnd()}\n` +
        (reasons.get(cells) ? ` ${reasons.get(cells)};\n` : ''),
    )
    .join('')
}

/** Formats the history of a job as `bjobs -l` prints it. */
function longText(line: Line, view: LsfView): string {
  const { home } = view
  const name = findLsfField('job_name')!.value(line, view)
  const { row, record, state } = line
  const at = (epochMs: number): string => ctime(epochMs).replace(/ \d{4}$/, '')
  const code = lsfExit(line)
  const end = line.endedEpochMs ?? row.endedEpochMs
  const reason = lsfReason(line)
  return [
    '',
    `Job <${lsfId(line)}>, Job Name <${name}>, User <${row.user}>, ` +
      `Project <${row.project || 'default'}>, Status <${lsfStat(line)}>, ` +
      `Queue <${row.queue || lsfQueue}>, Command <${record?.command ?? row.name}>`,
    `${at(row.submittedEpochMs)}: Submitted from host <${home}>, ` + `CWD <${directoryOf(line)}>;`,
    ...(line.startedEpochMs === undefined
      ? []
      : [`${at(line.startedEpochMs)}: Started ${row.cores} Task(s) on Host(s) <${line.site}>;`]),
    ...(state === 'done' && end !== undefined
      ? [`${at(end)}: Done successfully. The CPU time used is unknown.`]
      : []),
    ...(code !== '' && end !== undefined
      ? [
          `${at(end)}: Exited with exit code ${code}. The CPU time used is unknown.`,
          `${at(end)}: Completed <exit>${reason === '' ? '' : `; ${reason}`}.`,
        ]
      : []),
    ...(isPending(line) ? [' PENDING REASONS:', ` ${line.detail};`] : []),
    '',
    '',
  ].join('\n')
}

export async function bhist(context: Context, args: readonly string[]): Promise<number> {
  const parsed = getopt(args, {
    command: 'bhist',
    words: true,
    options: listingOptions.bhist,
  })
  const { lines: found, unknown, hasIds } = await selectLines(context, parsed)
  const lines = found.filter((line) => matchesFilters(line, parsed, hasIds))
  if (unknown.length > 0) {
    throw new CommandFailure(unknownCode, 'not_found', 'No matching job found')
  }
  const { site: home } = await context.client().call('GET /v1/info')
  const now = context.terminal.nowEpochMs()
  const { out } = context.terminal
  if (parsed.has('l')) {
    await out.write(lines.map((line) => longText(line, { home, nowEpochMs: now })).join(''))
    return exitCodes.done
  }
  const rows = lines.map((line) => {
    const ran = elapsedSeconds(line, now)
    const whole = Math.floor(((line.endedEpochMs ?? now) - line.row.submittedEpochMs) / 1_000)
    return [
      lsfId(line).padEnd(7),
      line.row.user.slice(0, 7).padEnd(7),
      line.row.name.slice(0, 9).padEnd(9),
      ...[whole - ran, 0, ran, 0, 0, 0, whole].map((seconds) =>
        String(Math.max(0, seconds)).padEnd(7),
      ),
    ]
      .join(' ')
      .trimEnd()
  })
  await out.write(
    'Summary of time in seconds spent in various states:\n' +
      'JOBID   USER    JOB_NAME  PEND    PSUSP   RUN     USUSP   SSUSP   UNKWN   TOTAL\n' +
      rows.map((row) => `${row}\n`).join(''),
  )
  return exitCodes.done
}

/** Lists finished jobs. Callers parse the output for each job's final status. */
export async function bacct(context: Context, args: readonly string[]): Promise<number> {
  const parsed = getopt(args, {
    command: 'bacct',
    words: true,
    joined: true,
    options: listingOptions.bacct,
  })
  const { lines: found, owner } = await selectLines(context, parsed, { withFinished: true })
  const lines = found.filter((line) => {
    const isDone = line.state === 'done'
    const matchesOutcome = parsed.has('d') === parsed.has('e') || isDone === parsed.has('d')
    return hasEnded(line) && matchesOutcome && matchesAttributes(line, parsed)
  })
  if (lines.length === 0) {
    throw new CommandFailure(unknownCode, 'not_found', 'No matching job found')
  }
  const { site: home } = await context.client().call('GET /v1/info')
  const now = context.terminal.nowEpochMs()
  const done = lines.filter(({ state }) => state === 'done').length
  const seconds = lines.reduce((sum, { cpuMs = 0 }) => sum + cpuMs / 1_000, 0)
  const details = parsed.has('l')
    ? lines.map(
        (line) =>
          `${'-'.repeat(78)}\n${longText(line, { home, nowEpochMs: now }).replace(
            'Done successfully.',
            'Completed <done>.',
          )}`,
      )
    : []
  await context.terminal.out.write(
    `Accounting information about jobs that are submitted by ${owner}:\n${details.join('')}` +
      `${'-'.repeat(78)}\nSUMMARY:      ( time unit: second )\n` +
      ` Total number of done jobs: ${String(done).padStart(7)}      ` +
      `Total number of exited jobs: ${String(lines.length - done).padStart(5)}\n` +
      ` Total CPU time consumed: ${seconds.toFixed(1).padStart(9)}\n`,
  )
  return exitCodes.done
}

/** Finds the jobs that the operands and `-u` select, by default with one line per task. */
async function selectLines(
  context: Context,
  parsed: Parsed,
  { asArrays = false, withFinished = parsed.has('a') || parsed.has('d') } = {},
) {
  const ids = parsed.operands.filter((word) => word !== '0')
  const hasIds = ids.length > 0
  const owner = parsed.value('u') ?? (hasIds ? 'all' : userName(context.terminal))
  const user = owner === 'all' ? undefined : owner
  const found = await findLines(context, {
    ...(hasIds ? { ids } : { user }),
    state: withFinished ? 'all' : 'open',
  })
  const lines = (asArrays ? found.lines : eachTask(found.lines)).filter(
    ({ row }) => user === undefined || row.user === user,
  )
  return { lines, unknown: found.unknown, owner, hasIds }
}
