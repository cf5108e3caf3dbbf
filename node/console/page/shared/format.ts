// How the page words numbers, times and states: as the command line does, by the reader's clock.

import { decimalCredits, formatCredits, formatDuration } from '../../../../protocol/base/units.ts'
import type { JobStateName, JobSummary, TaskRow } from '../../../http/api/jobs.ts'

export type State = JobStateName | TaskRow['state']

/** A state never shows by its colour alone. */
export const signs: Readonly<Record<State, string>> = {
  waiting: '…',
  held: '‖',
  auctioning: '⚖',
  active: '▶',
  running: '▶',
  suspended: '‖',
  queued: '…',
  returning: '↩',
  done: '✓',
  failed: '✕',
  cancelled: '○',
  expired: '⌛',
}

let isExact = false

/** From now on sums are not rounded and times have their dates, or the other way round. */
export function wordExactly(isOn: boolean): void {
  isExact = isOn
}

export function credits(amount: string): string {
  return formatCredits(BigInt(amount)).replace(' cr', '')
}

/** `0.24` of 244,666 microcredits: under one another, sums are compared and not read. */
export function hundredths(amount: string): string {
  if (isExact) return millionths(amount)
  const rounded = (BigInt(amount) + 5_000n) / 10_000n
  if (rounded === 0n && amount !== '0') return '<0.01'
  return `${grouped(Number(rounded / 100n))}.${String(rounded % 100n).padStart(2, '0')}`
}

/** `1,204.244666`: all that the ledger has, and the point under the point. */
export function millionths(amount: string): string {
  return decimalCredits(BigInt(amount)).replace(/\d+/, (whole) => grouped(Number(whole)))
}

/** `20` of 19.7 credits, `0.023` of 0.0234: of what nobody knows better. */
export function roughly(amount: string): string {
  const rounded = Number((Number(amount) / 1e6).toPrecision(2))
  return rounded >= 1_000 ? grouped(rounded) : String(rounded)
}

export function plural(count: number, one: string, many = `${one}s`): string {
  return `${grouped(count)} ${count === 1 ? one : many}`
}

/** `61,204` */
export function grouped(count: number): string {
  return String(count).replace(/\B(?=(\d{3})+$)/g, ',')
}

export function age(sinceEpochMs: number, untilEpochMs = Date.now()): string {
  const seconds = Math.max(0, Math.floor((untilEpochMs - sinceEpochMs) / 1_000))
  // Minutes do not jump while one reads.
  return formatDuration(seconds < 60 ? seconds : seconds - (seconds % 60))
}

const two = (value: number): string => String(value).padStart(2, '0')

/** `2026-11-20 11:51:43`, by the reader's clock. */
export function wholeDate(epochMs: number): string {
  const at = new Date(epochMs)
  return (
    `${at.getFullYear()}-${two(at.getMonth() + 1)}-${two(at.getDate())} ${two(at.getHours())}:` +
    `${two(at.getMinutes())}:${two(at.getSeconds())}`
  )
}

/** `11:51` of today, else with the date. */
export function clockText(epochMs: number): string {
  const text = wholeDate(epochMs)
  if (isExact) return text
  return wholeDate(Date.now()).slice(0, 10) === text.slice(0, 10)
    ? text.slice(11, 16)
    : text.slice(0, 16)
}

/** A sentence of the node names moments in UTC; people read them by their own clock. */
export function sentence(text: string): string {
  return plain(text).replace(/\b\d{4}-\d{2}-\d{2} \d{2}:\d{2}:\d{2}Z/g, (time) =>
    clockText(Date.parse(time.replace(' ', 'T'))),
  )
}

/** A job's note, in which the job's counts of tasks have their digits grouped. */
export function noteText({ note, tasks }: Pick<JobSummary, 'note' | 'tasks'>): string {
  const counts = new Set(Object.values(tasks).map(String))
  return sentence(
    note.replace(/(?<=^| )\d{4,9}(?= )/g, (digits) =>
      counts.has(digits) ? grouped(Number(digits)) : digits,
    ),
  )
}

const steering = /[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u200e\u200f\u202a-\u202e\u2066-\u2069]/g

/** Marks that would steer a terminal or turn the direction of a line are shown, not obeyed. */
export function plain(text: string): string {
  return text.replace(
    steering,
    (mark) => `‹${mark.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')}›`,
  )
}
