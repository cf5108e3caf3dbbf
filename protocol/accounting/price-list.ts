// The words of a price list: for whom a row is, what a full site asks, and when it has guests.

import { formatBytes, formatDuration } from '../base/units.ts'
import { weekTime, type Zone } from '../rules/jobs/hours.ts'

/** Whose tasks a row is for, and of which size. What is left out does not matter. */
export interface PriceTerms {
  /** Empty: all sites. */
  readonly homes: readonly string[]
  /** Only for tasks with graphics processors, or only for others; left out: both. */
  readonly gpus?: boolean
  readonly memoryMibMin?: number
  readonly memoryMibMax?: number
  readonly coresMin?: number
  readonly coresMax?: number
  readonly walltimeSecondsMax?: number
  /** Only for tasks whose whole walltime lies in the hours of the row. */
  readonly wholeWalltime?: boolean
}

export function whoseText(row: PriceTerms): string {
  const parts = [row.homes.join(', ')]
  if (row.gpus !== undefined) parts.push(row.gpus ? 'with GPUs' : 'without GPUs')
  parts.push(rangeText(row.memoryMibMin, row.memoryMibMax, mib))
  parts.push(rangeText(row.coresMin, row.coresMax, coresText))
  if (row.walltimeSecondsMax !== undefined) {
    parts.push(`up to ${formatDuration(row.walltimeSecondsMax)}`)
  }
  if (row.wholeWalltime) parts.push('whole walltime in hours')
  return parts.filter((part) => part !== '').join(', ') || 'all'
}

interface Guests {
  readonly fromEpochMs: number
  readonly untilEpochMs?: number
  readonly cores?: number
}

/** `guests from sat 00:00 until mon 00:00, on at most 64 cores`; '' where nothing limits them. */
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
  const most = cores === undefined ? '' : ` on at most ${coresText(cores)}`
  return `guests${from}${until}${most}`
}

/** `sat 14:05`, by the clock of the site */
export function timeText(epochMs: number, zone: Zone): string {
  const { day, time } = weekTime(epochMs, zone)
  return `${day} ${time}`
}

/** `2.0x`, `1.25x` */
export function timesText(permille: number): string {
  const digits = String(permille % 1_000)
    .padStart(3, '0')
    .replace(/0{1,2}$/, '')
  return `${Math.floor(permille / 1_000)}.${digits}x`
}

/** `2 GiB up`, `up to 8 GiB`, `2 GiB to 8 GiB`; '' for any size. */
function rangeText(
  least: number | undefined,
  most: number | undefined,
  text: (figure: number) => string,
): string {
  if (least === undefined) return most === undefined ? '' : `up to ${text(most)}`
  return most === undefined ? `${text(least)} up` : `${text(least)} to ${text(most)}`
}

function mib(count: number): string {
  return formatBytes(count * 2 ** 20)
}

function coresText(count: number): string {
  return count === 1 ? '1 core' : `${count} cores`
}
