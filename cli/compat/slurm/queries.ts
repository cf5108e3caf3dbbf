// Emulates `squeue` and `sacct`: lists jobs with the requested columns, in Slurm's output format.

import type { Context } from '../../base/command.ts'
import { exitCodes, failure } from '../../base/failure.ts'
import { userName } from '../../base/user-key.ts'
import { badUsage, getopt, withVariables, type Parsed } from '../batch/getopt.ts'
import { splitIds } from '../batch/job-ids.ts'
import { eachTask, findLines, hasEnded, isOwn, linePages, type Line } from '../batch/rows.ts'
import { atSites, sitesOfClusters } from './clusters.ts'
import { sacctDocument, squeueDocument } from './documents.ts'
import {
  account,
  findLetter,
  findSacctField,
  partition,
  qos,
  slurmFields,
  slurmStates,
  type SlurmField,
} from './fields.ts'
import { findLongName } from './long-names.ts'
import { instantOf, midnight } from './times.ts'

/** How long squeue shows a finished job, like Slurm's MinJobAge. sacct shows it for longer. */
export const minJobAgeMs = 300_000

const squeueOptions = [
  'noheader h',
  'format o =',
  'Format O =',
  'jobs j =',
  'user u =',
  'me -',
  'states t =',
  'partition p =',
  'name n =',
  'array r',
  'long l',
  'account A =',
  'sort S =',
  'all a',
  'steps s ?',
  'start -',
  'hide -',
  'verbose v',
  'clusters M =',
  'local -',
  'noconvert -',
  'nodelist w =',
  'qos q =',
  'priority P',
  'array-unique -',
  'iterate i =',
  'only-job-state -',
  'federation -',
  'sibling -',
  'json -',
]
/** Environment variables that provide defaults for options. */
const squeueVariables: Readonly<Record<string, string>> = {
  SQUEUE_ACCOUNT: 'account',
  SQUEUE_ARRAY: 'array',
  SQUEUE_CLUSTERS: 'clusters',
  SQUEUE_FORMAT: 'format',
  SQUEUE_FORMAT2: 'Format',
  SQUEUE_NAMES: 'name',
  SQUEUE_PARTITION: 'partition',
  SQUEUE_QOS: 'qos',
  SQUEUE_SORT: 'sort',
  SQUEUE_STATES: 'states',
  SQUEUE_USERS: 'user',
}
const squeueFormat = '%.20i %.9P %.8j %.8u %.2t %.10M %.6D %R'
const squeueLong = '%.20i %.9P %.8j %.8u %.8T %.10M %.9l %.6D %R'
const squeueStart = '%.20i %.9P %.8j %.8u %.2t %.19S %.6D %20Y %R'
const squeueUnsupported = ['steps', 'iterate']

export async function squeue(context: Context, args: readonly string[]): Promise<number> {
  const typed = getopt(args, { command: 'squeue', options: squeueOptions })
  const hasFormat = ['format', 'Format', 'long', 'start'].some(typed.has)
  const parsed = withVariables(
    typed,
    context.terminal.env,
    hasFormat ? { ...squeueVariables, SQUEUE_FORMAT: '', SQUEUE_FORMAT2: '' } : squeueVariables,
  )
  rejectUnsupported('squeue', parsed, squeueUnsupported)
  const now = context.terminal.nowEpochMs()
  const named = parsed.has('jobs') ? splitIds(parsed.values('jobs')) : undefined
  const states = parseStates(parsed.value('states') ?? (parsed.has('start') ? 'PD' : undefined))
  const sites = await sitesOfClusters(context, 'squeue', parsed.value('clusters'))
  const { lines, unknown } = await findLines(context, {
    ...(named && { ids: named }),
    state: states === undefined ? 'open' : 'all',
    since: now - minJobAgeMs,
    ...(!named && { user: parsed.has('me') ? userName(context.terminal) : onlyUser(parsed) }),
  })
  const recent = lines.filter((line) => now - (line.row.endedEpochMs ?? now) <= minJobAgeMs)
  if (named && (unknown.length > 0 || recent.length === 0) && named.length === 1) {
    const message = 'slurm_load_jobs error: Invalid job id specified'
    throw failure('not_found', message)
  }
  const order = parsed.value('sort') ?? (parsed.has('start') ? 'S' : undefined)
  const ordered = parsed.has('start') ? inQueueOrder(recent) : recent
  const shown = sortedBy(
    order,
    atSites(parsed.has('array') ? eachTask(ordered) : ordered, sites).filter((line) =>
      matchesFilters(line, parsed, states, context),
    ),
    now,
  )
  if (parsed.has('json')) {
    await context.terminal.out.write(squeueDocument(shown, now))
    return exitCodes.done
  }
  const columns = parsed.has('Format')
    ? longColumns(parsed.value('Format')!)
    : letterColumns(
        parsed.value('format') ??
          (parsed.has('start') ? squeueStart : parsed.has('long') ? squeueLong : squeueFormat),
      )
  const instant = instantWriter(context)
  const table = (cluster: string | undefined, own: readonly Line[]): string =>
    [
      ...(parsed.has('noheader')
        ? []
        : [
            ...(cluster === undefined ? [] : [`CLUSTER: ${cluster}`]),
            ...(parsed.has('long') ? [dateLine(now)] : []),
            columns.line((field) => field.squeueTitle ?? field.name.toUpperCase()),
          ]),
      ...own.map((line) =>
        columns.line((field) => instant((field.squeueValue ?? field.value)(line, now))),
      ),
    ]
      .map((one) => `${one}\n`)
      .join('')
  await context.terminal.out.write(
    sites
      ? sites
          .map((site) =>
            table(
              site,
              shown.filter(({ cluster }) => cluster === site),
            ),
          )
          .join(parsed.has('noheader') ? '' : '\n')
      : table(parsed.value('clusters'), shown),
  )
  return exitCodes.done
}

/** Sorts the tasks at hosts first, then those in the home's queue, then those that are ineligible. */
function inQueueOrder(lines: readonly Line[]): readonly Line[] {
  const positionOf = ({ state, site, row }: Line): number =>
    state !== 'waiting'
      ? Number.MAX_SAFE_INTEGER
      : site === ''
        ? (row.scheduling?.position ?? 0)
        : 0
  return lines.toSorted((a, b) => positionOf(a) - positionOf(b))
}

/** Implements `-S i,-t`: sorts by --format letters. A minus sign sorts in descending order. */
function sortedBy(keys: string | undefined, lines: readonly Line[], now: number): readonly Line[] {
  if (keys === undefined) return lines
  const order = keys.split(',').map((key) => {
    const field = findLetter(key.replace(/^[+-]/, ''))
    if (!field) throw badUsage('squeue', `Invalid sort specification: ${key}`)
    return { field, sign: key.startsWith('-') ? -1 : 1 }
  })
  const values = new Map(
    lines.map((line) => [
      line,
      order.map(({ field }) => (field.squeueValue ?? field.value)(line, now)),
    ]),
  )
  return lines.toSorted((a, b) => {
    for (const [at, { sign }] of order.entries()) {
      const before = values.get(a)![at]!.localeCompare(values.get(b)![at]!, 'en', { numeric: true })
      if (before !== 0) return sign * before
    }
    return 0
  })
}

function rejectUnsupported(command: string, parsed: Parsed, names: readonly string[]): void {
  const found = names.find((name) => parsed.has(name))
  if (found) throw badUsage(command, `--${found} is not supported by gridnode`)
}

/** Parses a state filter. Returns undefined if there is none, which selects unfinished jobs. */
function parseStates(text: string | undefined): ReadonlySet<string> | 'all' | undefined {
  if (text === undefined) return undefined
  const words = text
    .toUpperCase()
    .split(',')
    .map((word) => word.trim())
  return words.includes('ALL') ? 'all' : new Set(words)
}

/** Returns the user that `--user` names, if it names one, so that the daemon sends no other jobs. */
function onlyUser(parsed: Parsed): string | undefined {
  const users = parsed.values('user').flatMap((text) => text.split(','))
  return users.length === 1 && users[0] !== '' ? users[0] : undefined
}

function matchesFilters(
  line: Line,
  parsed: Parsed,
  states: ReadonlySet<string> | 'all' | undefined,
  context: Context,
): boolean {
  const among = (name: string, value: string): boolean =>
    !parsed.has(name) || parsed.values(name).some((text) => text.split(',').includes(value))
  const ofAccount = [...parsed.values('account'), ...parsed.values('accounts')].flatMap((text) =>
    text.toLowerCase().split(','),
  )
  const { short, long } = slurmStates[line.state]
  const inState =
    states === 'all' ||
    (states === undefined ? !hasEnded(line) : states.has(short) || states.has(long))
  const mine = !parsed.has('me') || isOwn(context, line)
  return (
    inState &&
    mine &&
    among('user', line.row.user) &&
    among('name', line.row.name) &&
    among('partition', partition(line)) &&
    among('qos', qos) &&
    among('nodelist', line.site) &&
    (ofAccount.length === 0 || ofAccount.includes(account(line).toLowerCase()))
  )
}

interface Columns {
  line(cell: (field: SlurmField) => string): string
}

/**
 * Parses a format with fields such as `%i`, `%.18i` (right-aligned) and `%-8j`, and literal text.
 */
function letterColumns(format: string): Columns {
  const parts = [...format.matchAll(/%(\.?)(-?\d*)([A-Za-z%])|([^%]+|%)/g)].map((match) => {
    const [whole, right, width, letter, text] = match
    if (text !== undefined || letter === '%') return { text: text ?? '%' }
    const field = findLetter(letter ?? '')
    if (!field) throw badUsage('squeue', `Invalid job format specification: ${whole}`)
    return { field, width: Number(width), right: right === '.' }
  })
  return {
    line: (cell) =>
      parts.map((part) => ('text' in part ? part.text : fitted(cell(part.field), part))).join(''),
  }
}

/**
 * Parses a format such as `jobid,state:20,name:.30,user:|`. Each field may have a width and a
 * suffix. With a bare colon, the value is not padded.
 */
function longColumns(format: string): Columns {
  const parts = format
    .split(',')
    .filter((word) => word.trim() !== '')
    .map((word) => {
      const [, name = '', size] = /^\s*([^:]*)(?::([^]*))?$/.exec(word)!
      const field = findLongName(name)
      if (!field) throw badUsage('squeue', `Invalid job format specification: ${name}`)
      const [, right = '', width = '', end = ''] = /^(\.?)(\d*)([^]*)$/.exec(size ?? '20')!
      return { field, width: Number(width), right: right === '.', end }
    })
  return {
    line: (cell) => parts.map((part) => `${fitted(cell(part.field), part)}${part.end}`).join(''),
  }
}

interface ColumnLayout {
  readonly field: SlurmField
  /** 0 disables padding. */
  readonly width: number
  readonly right: boolean
}

function fitted(text: string, { field, width, right }: ColumnLayout): string {
  if (width === 0) return text
  const cut = isWhole(field, text) ? text : text.slice(0, Math.abs(width))
  return right ? cut.padStart(width) : cut.padEnd(Math.abs(width))
}

/** Returns whether the value must not be truncated. A pending array's task list may be. */
function isWhole({ whole }: SlurmField, text: string): boolean {
  return whole === true && !text.includes('[')
}

const sacctOptions = [
  'noheader n',
  'format o =',
  'jobs j =',
  'parsable p',
  'parsable2 P',
  'delimiter - =',
  'starttime S =',
  'endtime E =',
  'user u =',
  'uid - =',
  'allusers a',
  'allocations X',
  'state s =',
  'name - =',
  'brief b',
  'long l',
  'units - =',
  'duplicates D',
  'array -',
  'partition r =',
  'truncate T',
  'noconvert -',
  'completion c',
  'clusters M =',
  'accounts A =',
  'helpformat e',
  'local-db -',
  'wckeys W =',
  'allclusters L',
  'json -',
]
const sacctUnsupported = ['completion']
const sacctFormat = 'JobID,JobName,Partition,Account,AllocCPUS,State,ExitCode'
/** The columns of `--long` that can have a value here. */
const sacctLongFormat =
  'JobID,JobIDRaw,JobName,Partition,MaxRSS,AveRSS,AveCPU,NTasks,AllocCPUS,Elapsed,State,ExitCode,' +
  'ReqMem,ReqTRES,AllocTRES,TRESUsageInTot'

export async function sacct(context: Context, args: readonly string[]): Promise<number> {
  const parsed = withVariables(
    getopt(args, { command: 'sacct', options: sacctOptions }),
    context.terminal.env,
    { SACCT_FORMAT: 'format' },
  )
  rejectUnsupported('sacct', parsed, sacctUnsupported)
  if (parsed.has('helpformat')) {
    await context.terminal.out.write(fieldNames())
    return exitCodes.done
  }
  const now = context.terminal.nowEpochMs()
  const named = parsed.has('jobs')
    ? splitIds(parsed.values('jobs')).map((id) => id.replace(/\.(batch|extern|\d+)$/, ''))
    : undefined
  const states = parseStates(parsed.value('state'))
  const mine = !named && !parsed.has('user') && !parsed.has('allusers')
  const from = instantOf(parsed.value('starttime'), named ? 0 : midnight(now), now)
  const until = instantOf(parsed.value('endtime'), Infinity, now)
  const sites = await sitesOfClusters(context, 'sacct', parsed.value('clusters'))
  const user = mine ? userName(context.terminal) : onlyUser(parsed)
  /** Returns the converted pages, oldest first. Only these are kept, because there may be millions of jobs. */
  const shown = async <T>(convert: (lines: readonly Line[]) => T): Promise<T[]> => {
    const pages: T[] = []
    const found = named
      ? [(await findLines(context, { ids: named, state: 'all' })).lines]
      : linePages(context, { state: 'all', user, since: from })
    for await (const lines of found) {
      const selected = atSites(parsed.has('array') ? eachTask(lines) : lines, sites).filter(
        (line) =>
          (line.row.endedEpochMs ?? Infinity) >= from &&
          line.row.submittedEpochMs <= until &&
          matchesFilters(line, parsed, states ?? 'all', context),
      )
      pages.unshift(
        convert(selected.sort((a, b) => a.row.submittedEpochMs - b.row.submittedEpochMs)),
      )
    }
    return pages
  }
  const format = parsed.has('brief')
    ? 'JobID,State,ExitCode'
    : (parsed.value('format') ?? (parsed.has('long') ? sacctLongFormat : sacctFormat))
  if (parsed.has('json')) {
    await context.terminal.out.write(sacctDocument((await shown((lines) => lines)).flat(), now))
    return exitCodes.done
  }
  const columns = format
    .split(',')
    .filter((word) => word.trim() !== '')
    .map((word) => {
      const [name = '', width] = word.trim().split('%')
      const field = findSacctField(name)
      if (!field) throw badUsage('sacct', `fatal: Invalid field requested: "${name}"`)
      const wide = width === undefined ? (field.sacctWidth ?? 10) : Number(width)
      return { field, title: field.name, width: wide }
    })
  const parsable = parsed.has('parsable2') || parsed.has('parsable')
  const between = parsed.value('delimiter') ?? '|'
  const tail = parsed.has('parsable') && !parsed.has('parsable2') ? between : ''
  const print = (cells: readonly string[]): string =>
    parsable
      ? `${cells.join(between)}${tail}\n`
      : `${cells
          .map((cell, index) => {
            const { field, width } = columns[index]!
            const cut =
              cell.length > Math.abs(width) && !isWhole(field, cell)
                ? `${cell.slice(0, Math.abs(width) - 1)}+`
                : cell
            return width < 0 ? cut.padEnd(-width) : cut.padStart(width)
          })
          .join(' ')} \n`
  let text = ''
  if (!parsed.has('noheader')) {
    text += print(columns.map(({ title }) => title))
    if (!parsable) text += print(columns.map(({ width }) => '-'.repeat(Math.abs(width))))
  }
  const instant = instantWriter(context)
  const pages = await shown((lines) =>
    lines
      .map((line) => print(columns.map(({ field }) => instant(field.value(line, now)))))
      .join(''),
  )
  for (const page of [text, ...pages]) await context.terminal.out.write(page)
  return exitCodes.done
}

/** Lists the field names four to a line, as callers of `--helpformat` expect. */
function fieldNames(): string {
  const names = slurmFields.map(({ name }) => name).toSorted()
  const rows = names.flatMap((_, at) => (at % 4 === 0 ? [names.slice(at, at + 4)] : []))
  return rows
    .map(
      (row) =>
        `${row
          .map((name) => name.padEnd(19))
          .join(' ')
          .trimEnd()}\n`,
    )
    .join('')
}

/** SLURM_TIME_FORMAT=%s selects seconds since the epoch. Other formats are ignored. */
function instantWriter({ terminal }: Context): (text: string) => string {
  if (terminal.env['SLURM_TIME_FORMAT'] !== '%s') return (text) => text
  const pattern = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d$/
  return (text) => (pattern.test(text) ? String(new Date(text).getTime() / 1_000) : text)
}

/** Formats a time as ctime(3) does: `Fri Nov 20 19:50:17 2026`, with a space-padded day. */
function dateLine(epochMs: number): string {
  const [weekday, month, day = '', year, time] = new Date(epochMs).toString().split(' ')
  return [weekday, month, day.replace(/^0/, ' '), time, year].join(' ')
}
