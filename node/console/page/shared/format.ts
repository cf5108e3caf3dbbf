// Formats numbers, times and states as the command line does, in the browser's time zone.

import type { JobStateName, JobSummary, TaskRow } from '../../../../protocol/api/jobs.ts'
import { grouped, roundedCredits } from '../../../../protocol/base/amount-text.ts'
import { controlCharacters } from '../../../../protocol/base/printable.ts'
import { decimalCredits, formatCredits, formatDuration } from '../../../../protocol/base/units.ts'

export { grouped } from '../../../../protocol/base/amount-text.ts'

export type State = JobStateName | TaskRow['state']

/** Selects the colors of a badge, banner, figure or progress bar. */
export type Tone = 'neutral' | 'good' | 'bad' | 'warn' | 'busy'

let isExact = false

/** Enables or disables exact values: unrounded amounts and full timestamps. */
export function setExactValues(isOn: boolean): void {
  isExact = isOn
}

export function credits(amount: string | bigint): string {
  return formatCredits(BigInt(amount)).replace(' cr', '')
}

/**
 * Formats microcredits with two decimals, such as `0.24` for 244,666, so that columns are easy to
 * compare.
 */
export function hundredths(amount: string | bigint): string {
  return isExact ? millionths(amount) : roundedCredits(amount)
}

/**
 * Formats microcredits at the ledger's full precision, such as `1,204.244666`, so that decimal
 * points align.
 */
export function millionths(amount: string | bigint): string {
  return decimalCredits(BigInt(amount)).replace(/\d+/, (whole) => grouped(Number(whole)))
}

/** Formats an estimate with two significant digits: `20` for 19.7 credits, `0.023` for 0.0234. */
export function roughly(amount: string): string {
  const rounded = Number((Number(amount) / 1e6).toPrecision(2))
  return rounded >= 1_000 ? grouped(rounded) : String(rounded)
}

export function totalAmount(rows: readonly { readonly amount: string }[]): string {
  return String(rows.reduce((sum, { amount }) => sum + BigInt(amount), 0n))
}

/** Returns a job's number, or the start of its id if it has none. */
export function briefId({ job, number }: Pick<JobSummary, 'job' | 'number'>): string {
  return number === undefined ? job.slice(0, 4) : String(number)
}

/** Returns a job's name, or its brief id if it has none. */
export function jobName(job: Pick<JobSummary, 'job' | 'number' | 'name'>): string {
  return plain(job.name) || briefId(job)
}

export function capitalized(text: string): string {
  return text.replace(/^./, (letter) => letter.toUpperCase())
}

export function plural(count: number, one: string, many = `${one}s`): string {
  return `${grouped(count)} ${count === 1 ? one : many}`
}

export function age(sinceEpochMs: number, untilEpochMs = Date.now()): string {
  const seconds = Math.max(0, Math.floor((untilEpochMs - sinceEpochMs) / 1_000))
  if (seconds === 0) return '<1s'
  // Rounds down to minutes so that the display does not change every second.
  return formatDuration(seconds < 60 ? seconds : seconds - (seconds % 60))
}

const two = (value: number): string => String(value).padStart(2, '0')

/** Formats a timestamp in local time, such as `2026-11-20 11:51:43`. */
export function fullDate(epochMs: number): string {
  const at = new Date(epochMs)
  return (
    `${at.getFullYear()}-${two(at.getMonth() + 1)}-${two(at.getDate())} ${two(at.getHours())}:` +
    `${two(at.getMinutes())}:${two(at.getSeconds())}`
  )
}

/** Formats a time as `11:51` if it is today, and otherwise with its date. */
export function clockText(epochMs: number): string {
  const text = fullDate(epochMs)
  if (isExact) return text
  return fullDate(Date.now()).slice(0, 10) === text.slice(0, 10)
    ? text.slice(11, 16)
    : text.slice(0, 16)
}

/** The pages that show the same as a command. */
const pagesOfCommands = new Map([
  ['audit evidence', 'Audit > Evidence'],
  ['admin guests', 'Jobs > Guest jobs'],
  ['admin invite list', 'Sites > Members and invitations'],
  ['billing ledger entries', 'Audit > Ledger'],
  ['billing ledger open', 'Billing'],
  ['sites federation', 'Sites > Governance'],
  ['sites peers', 'Sites'],
  ['status', 'Jobs'],
])

/** Adapts a message from the daemon: times become local, and pages replace equivalent commands. */
export function sentence(text: string): string {
  return plain(text)
    .replace(/\b\d{4}-\d{2}-\d{2} \d{2}:\d{2}:\d{2}Z/g, (time) =>
      clockText(Date.parse(time.replace(' ', 'T'))),
    )
    .replace(/; run 'gridnode ([a-z ]+)'$/, (advice, command: string) => {
      const page = pagesOfCommands.get(command)
      return page === undefined ? advice : `; see ${page}`
    })
}

/** A `sentence` that stands alone. It is capitalized unless it starts with a name, key or path. */
export function message(text: string): string {
  return /^[a-z]+ /.test(text) ? capitalized(sentence(text)) : sentence(text)
}

/** Formats a job's note, adding thousands separators to its task counts. */
export function noteText({ note, tasks }: Pick<JobSummary, 'note' | 'tasks'>): string {
  const counts = new Set(Object.values(tasks).map(String))
  return sentence(
    note.replace(/(?<=^| )\d{4,9}(?= )/g, (digits) =>
      counts.has(digits) ? grouped(Number(digits)) : digits,
    ),
  )
}

/** Makes terminal control characters and bidirectional marks visible and harmless. */
export function plain(text: string): string {
  return text.replace(controlCharacters, (mark) =>
    '\t\n'.includes(mark)
      ? mark
      : `‹${mark.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')}›`,
  )
}
