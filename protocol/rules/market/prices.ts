// Finds what a task costs by a site's price list: the first row that matches the home, the moment,
// the graphics processors and the size of the task. The host bids by it, and homes look their jobs
// up in the list that an offer has.
//
// A contract is for tasks of one size, so the price of its graphics processors is put on its cores:
// the ledger's statements know tasks, core-hours and GiB-hours only.

import type { SiteName } from '../../base/ids.ts'
import type { Shaped } from '../../base/shape.ts'
import { amount, integer, list, openRecord, optional, siteName, text } from '../../base/shape.ts'
import type { Microcredits } from '../../base/units.ts'
import { clampMicrocredits, mulDivDown, mulDivUp } from '../../base/units.ts'
import type { Asking } from '../jobs/needs.ts'
import type { Span } from '../jobs/queue.ts'
import { closesAt, opensAt, parseHours } from '../jobs/queue.ts'
import type { Rates } from '../ledger/tariff.ts'

export const priceLimits = {
  /** Without the last one, which counts for all else. */
  rows: 16,
  hoursPerRow: 8,
  homesPerRow: 16,
  /** What the list may take in an offer. */
  bytes: 4_096,
} as const

export const priceNamePattern = /^[a-z][a-z0-9-]{0,31}$/
/** The last row of each list: the prices of `[tariff]`. */
export const otherwiseName = 'default'

const size = (): ReturnType<typeof integer> => integer({ min: 0, max: Number.MAX_SAFE_INTEGER })

export const rowShape = openRecord({
  name: text({ bytesMax: 32 }),
  /** As in the config, such as `mon-fri 18:00-08:00`; absent: always. */
  hours: optional(list(text({ bytesMax: 64 }), { max: priceLimits.hoursPerRow })),
  /** Absent: for all sites. */
  homes: optional(list(siteName(), { max: priceLimits.homesPerRow })),
  /** 1: only for tasks with graphics processors, 0: only for others. */
  gpus: optional(integer({ min: 0, max: 1 })),
  memory_mib_min: optional(size()),
  memory_mib_max: optional(size()),
  cores_min: optional(size()),
  cores_max: optional(size()),
  walltime_seconds_max: optional(size()),
  task: amount(),
  core_hour: amount(),
  gib_hour: amount(),
  gpu_hour: amount(),
  factor_permille_max: integer({ min: 1, max: 1_000_000 }),
})

export const priceListShape = openRecord({
  /** The time zone of all hours, east of Greenwich. */
  offset_minutes: integer({ min: -900, max: 900 }),
  /** The first that matches counts; the last one counts for all else. */
  rows: list(rowShape, { min: 1, max: priceLimits.rows + 1 }),
})

export type PriceRow = Shaped<typeof rowShape>
export type PriceList = Shaped<typeof priceListShape>

/** A row as its own site has it. */
export interface HostPriceRow extends PriceRow {
  /** The queue of the local scheduler that tasks at this price run in; absent: the usual ones. */
  readonly queue?: string
}

export interface HostPrices extends PriceList {
  readonly rows: readonly HostPriceRow[]
}

/** What a price depends on: whose job it is, and the size of one of its tasks. */
export interface PricedTask {
  /** '': a site that no row names. */
  readonly home: SiteName | ''
  readonly cores: number
  readonly memoryMib: number
  readonly walltimeSeconds: number
  readonly gpus: number
}

/** As a job asks for it. */
export function pricedTask(home: SiteName, job: Asking & { readonly walltime_seconds: number }) {
  const { cores, memory_mib: memoryMib, walltime_seconds: walltimeSeconds, gpus = 0 } = job
  return { home, cores, memoryMib, walltimeSeconds, gpus } satisfies PricedTask
}

type Processors = Pick<PricedTask, 'cores' | 'gpus'>

/** What the plain prices of an offer are for. */
export const smallTask: PricedTask =
  { home: '', cores: 1, memoryMib: 1, walltimeSeconds: 1, gpus: 0 }

interface Rows<Row extends PriceRow> {
  readonly offset_minutes: number
  readonly rows: readonly Row[]
}

/** The row by which such a task is paid for when it is bid for at `nowMs`. */
export function rowFor<Row extends PriceRow>(
  { offset_minutes: offset, rows }: Rows<Row>, task: PricedTask, nowMs: number,
): Row {
  const last = rows.length - 1
  return rows.find((row, at) =>
    at === last || (fits(row, task) && isOpen(hoursOf(row), nowMs, offset)))!
}

/** The rows that can apply to such a task at some time of the week; at least one. */
export function rowsAtAnyTime({ rows }: PriceList, task: PricedTask): readonly PriceRow[] {
  const fitting = rows.filter((row, at) => at === rows.length - 1 || fits(row, task))
  const always = fitting.findIndex(({ hours }) => hours === undefined)
  return always < 0 ? fitting : fitting.slice(0, always + 1)
}

/** Whether the row of this name is there and its hours are now. */
export function isRowOpen(
  { offset_minutes: offset, rows }: PriceList, name: string, nowMs: number,
): boolean {
  const row = rows.find((one) => one.name === name)
  return row !== undefined && isOpen(hoursOf(row), nowMs, offset)
}

function fits(row: PriceRow, task: PricedTask): boolean {
  const { homes, gpus } = row
  if (homes && !(homes as readonly string[]).includes(task.home)) return false
  if (gpus !== undefined && gpus !== Math.min(1, task.gpus)) return false
  return task.memoryMib >= (row.memory_mib_min ?? 0) && task.cores >= (row.cores_min ?? 0)
    && task.memoryMib <= (row.memory_mib_max ?? Infinity)
    && task.cores <= (row.cores_max ?? Infinity)
    && task.walltimeSeconds <= (row.walltime_seconds_max ?? Infinity)
}

/** Undefined: always. Hours of a later version that cannot be read here are never. */
function hoursOf({ hours }: PriceRow): readonly Span[] | undefined {
  return hours?.flatMap((one) => {
    const read = parseHours(one)
    return read.ok ? read.value : []
  })
}

function isOpen(hours: readonly Span[] | undefined, nowMs: number, offset: number): boolean {
  return hours === undefined || (hours.length > 0 && opensAt(hours, nowMs, offset) === nowMs)
}

/** The rates of a contract for such tasks; `core_hour` includes their graphics processors. */
export function ratesFor(row: PriceRow, { cores, gpus }: Processors): Rates {
  const ofGpus = mulDivUp(row.gpu_hour, BigInt(gpus), BigInt(cores))
  return {
    task: row.task, core_hour: clampMicrocredits(row.core_hour + ofGpus), gib_hour: row.gib_hour,
  }
}

/**
 * Which part of a contract's `core_hour` is for its cores and which for its graphics processors,
 * each for an hour of one. `row` is the one that the task has in the list.
 */
export function coresAndGpus(
  core_hour: Microcredits, row: PriceRow, { cores, gpus }: Processors,
): { readonly core_hour: Microcredits; readonly gpu_hour: Microcredits } {
  if (gpus === 0 || core_hour <= row.core_hour) return { core_hour, gpu_hour: 0n as Microcredits }
  // Rounding to a microcredit of a core-hour makes no dearer graphics processor.
  if (core_hour === ratesFor(row, { cores, gpus }).core_hour) return row
  const more = mulDivDown(core_hour - row.core_hour, BigInt(cores), BigInt(gpus))
  return { core_hour: row.core_hour, gpu_hour: clampMicrocredits(more) }
}

/**
 * When other rates begin to count for such a task; undefined: never, as far as the list says. Rows
 * change only where hours begin or end, so no other moments are looked at.
 */
export function priceEnds(
  { offset_minutes: offset, rows }: PriceList, task: PricedTask, nowMs: number,
): number | undefined {
  const fitting = rows.filter((row, at) => at === rows.length - 1 || fits(row, task))
    .map((row) => ({ row, hours: hoursOf(row) }))
  const last = fitting.pop()!.row
  const rowAt = (at: number): PriceRow =>
    fitting.find(({ hours }) => isOpen(hours, at, offset))?.row ?? last
  const before = rowAt(nowMs)
  for (let at = nowMs; ;) {
    const next = Math.min(...fitting.map(({ hours = [] }) => {
      const opens = opensAt(hours, at, offset)
      return opens > at ? opens : closesAt(hours, at, offset) ?? Infinity
    }))
    if (next > nowMs + weekMs) return undefined
    if (!areSame(before, rowAt(next), task)) return next
    at = next
  }
}

const weekMs = 7 * 24 * 3_600_000

function areSame(one: PriceRow, other: PriceRow, task: PricedTask): boolean {
  const [a, b] = [ratesFor(one, task), ratesFor(other, task)]
  return a.task === b.task && a.core_hour === b.core_hour && a.gib_hour === b.gib_hour
    && one.factor_permille_max === other.factor_permille_max
}

/** Prices rise in proportion to the load, from 1000 when idle to `most` when full. */
export function loadFactorOf(
  most: number,
  { coresTotal, coresFree }: { readonly coresTotal: number; readonly coresFree: number },
): number {
  if (coresTotal <= 0) return 1_000
  const used = Math.min(coresTotal, Math.max(0, coresTotal - coresFree))
  return 1_000 + Math.floor(((most - 1_000) * used) / coresTotal)
}
