// Emulates `squeue`: lists jobs or their steps with the requested columns, in Slurm's format.

import type { Context } from '../../base/command.ts'
import { exitCodes, failure } from '../../base/failure.ts'
import { userName } from '../../base/user-key.ts'
import { splitIds } from '../../batch/job-ids.ts'
import { eachTask, findLines, type Line } from '../../batch/rows.ts'
import { badUsage, getopt, withVariables } from '../batch/getopt.ts'
import { atSites, sitesOfClusters } from './clusters.ts'
import { squeueDocument } from './documents.ts'
import { findLetter, hasStep, ofStep, type SlurmField } from './fields.ts'
import { findLongName } from './long-names.ts'
import {
  dateLine,
  instantWriter,
  isWhole,
  matchesFilters,
  minJobAgeMs,
  onlyUser,
  parseStates,
  rejectUnsupported,
} from './queries.ts'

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
const squeueFormat = '%.18i %.9P %.8j %.8u %.2t %.10M %.6D %R'
const squeueLong = '%.18i %.9P %.8j %.8u %.8T %.10M %.9l %.6D %R'
const squeueStart = '%.18i %.9P %.8j %.8u %.2t %.19S %.6D %20Y %R'
const squeueSteps = '%.15i %.8j %.9P %.8u %.9M %N'

/** `format` is the value of --format or its default. `longFormat` overrides it. */
export function readSqueue(context: Context, args: readonly string[]) {
  const typed = getopt(args, { command: 'squeue', options: squeueOptions })
  const hasFormat = ['format', 'Format', 'long', 'start', 'steps'].some(typed.has)
  const parsed = withVariables(
    typed,
    context.terminal.env,
    hasFormat ? { ...squeueVariables, SQUEUE_FORMAT: '', SQUEUE_FORMAT2: '' } : squeueVariables,
  )
  rejectUnsupported('squeue', parsed, ['iterate'])
  if (parsed.value('steps')) throw badUsage('squeue', 'select the steps of a job with -s -j ID')
  const defaults = { steps: squeueSteps, start: squeueStart, long: squeueLong }
  const preset = Object.entries(defaults).find(([name]) => parsed.has(name))?.[1]
  const jobs = [...parsed.values('jobs'), ...parsed.operands]
  return {
    parsed,
    ids: jobs.length > 0 ? splitIds(jobs) : undefined,
    format: parsed.value('format') ?? preset ?? squeueFormat,
    longFormat: parsed.value('Format'),
  }
}

export async function squeue(context: Context, args: readonly string[]): Promise<number> {
  const { parsed, ids: named, format, longFormat } = readSqueue(context, args)
  const now = context.terminal.nowEpochMs()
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
    atSites(parsed.has('array') ? eachTask(ordered) : ordered, sites).filter(
      (line) =>
        matchesFilters(line, parsed, states, context) && (!parsed.has('steps') || hasStep(line)),
    ),
    now,
  )
  if (parsed.has('json')) {
    await context.terminal.out.write(squeueDocument(shown, now))
    return exitCodes.done
  }
  const requested = longFormat === undefined ? letterColumns(format) : longColumns(longFormat)
  const columns: Columns = parsed.has('steps')
    ? { line: (cell) => requested.line((field) => cell(ofStep(field))) }
    : requested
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

interface Columns {
  line(cell: (field: SlurmField) => string): string
}

/**
 * Parses a format with fields such as `%i`, `%.18i` (right-aligned) and `%-8j`, and literal text.
 * Slurm reads `%%i` as `%i`, and drops a final `%`.
 */
function letterColumns(format: string): Columns {
  const parts = [
    ...format
      .replace(/%+/g, '%')
      .replace(/%$/, '')
      .matchAll(/%(\.?)(-?\d*)([A-Za-z])|([^%]+|%)/g),
  ].map((match) => {
    const [whole, right, width, letter, text] = match
    if (text !== undefined) return { text }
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
