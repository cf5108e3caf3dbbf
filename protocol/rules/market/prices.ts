// Looks up a task's price in a site's price list: the first row that matches the home, the time,
// the GPUs and the task size. The host uses the list to bid, and homes read it from the offer.
//
// All tasks of a contract have the same size, so the price of their GPUs is folded into the
// core-hour rate: ledger statements account only for tasks, core-hours and GiB-hours.

import type { SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import { parseRanges, rangesSize } from '../../base/ranges.ts'
import {
  amount,
  integer,
  list,
  openRecord,
  optional,
  siteName,
  text,
  type Shaped,
} from '../../base/shape.ts'
import {
  clampMicrocredits,
  hourMs,
  mulDivDown,
  mulDivUp,
  type Microcredits,
} from '../../base/units.ts'
import { matchingGpuModel, requiredGpuModel } from '../jobs/gpu-model.ts'
import {
  closesAt,
  longestOpenMs,
  offsetAt,
  opensAt,
  parseHours,
  type Span,
  type Zone,
} from '../jobs/hours.ts'
import type { ResourceRequest } from '../jobs/needs.ts'
import { ownInputBytes } from '../jobs/platform/home-software.ts'
import type { Rates } from '../ledger/tariff.ts'
import { guestMarginMs } from './guests.ts'

export const priceLimits = {
  /** Excluding the final default row. */
  rows: 16,
  hoursPerRow: 8,
  homesPerRow: 16,
  /** Maximum size of the list in an offer. */
  bytes: 4_096,
} as const

export const priceNamePattern = /^[a-z][a-z0-9-]{0,31}$/
/** Name of the last row of every list, which has the prices of `[tariff]`. */
export const defaultRowName = 'default'

const size = (): ReturnType<typeof integer> => integer({ min: 0, max: Number.MAX_SAFE_INTEGER })

export const rowShape = openRecord({
  name: text({ bytesMax: 32 }),
  /** [RENT-4] [SPARE-2] `rentals` or `interruptible`: the row applies only to such calls. */
  for: optional(text({ bytesMax: 32 })),
  /** [SPARE-3] With `interruptible`: the time between SIGTERM and SIGKILL. */
  notice_s: optional(integer({ min: 1, max: 86_400 })),
  /** Hours as in the configuration, such as `mon-fri 18:00-08:00`. Default: always. */
  hours: optional(list(text({ bytesMax: 64 }), { max: priceLimits.hoursPerRow })),
  /** The homes to which the row applies. Default: all sites. */
  homes: optional(list(siteName(), { max: priceLimits.homesPerRow })),
  /** 1: only for tasks with GPUs; 0: only for tasks without. */
  gpus: optional(integer({ min: 0, max: 1 })),
  /** [PRICE-10] Only for tasks that request this GPU model. */
  gpu_model: optional(text({ bytesMax: 64 })),
  memory_mib_min: optional(size()),
  memory_mib_max: optional(size()),
  cores_min: optional(size()),
  cores_max: optional(size()),
  walltime_seconds_max: optional(size()),
  /** [PRICE-9] Minimum size of a job's inputs and sources, divided by its tasks. */
  bytes_min: optional(size()),
  /** [PRICE-7] If present, the row applies only if the task's full walltime is within its hours. */
  whole_walltime: optional(openRecord({})),
  task: amount(),
  core_hour: amount(),
  gib_hour: amount(),
  gpu_hour: amount(),
  factor_permille_max: integer({ min: 1, max: 1_000_000 }),
})

const offset = (): ReturnType<typeof integer> => integer({ min: -900, max: 900 })
/** An offer includes one year of daylight saving changes. */
const offsetChangesOffered = 2

export const priceListShape = openRecord({
  /** Offset east of UTC for all hours, until the first of `offset_changes`. */
  offset_minutes: offset(),
  /** [PRICE-8] In chronological order; absent if the offset is fixed. */
  offset_changes: optional(
    list(openRecord({ at_ms: size(), offset_minutes: offset() }), { max: 8 }),
  ),
  /** Such as `Europe/Berlin`, for display only. */
  time_zone: optional(text({ bytesMax: 64 })),
  /** The first matching row applies; the last row is the default. */
  rows: list(rowShape, { min: 1, max: priceLimits.rows + 1 }),
})

export type PriceRow = Shaped<typeof rowShape>
export type PriceList = Shaped<typeof priceListShape>

/** A row with its host-only settings. */
export interface HostPriceRow extends PriceRow {
  /** The local scheduler queue for tasks at this price; absent for the default queues. */
  readonly queue?: string
}

export interface HostPrices extends PriceList {
  readonly rows: readonly HostPriceRow[]
}

/** The inputs of a price lookup: the job's home and the size of one task. */
export interface PricedTask {
  /** '' represents a site that no row lists. */
  readonly home: SiteName | ''
  readonly cores: number
  readonly memoryMib: number
  readonly walltimeSeconds: number
  readonly gpus: number
  readonly gpuModel?: string
  /** The size of the inputs and sources, divided by the number of tasks. Defaults to 0. */
  readonly bytesPerTask?: number
  /** [RENT-4] The start of a rental. It replaces the current time in a price lookup. */
  readonly startEpochMs?: number
  /** [SPARE-2] Whether the task may be interrupted. */
  readonly interruptible?: boolean
}

export function bytesPerTaskOf(bytes: number, tasks: number): Pick<PricedTask, 'bytesPerTask'> {
  return bytes > 0 ? { bytesPerTask: Math.floor(bytes / Math.max(1, tasks)) } : {}
}

/** Extracts the inputs of a price lookup from a job. */
export function pricedTask(
  home: SiteName,
  job: ResourceRequest & {
    readonly walltime_seconds: number
    readonly inputs_bytes?: number
    readonly tasks?: string
    readonly interruptible?: number
    readonly requirements?: string
    readonly rental?: { readonly start_ms: number }
  },
) {
  const { cores, memory_mib: memoryMib, walltime_seconds: walltimeSeconds, gpus = 0 } = job
  const bytes = ownInputBytes(job, job.inputs_bytes ?? 0) + (job.data?.source_bytes ?? 0)
  const tasks = bytes > 0 ? parseRanges(job.tasks ?? '0', { last: limits.taskNumberMax }) : []
  const perTask = bytesPerTaskOf(bytes, rangesSize(tasks ?? []))
  const gpuModel = gpus > 0 ? requiredGpuModel(job.requirements ?? '') : undefined
  const spare = job.interruptible === 1 && { interruptible: true }
  return {
    home,
    cores,
    memoryMib,
    walltimeSeconds,
    gpus,
    ...(gpuModel !== undefined && { gpuModel }),
    ...perTask,
    ...spare,
    ...(job.rental && { startEpochMs: job.rental.start_ms }),
  } satisfies PricedTask
}

type Processors = Pick<PricedTask, 'cores' | 'gpus'>

/** The task to which the flat rates of an offer refer. */
export const smallTask: PricedTask = {
  home: '',
  cores: 1,
  memoryMib: 1,
  walltimeSeconds: 1,
  gpus: 0,
}

interface Rows<Row extends PriceRow> extends PriceList {
  readonly rows: readonly Row[]
}

export function zoneOf(list: Omit<PriceList, 'rows'>): Zone {
  return { offsetMinutes: list.offset_minutes, offsetChanges: list.offset_changes }
}

/** Returns the row that applies to a bid for such a task at `nowMs`. */
export function rowFor<Row extends PriceRow>(
  list: Rows<Row>,
  task: PricedTask,
  nowMs: number,
): Row {
  const last = list.rows.length - 1
  const atMs = task.startEpochMs ?? nowMs
  return list.rows.find(
    (row, at) =>
      at === last || (rowMatches(row, task) && applies(timesOf(row, task), atMs, zoneOf(list))),
  )!
}

/** Returns the rows that can apply to such a task at some time of the week; at least one. */
export function rowsAtAnyTime(list: PriceList, task: PricedTask): readonly PriceRow[] {
  // The night in which daylight saving ends is an hour longer.
  const extraMs = list.offset_changes ? hourMs : 0
  const isEverInHours = ({ hours, neededMs }: RowTimes): boolean =>
    hours === undefined || neededMs <= longestOpenMs(hours) + extraMs
  const matching = list.rows.filter(
    (row, at) =>
      at === list.rows.length - 1 ||
      (rowMatches(row, task) && (!row.whole_walltime || isEverInHours(timesOf(row, task)))),
  )
  const always = matching.findIndex(({ hours }) => hours === undefined)
  return always < 0 ? matching : matching.slice(0, always + 1)
}

/** Checks whether the named row exists and is currently within its hours. */
export function isRowOpen(list: PriceList, name: string, nowMs: number): boolean {
  const row = list.rows.find((one) => one.name === name)
  return row !== undefined && applies({ hours: hoursOf(row), neededMs: 0 }, nowMs, zoneOf(list))
}

/** Checks whether the row matches the home and task size, ignoring its hours. */
export function rowMatches(row: PriceRow, task: PricedTask): boolean {
  const { homes, gpus, gpu_model: model } = row
  if (!servesPurpose(row, task)) return false
  if (homes && !(homes as readonly string[]).includes(task.home)) return false
  if (gpus !== undefined && gpus !== Math.min(1, task.gpus)) return false
  if (model !== undefined && !(task.gpuModel && matchingGpuModel(task.gpuModel, [model])))
    return false
  return (
    task.memoryMib >= (row.memory_mib_min ?? 0) &&
    task.cores >= (row.cores_min ?? 0) &&
    (task.bytesPerTask ?? 0) >= (row.bytes_min ?? 0) &&
    task.memoryMib <= (row.memory_mib_max ?? Infinity) &&
    task.cores <= (row.cores_max ?? Infinity) &&
    task.walltimeSeconds <= (row.walltime_seconds_max ?? Infinity)
  )
}

/** Checks the row's `for`. A value that this version does not know matches no task. */
export function servesPurpose(row: PriceRow, { startEpochMs, interruptible }: PricedTask): boolean {
  if (row.for === undefined) return true
  if (startEpochMs !== undefined) return row.for === 'rentals'
  return interruptible === true && row.for === 'interruptible'
}

/** Parses a row's hours; undefined means always. Hours in an unknown newer syntax never match. */
function hoursOf({ hours }: PriceRow): readonly Span[] | undefined {
  return hours?.flatMap((one) => {
    const read = parseHours(one)
    return read.ok ? read.value : []
  })
}

interface RowTimes {
  readonly hours: readonly Span[] | undefined
  /** How long the hours must remain open after the task starts. */
  readonly neededMs: number
}

function timesOf(row: PriceRow, { walltimeSeconds, startEpochMs }: PricedTask): RowTimes {
  // [RENT-4] A rental starts on time, so it needs no margin and may end when the hours do.
  if (startEpochMs !== undefined) {
    return { hours: hoursOf(row), neededMs: walltimeSeconds * 1_000 - 1 }
  }
  const neededMs = row.whole_walltime ? walltimeSeconds * 1_000 + guestMarginMs : 0
  return { hours: hoursOf(row), neededMs }
}

function applies({ hours, neededMs }: RowTimes, nowMs: number, zone: Zone): boolean {
  if (hours === undefined) return true
  if (hours.length === 0 || opensAt(hours, nowMs, zone) > nowMs) return false
  return neededMs === 0 || nowMs + neededMs < (closesAt(hours, nowMs, zone) ?? Infinity)
}

/** Returns the next time after `nowMs` at which a row may start or stop applying. */
function nextChange({ hours = [], neededMs }: RowTimes, nowMs: number, zone: Zone): number {
  const opens = opensAt(hours, nowMs, zone)
  if (opens > nowMs) return opens
  const closes = closesAt(hours, nowMs, zone) ?? Infinity
  return closes - neededMs > nowMs ? closes - neededMs : closes
}

/** Returns the contract rates for such tasks; `core_hour` includes their GPUs. */
export function ratesFor(
  row: Rates & Pick<PriceRow, 'gpu_hour'>,
  { cores, gpus }: Processors,
): Rates {
  const ofGpus = mulDivUp(row.gpu_hour, BigInt(gpus), BigInt(cores))
  return {
    task: row.task,
    core_hour: clampMicrocredits(row.core_hour + ofGpus),
    gib_hour: row.gib_hour,
  }
}

/**
 * Splits a contract's `core_hour` into a price per core-hour and a price per GPU-hour. `row` is the
 * price list row of the task.
 */
export function coresAndGpus(
  core_hour: Microcredits,
  row: PriceRow,
  { cores, gpus }: Processors,
): { readonly core_hour: Microcredits; readonly gpu_hour: Microcredits } {
  if (gpus === 0 || core_hour <= row.core_hour) return { core_hour, gpu_hour: 0n as Microcredits }
  // Rounding the core-hour rate up to a microcredit must not inflate the GPU price.
  if (core_hour === ratesFor(row, { cores, gpus }).core_hour) return row
  const more = mulDivDown(core_hour - row.core_hour, BigInt(cores), BigInt(gpus))
  return { core_hour: row.core_hour, gpu_hour: clampMicrocredits(more) }
}

/**
 * Returns when the rates for such a task next change, or undefined if they never do. Rows change
 * only where hours start or end, so only those times are checked.
 */
export function priceEnds(list: PriceList, task: PricedTask, nowMs: number): number | undefined {
  const zone = zoneOf(list)
  const matching = list.rows
    .filter((row, at) => at === list.rows.length - 1 || rowMatches(row, task))
    .map((row) => ({ row, ...timesOf(row, task) }))
  const last = matching.pop()!.row
  const rowAt = (at: number): PriceRow =>
    matching.find((one) => applies(one, at, zone))?.row ?? last
  const before = rowAt(nowMs)
  for (let at = nowMs; ;) {
    const next = Math.min(...matching.map((one) => nextChange(one, at, zone)))
    if (next > nowMs + weekMs) return undefined
    if (!areSame(before, rowAt(next), task)) return next
    at = next
  }
}

const weekMs = 7 * 24 * hourMs

/** [PRICE-8] Returns the list to publish in an offer, and when its UTC offset next changes. */
export function offeredList(
  list: PriceList,
  nowMs: number,
): { readonly list: PriceList; readonly untilMs: number } {
  const { minutes, untilMs } = offsetAt(zoneOf(list), nowMs)
  const offset_changes = list.offset_changes
    ?.filter(({ at_ms }) => at_ms > nowMs)
    .slice(0, offsetChangesOffered)
  return {
    list: { ...list, offset_minutes: minutes, ...(offset_changes && { offset_changes }) },
    untilMs,
  }
}

function areSame(one: PriceRow, other: PriceRow, task: PricedTask): boolean {
  const [a, b] = [ratesFor(one, task), ratesFor(other, task)]
  return (
    a.task === b.task &&
    a.core_hour === b.core_hour &&
    a.gib_hour === b.gib_hour &&
    one.factor_permille_max === other.factor_permille_max
  )
}

/** Returns the load factor, which rises linearly from 1000 when idle to `max` when full. */
export function loadFactorOf(
  max: number,
  { coresTotal, coresFree }: { readonly coresTotal: number; readonly coresFree: number },
): number {
  if (coresTotal <= 0) return 1_000
  const used = Math.min(coresTotal, Math.max(0, coresTotal - coresFree))
  return 1_000 + Math.floor(((max - 1_000) * used) / coresTotal)
}
