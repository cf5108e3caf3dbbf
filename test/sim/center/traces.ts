// Replays the three real traces through the production loop, from the peak load of KTH and CTC, and
// compares the mean wait with that under the market rules alone (`--quick`).

import { join } from 'node:path'
import { runMarket } from '../swf/quick.ts'
import { readWorkloads } from '../swf/replay.ts'
import { mean } from '../swf/results.ts'
import { startAll, startedMeasure, waitsMinutes } from './center.ts'
import type { Measure } from './measure.ts'
import { hourMs, openNewSites, type RunOptions } from './new-sites.ts'

export const tracePaths = ['KTH-SP2-1996-2.1', 'CTC-SP2-1996-3.1', 'NASA-iPSC-1993-3.1'].map(
  (name) => join(import.meta.dirname, '../../fixtures/traces', `${name}-cln.swf.gz`),
)
export const peakSeconds = [9_758_250, 22_723_200, 4_060_800]

/** The models have no credit limits, and nobody settles an invoice during a replay. */
export const ampleCredit = { 'credit.default_limit': '"100000000 cr"' }

/** At their defaults, these periodic messages would take most of the CPU time. */
export const fewerMessages = {
  'market.offer_heartbeat': '"10m"',
  'market.offer_validity': '"40m"',
  'market.interim': '"1d"',
}

/** `size` is the number of days. */
export function replayTraces(options: RunOptions): Measure[] {
  const hours = options.size * 24
  const window = { paths: tracePaths, hours, fromSeconds: peakSeconds, ranks: [] }
  const workloads = readWorkloads(window, () => undefined)
  const sites = openNewSites(workloads, options, { ...ampleCredit, ...fewerMessages })
  const { queueAheadPermille } = sites.settings.market
  const quick = runMarket(workloads, { queueAheadPermille })
  const jobs = workloads.flatMap((one) => one.jobs)
  const starts = startAll(sites, jobs, (hours + 30 * 24) * hourMs)
  return [
    startedMeasure(sites, starts),
    {
      name: 'mean wait',
      unit: 'min',
      value: mean(waitsMinutes(starts)),
      isLowerBound: sites.started.length < starts.length,
      peer: { name: '--quick', value: mean(waitsMinutes(quick)) },
    },
  ]
}
