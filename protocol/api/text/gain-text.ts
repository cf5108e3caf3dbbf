// Formats the report on the gain, for the command line, the console and the forecast.

import { hoursText } from '../../accounting/report-csv.ts'
import { isoTime } from '../../base/months.ts'
import { formatDuration, plural } from '../../base/units.ts'
import type { GainReport, GainSums } from '../gain.ts'

export interface GainLine {
  readonly label: string
  readonly value: string
  readonly detail: string
}

export function gainText(report: GainReport): string {
  const lines = gainLines(report)
  const width = Math.max(...lines.map(({ label }) => label.length))
  const rows = lines.map(
    ({ label, value, detail }) => `${label.padEnd(width)}  ${value}${detail && `, ${detail}`}\n`,
  )
  const subject = report.user === undefined ? report.site : `${report.user} at ${report.site}`
  return `${subject}, ${gainPeriod(report)}\n\n${rows.join('')}\n${report.method}\n`
}

export function gainPeriod({ fromEpochMs, untilEpochMs }: GainReport): string {
  return `${[...new Set([fromEpochMs, untilEpochMs].map(gainDate))].join(' to ')} (UTC)`
}

export function gainDate(epochMs: number): string {
  return isoTime(epochMs).slice(0, 10)
}

export function gainLines({ total, user }: Pick<GainReport, 'total' | 'user'>): GainLine[] {
  const sent = total.leftJobs + total.returnedJobs
  const work = (label: string, jobs: number, coreSeconds: number): GainLine => ({
    label,
    value: plural(jobs, 'job'),
    detail: coreTime(coreSeconds),
  })
  const share = (label: string, jobs: number): GainLine => ({
    label,
    value: percent(jobs, sent + total.stayedJobs),
    detail: plural(jobs, 'job'),
  })
  return [
    work('Sent', sent, total.sentCoreSeconds),
    ...(user === undefined ? [work('Hosted', total.hostedJobs, total.hostedCoreSeconds)] : []),
    share('Left', total.leftJobs),
    share('Stayed', total.stayedJobs),
    share('Returned', total.returnedJobs),
    {
      label: 'Discarded',
      value: coreTime(total.discardedCoreSeconds),
      detail: `${percent(total.discardedCoreSeconds, total.sentCoreSeconds)} of the time sent`,
    },
    { label: 'Wait saved', ...savedWait(total) },
  ]
}

/** The estimate never appears without its range, or without the jobs that it omits. */
export function savedWait(total: GainSums): Omit<GainLine, 'label'> {
  const { estimatedJobs, savedSeconds, savedSecondsLow, savedSecondsHigh } = total
  const left = total.leftJobs
  if (left === 0 && estimatedJobs === 0) return { value: 'none', detail: 'no job has left' }
  if (estimatedJobs === 0) return { value: 'unknown', detail: 'no job has an estimate' }
  const range = `between ${waitTime(savedSecondsLow)} and ${waitTime(savedSecondsHigh)}`
  const unknown = left > estimatedJobs ? `; unknown for ${plural(left - estimatedJobs, 'job')}` : ''
  return { value: `about ${waitTime(savedSeconds)}`, detail: range + unknown }
}

/** A small amount keeps a smaller unit, so that it does not appear as zero. */
function coreTime(seconds: number): string {
  return seconds > 0 && seconds < 360
    ? plural(seconds, 'core-second')
    : `${hoursText(seconds, seconds < 360_000 ? 1 : 0)} core-hours`
}

function waitTime(seconds: number): string {
  const size = Math.abs(seconds)
  const text =
    size < 3_600
      ? formatDuration(size < 600 ? size : size - (size % 60))
      : `${hoursText(size, size < 36_000 ? 1 : 0)} hours`
  return seconds < 0 ? `-${text}` : text
}

/** Only none and all appear as 0% and 100%. */
function percent(part: number, all: number): string {
  if (part === 0 || all === 0) return '0%'
  const rounded = Math.round((100 * part) / all)
  return rounded === 0 ? '<1%' : rounded === 100 && part < all ? '>99%' : `${rounded}%`
}
