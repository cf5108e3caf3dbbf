// Fuzzes typed times, and the listings from which a scheduler's calendar is read.

import { SchedulerFailure } from '../../../node/scheduler/driver.ts'
import { parseGridEngineCalendar } from '../../../node/scheduler/grid-engine/calendar.ts'
import { parseSlurmCalendar } from '../../../node/scheduler/slurm/calendar.ts'
import { fitChanges, type CalendarNode } from '../../../protocol/rules/market/calendar.ts'
import { epochMsOf, fixedZone, parsePastTime } from '../../../protocol/scripts/job-times.ts'
import { readTime } from '../../../protocol/scripts/options/begin-time.ts'
import {
  gridEngineListings,
  listedEpochMs,
  slurmListings,
} from '../../node/scheduler/calendar-listings.ts'
import { requireThat } from '../require-that.ts'
import type { Target } from '../target.ts'

const need = {
  cores: 1,
  memoryMib: 1,
  gpus: 0,
  walltimeSeconds: 1,
  durationMs: 1,
  sharing: 'any',
} as const

/** The input replaces each listing in turn. */
function calendarTarget<Listings extends Record<string, string>>(
  name: string,
  listings: Listings,
  parse: (listings: Listings) => readonly CalendarNode[],
): Target {
  return {
    name,
    cost: 10,
    seeds: () => Object.values(listings),
    check(input) {
      for (const key of Object.keys(listings)) {
        try {
          const changes = parse({ ...listings, [key]: input }).flatMap((node) =>
            fitChanges(node, need),
          )
          requireThat(
            changes.every(({ epochMs, by }) => Number.isInteger(epochMs + by)),
            'times and counts are integers',
          )
        } catch (error) {
          if (!(error instanceof SchedulerFailure)) throw error
        }
      }
    },
  }
}

export const calendarTargets: readonly Target[] = [
  calendarTarget('the calendar of Slurm', slurmListings, (one) =>
    parseSlurmCalendar(one, undefined, listedEpochMs),
  ),
  calendarTarget('the calendar of Grid Engine', gridEngineListings, (one) =>
    parseGridEngineCalendar(one, { memoryComplex: 'mem', gpuComplex: 'gpu' }, listedEpochMs),
  ),
  {
    name: 'typed times',
    cost: 1,
    seeds: () => ['2030-01-20T12:34:56.5+01:00', 'fri 6pm UTC-3', 'now-1h30m', '01/20/30-12:34'],
    check(input) {
      const clock = { nowEpochMs: listedEpochMs, zone: fixedZone(60) }
      const read = readTime(input)
      const times = [
        read.ok ? epochMsOf(read.value.begin!, clock) : 0,
        parsePastTime(input, clock) ?? 0,
      ]
      requireThat(times.every(Number.isSafeInteger), `a timestamp: ${times.join()}`)
    },
  },
]
