// Reads the runs of a cluster from an export of `sacct`.
//
// Invariant: each row becomes a run, is counted as omitted with its reason, or causes an InputError.

import { parseTime } from '../../../../node/scheduler/slurm/output.ts'
import { InputError, quoted } from './input-error.ts'
import { splitExport, type Row } from './sacct-table.ts'
import {
  dateOrderOf,
  needsDateOrder,
  parseCount,
  parseTimestamp,
  type DateOrder,
} from './sacct-values.ts'

export interface ExportedRun {
  readonly eligibleEpochMs: number
  readonly startEpochMs: number
  /** For a job that was still running, the last time in the export. */
  readonly endEpochMs: number
  readonly cores: number
  /** At least the run time. */
  readonly limitSeconds: number
}

export type Omitted = 'job steps' | 'never started' | 'no run time' | 'repeated'

export interface SacctExport {
  /** Not empty, and in the order in which they became eligible. */
  readonly runs: readonly ExportedRun[]
  readonly omitted: ReadonlyMap<Omitted, number>
}

/** The columns that can supply each value. The first is that of the manual. */
const sources = {
  id: ['JobID', 'JobIDRaw'],
  eligible: ['Eligible', 'Submit'],
  start: ['Start'],
  end: ['End', 'ElapsedRaw', 'Elapsed'],
  cores: ['AllocCPUS', 'NCPUS', 'AllocTRES', 'ReqCPUS'],
  limit: ['Timelimit', 'TimelimitRaw'],
} as const

type Field = keyof typeof sources
type Columns = Readonly<Record<Field, { readonly name: string; readonly at: number }>>

interface Parsed extends Omit<ExportedRun, 'endEpochMs' | 'limitSeconds'> {
  readonly endEpochMs: number | undefined
  readonly limitSeconds: number | undefined
}

const noTime = /^(unknown|none)$/i
const noLimit = /^(unlimited|infinite|partition_[a-z]*\+?|invalid|)$/i

/** @throws InputError */
export function parseExport(text: string, given?: DateOrder): SacctExport {
  const table = splitExport(text)
  const columns = columnsOf(table.columns)
  const order = given ?? provenOrder(text, columns)
  const clusterAt = table.columns.indexOf('cluster')
  const omitted = new Map<Omitted, number>()
  const runs = new Map<string, Parsed>()
  let [cluster, lastId] = ['', '']
  for (const row of table.rows) {
    const named = row.cells[clusterAt] || cluster
    if ((cluster ||= named) !== named) {
      throw new InputError(
        `line ${row.line}: it has jobs of ${quoted(cluster)} and ${quoted(named)}; ` +
          'export each cluster to its own file with --clusters',
      )
    }
    const id = row.cells[columns.id.at]!
    // A spreadsheet may write the step 12.0 as 12, or the job 12 as 12.0. Steps have no time limit.
    const hasLimit = row.cells[columns.limit.at] !== ''
    const isStep = id.includes('.')
      ? !hasLimit || !id.endsWith('.0') || id === `${lastId}.0`
      : !hasLimit && id === lastId
    const run = isStep ? 'job steps' : parseRow(row, columns, order)
    if (!isStep) lastId = id
    // Fixed columns truncate long IDs. The runs of a requeued job differ in their starts.
    const key =
      typeof run === 'string' || id.endsWith('+') ? `${row.line}` : `${id} ${run.startEpochMs}`
    const reason = typeof run === 'string' ? run : runs.has(key) ? 'repeated' : undefined
    if (reason) omitted.set(reason, (omitted.get(reason) ?? 0) + 1)
    // A later export has the end of a job that was still running.
    if (typeof run !== 'string' && runs.get(key)?.endEpochMs === undefined) runs.set(key, run)
  }
  if (runs.size > 0) return { runs: completed([...runs.values()]), omitted }
  throw new InputError(
    `it has no job that ran${omittedText(omitted)}; check --allusers and --starttime`,
  )
}

export function omittedText(omitted: SacctExport['omitted']): string {
  const parts = [...omitted].map(([reason, rows]) => `${rows.toLocaleString('en-US')} ${reason}`)
  return parts.length > 0 ? ` (omitted rows: ${parts.join(', ')})` : ''
}

function columnsOf(header: readonly string[]): Columns {
  const found = Object.entries(sources).map(([field, names]) => {
    const name = names.find((one) => header.includes(one.toLowerCase()))
    return [
      field,
      { name: name ?? names[0], at: name ? header.indexOf(name.toLowerCase()) : -1 },
    ] as const
  })
  const missing = found.filter(([, { at }]) => at < 0).map(([, { name }]) => name)
  if (missing.length === 0) return Object.fromEntries(found) as Columns
  const format = Object.values(sources).map(([name]) => name)
  throw new InputError(
    `its header lacks ${missing.join(', ')}; export with --format=${format.join()}`,
  )
}

function provenOrder(text: string, columns: Columns): DateOrder | undefined {
  if (!/\d[/-]\d\d?[/-]\d{4}|\d\/\d\d?\/\d|(?<!\d)\d\d?-\d\d?-\d\d[ T]/.test(text)) return undefined
  for (const { cells } of splitExport(text).rows) {
    for (const { at } of [columns.eligible, columns.start, columns.end]) {
      const order = dateOrderOf(cells[at]!)
      if (order) return order
    }
  }
  return undefined
}

function parseRow(row: Row, columns: Columns, order: DateOrder | undefined): Parsed | Omitted {
  const cell = (field: Field): string => row.cells[columns[field].at]!
  const refuse = (field: Field, expected: string): never => {
    const { name } = columns[field]
    throw new InputError(
      `line ${row.line}: ${name}: got ${quoted(cell(field))}, expected ${expected}`,
    )
  }
  const time = (field: Field): number | undefined => {
    if (noTime.test(cell(field))) return undefined
    if (!order && needsDateOrder(cell(field))) {
      refuse(
        field,
        'a date that shows which number is the day; add --dates day-first or month-first',
      )
    }
    return (
      parseTimestamp(cell(field), order) ??
      refuse(
        field,
        'a date and time such as 2027-01-31T14:05:00; export with SLURM_TIME_FORMAT=standard',
      )
    )
  }
  /** `rawSeconds` is the unit of a Raw column. Fixed columns truncate a limit to `365-00:00+`. */
  const seconds = (field: Field, rawSeconds: number): number =>
    columns[field].name.endsWith('Raw')
      ? rawSeconds * (parseCount(cell(field)) ?? refuse(field, 'a whole number'))
      : (parseTime(field === 'limit' ? cell(field).replace(/\+$/, '') : cell(field)) ??
        refuse(field, 'a duration such as 1-12:00:00'))

  if (!/^\d/.test(cell('id'))) refuse('id', 'a job ID; remove the lines that are not jobs')
  const startEpochMs = time('start')
  if (startEpochMs === undefined) return 'never started'
  const endEpochMs =
    columns.end.name === 'End' ? time('end') : startEpochMs + 1_000 * seconds('end', 1)
  const isTres = columns.cores.name === 'AllocTRES'
  const count = isTres ? (/\bcpu=([^,]*)/.exec(cell('cores'))?.[1] ?? '0') : cell('cores')
  const cores = parseCount(count) ?? refuse('cores', 'a whole number without separators')
  if (cores === 0) return 'never started'
  // Local time repeats an hour in autumn.
  if ((endEpochMs ?? Infinity) < startEpochMs - 3_600_000) refuse('end', 'a time after Start')
  if ((endEpochMs ?? Infinity) <= startEpochMs) return 'no run time'
  return {
    eligibleEpochMs: Math.min(time('eligible') ?? startEpochMs, startEpochMs),
    startEpochMs,
    endEpochMs,
    cores,
    limitSeconds: noLimit.test(cell('limit')) ? undefined : seconds('limit', 60),
  }
}

/** A job without a limit gets the longest one of the export, as that of its partition. */
function completed(runs: readonly Parsed[]): ExportedRun[] {
  const most = (of: (run: Parsed) => number): number =>
    runs.reduce((max, run) => Math.max(max, of(run)), 0)
  const lastEpochMs = most((run) => run.endEpochMs ?? run.startEpochMs + 1_000)
  const longest = most((run) => run.limitSeconds ?? 0)
  return runs
    .map(({ endEpochMs = lastEpochMs, limitSeconds = longest, ...run }) => ({
      ...run,
      endEpochMs,
      limitSeconds: Math.max(limitSeconds, (endEpochMs - run.startEpochMs) / 1_000),
    }))
    .sort((a, b) => a.eligibleEpochMs - b.eligibleEpochMs)
}
