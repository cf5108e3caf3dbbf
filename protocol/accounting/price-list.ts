// Formats the text of a price list: which tasks a row applies to, price multipliers, and when a
// site accepts guest jobs.

import { formatBytes, formatDuration } from '../base/units.ts'
import { weekTime, type Zone } from '../rules/jobs/hours.ts'
import { coresText, mib } from '../rules/jobs/needs.ts'

/** The homes and task sizes to which a row applies. An omitted field matches any task. */
export interface PriceTerms {
  /** `rentals` or `interruptible`. */
  readonly for?: string
  readonly noticeSeconds?: number
  /** An empty list matches all sites. */
  readonly homes: readonly string[]
  /** Matches only tasks with GPUs, or only tasks without; both if omitted. */
  readonly gpus?: boolean
  readonly gpuModel?: string
  readonly memoryMibMin?: number
  readonly memoryMibMax?: number
  readonly coresMin?: number
  readonly coresMax?: number
  /** Minimum size of a job's inputs and sources, divided by its number of tasks. */
  readonly bytesMin?: number
  readonly walltimeSecondsMax?: number
  /** Matches only tasks whose entire walltime is within the row's hours. */
  readonly wholeWalltime?: boolean
}

export function describePriceTerms(row: PriceTerms): string {
  const notice = row.noticeSeconds && `${formatDuration(row.noticeSeconds)} notice`
  const parts = [row.for ?? '', notice || '', row.homes.join(', ')]
  if (row.gpus !== undefined) parts.push(row.gpus ? 'with GPUs' : 'without GPUs')
  if (row.gpuModel !== undefined) parts.push(`GPU model ${row.gpuModel}`)
  parts.push(rangeText(row.memoryMibMin, row.memoryMibMax, mib))
  parts.push(rangeText(row.coresMin, row.coresMax, coresText))
  if (row.bytesMin !== undefined) parts.push(`inputs from ${formatBytes(row.bytesMin)} per task`)
  if (row.walltimeSecondsMax !== undefined) {
    parts.push(`up to ${formatDuration(row.walltimeSecondsMax)}`)
  }
  if (row.wholeWalltime) parts.push('entire walltime within hours')
  return parts.filter((part) => part !== '').join(', ') || 'all'
}

interface Guests {
  readonly fromEpochMs: number
  readonly untilEpochMs?: number
  readonly cores?: number
}

/**
 * Returns text such as `guests from sat 00:00 until mon 00:00 on at most 64 cores`, or '' if guest
 * jobs are not restricted.
 */
export function guestsText({
  guests,
  epochMs,
  offsetMinutes = 0,
  offsetChanges,
}: Partial<Zone> & {
  readonly guests?: Guests
  readonly epochMs: number
}): string {
  if (!guests) return ''
  const zone = { offsetMinutes, offsetChanges }
  const { fromEpochMs, untilEpochMs, cores } = guests
  const from = fromEpochMs > epochMs ? ` from ${timeText(fromEpochMs, zone)}` : ''
  const until = untilEpochMs === undefined ? '' : ` until ${timeText(untilEpochMs, zone)}`
  const coreLimit = cores === undefined ? '' : ` on at most ${coresText(cores)}`
  return `guests${from}${until}${coreLimit}`
}

interface Rentals {
  readonly cores: number
  readonly soonestSeconds: number
  readonly aheadSeconds: number
  readonly bookedCoreHoursMax?: number
}

/** Returns text such as `rents out 64 cores, 10m to 14d ahead`. */
export function rentalsText(rentals: Rentals): string {
  const { cores, soonestSeconds, aheadSeconds, bookedCoreHoursMax: max } = rentals
  const [soonest, ahead] = [soonestSeconds, aheadSeconds].map(formatDuration)
  const limit = max === undefined ? '' : `, up to ${max} core-hours per site`
  return `rents out ${coresText(cores)}, ${soonest} to ${ahead} ahead${limit}`
}

/** Formats a time as `sat 14:05`, in the site's time zone. */
export function timeText(epochMs: number, zone: Zone): string {
  const { day, time } = weekTime(epochMs, zone)
  return `${day} ${time}`
}

/** Formats a multiplier as `2.0x` or `1.25x`. */
export function formatMultiplier(permille: number): string {
  const digits = String(permille % 1_000)
    .padStart(3, '0')
    .replace(/0{1,2}$/, '')
  return `${Math.floor(permille / 1_000)}.${digits}x`
}

/** Returns `2 GiB or more`, `up to 8 GiB` or `2 GiB to 8 GiB`; '' for any size. */
function rangeText(
  min: number | undefined,
  max: number | undefined,
  text: (value: number) => string,
): string {
  if (min === undefined) return max === undefined ? '' : `up to ${text(max)}`
  return max === undefined ? `${text(min)} or more` : `${text(min)} to ${text(max)}`
}
