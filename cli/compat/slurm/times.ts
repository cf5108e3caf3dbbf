// Parses the time formats that sacct accepts, in the local time zone.

import { badUsage } from '../batch/getopt.ts'

export function midnight(now: number): number {
  return new Date(now).setHours(0, 0, 0, 0)
}

const units = { second: 1, minute: 60, hour: 3_600, day: 86_400, week: 604_800 }
const clocks: Readonly<Record<string, number>> = {
  today: 0,
  midnight: 0,
  noon: 12,
  fika: 15,
  teatime: 16,
}
const clockText = '(\\d{1,2}):(\\d{2})(?::(\\d{2}))?(?:\\s*([AP]M))?'

/**
 * Parses `HH:MM[:SS][AM|PM]`; the dates `MMDD[YY]`, `MM/DD[/YY]`, `MM.DD[.YY]` and `YYYY-MM-DD`,
 * each with an optional time; keywords such as `noon`; and `now[{+|-}N[unit]]`.
 */
export function instantOf(text: string | undefined, otherwise: number, now: number): number {
  if (text === undefined) return otherwise
  const word = text.trim()
  const relative = /^now(?:([+-])(\d{1,9})(second|minute|hour|day|week)?s?)?$/i.exec(word)
  if (relative) {
    const unit = units[(relative[3]?.toLowerCase() ?? 'second') as keyof typeof units]
    return now + (relative[1] === '-' ? -1 : 1) * Number(relative[2] ?? 0) * unit * 1_000
  }
  const named = Object.hasOwn(clocks, word.toLowerCase()) ? clocks[word.toLowerCase()] : undefined
  if (named !== undefined) return new Date(now).setHours(named, 0, 0, 0)
  const today = new Date(now)
  const iso = new RegExp(`^(\\d{4})-(\\d{1,2})-(\\d{1,2})(?:T${clockText})?$`, 'i').exec(word)
  const us = new RegExp(`^(\\d{2})[/.]?(\\d{2})(?:[/.]?(\\d{2}))?(?:-${clockText})?$`, 'i').exec(
    word,
  )
  const clock = new RegExp(`^${clockText}$`, 'i').exec(word)
  const [year, month, day, ...time] = iso
    ? [iso[1], iso[2], iso[3], ...iso.slice(4)]
    : us
      ? [us[3] === undefined ? undefined : `20${us[3]}`, us[1], us[2], ...us.slice(4)]
      : [undefined, undefined, undefined, ...(clock?.slice(1) ?? [])]
  const [hours = '0', minutes = '0', seconds = '0', half] = time
  const hour =
    half === undefined
      ? Number(hours)
      : (Number(hours) % 12) + (half.toUpperCase() === 'PM' ? 12 : 0)
  const date = [
    Number(year ?? today.getFullYear()),
    Number(month ?? today.getMonth() + 1),
    Number(day ?? today.getDate()),
  ] as const
  const at = new Date(date[0], date[1] - 1, date[2], hour, Number(minutes), Number(seconds))
  const isReal =
    at.getMonth() === date[1] - 1 &&
    at.getDate() === date[2] &&
    hour < 24 &&
    Number(minutes) < 60 &&
    Number(seconds) < 60
  if ((iso ?? us ?? clock) && isReal) return at.getTime()
  throw badUsage(
    'sacct',
    `Invalid time specification: ${text}; ` +
      'expected YYYY-MM-DD, YYYY-MM-DDTHH:MM:SS, MM/DD, HH:MM or now-Ndays',
  )
}
