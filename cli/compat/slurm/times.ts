// Parses the time formats that sacct accepts, in the local time zone.

import { parsePastTime } from '../../../protocol/scripts/job-times.ts'
import { localClock } from '../../submit/start-conditions.ts'
import { badUsage } from '../batch/getopt.ts'

export function midnight(now: number): number {
  return new Date(now).setHours(0, 0, 0, 0)
}

export function instantOf(text: string | undefined, otherwise: number, now: number): number {
  if (text === undefined) return otherwise
  const epochMs = parsePastTime(text, localClock(now))
  if (epochMs !== undefined) return epochMs
  throw badUsage(
    'sacct',
    `Invalid time specification: ${text}; ` +
      'expected YYYY-MM-DD, YYYY-MM-DDTHH:MM:SS, MM/DD, HH:MM or now-Ndays',
  )
}
