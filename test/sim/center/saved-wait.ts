// Measures the accuracy of the estimate of the saved wait. The truth is the difference between two
// replays of the same jobs, with and without the federation.

import { savedWaitJobsMin } from '../../../protocol/accounting/saved-wait.ts'
import { addGain, noGain } from '../../../protocol/api/gain.ts'
import { dayMs } from '../../../protocol/base/units.ts'
import { seededRandom } from '../random.ts'
import { quantile } from '../swf/results.ts'
import { readSwf } from '../swf/swf.ts'
import { workload } from '../swf/workload.ts'
import { goal, type Measure } from './measure.ts'
import { loadOf, windows } from './native-load.ts'
import { replayProduction } from './native-production.ts'
import { replayModel, type MixedLoad, type Replay } from './native-replay.ts'
import type { RunOptions } from './new-sites.ts'
import { replayedGain, type ReplayedGain } from './replayed-gain.ts'
import { ampleCredit, fewerMessages, tracePaths } from './traces.ts'

export function gainsOf(load: MixedLoad, federated: Replay): ReplayedGain[] {
  const alone = replayModel(load, 'at home')
  return load.workloads.map((_, site) => replayedGain({ federated, alone }, site))
}

export function isInRange({ sums, trueSavedSeconds }: ReplayedGain): boolean {
  return sums.savedSecondsLow <= trueSavedSeconds && trueSavedSeconds <= sums.savedSecondsHigh
}

/** `size` is the number of days with grid jobs. */
export function checkWindow(
  name: keyof typeof windows,
  way: 'model' | 'overflow',
  options: RunOptions,
): Measure[] {
  const load = loadOf(windows[name], 'last', options)
  const gains = gainsOf(
    load,
    way === 'model'
      ? replayModel(load, 'everywhere')
      : replayProduction(load, options, { ...fewerMessages, ...ampleCredit }, way),
  )
  const total = gains.reduce(
    (a, b) => ({
      sums: addGain(a.sums, b.sums),
      trueSavedSeconds: a.trueSavedSeconds + b.trueSavedSeconds,
    }),
    { sums: noGain, trueSavedSeconds: 0 },
  )
  return [
    { name: 'jobs that left', unit: '', value: total.sums.leftJobs },
    { name: 'estimate over truth', unit: '', value: ratioOf(total), peer: goal(1) },
    { name: 'sites with the truth in range', unit: '%', value: percentOf(gains, isInRange) },
    ...gains.map(({ sums, trueSavedSeconds }, site) => ({
      name: `saved at site ${site + 1}`,
      unit: 'h',
      value: Math.round(sums.savedSeconds / 3_600),
      peer: { name: 'truth', value: Math.round(trueSavedSeconds / 3_600) },
    })),
  ]
}

/**
 * Draws `size` federations of two or three sites from the traces, each with its own period, share of
 * grid jobs and order of guests.
 */
export function checkRandomLoads({ seed, size }: RunOptions): Measure[] {
  const logs = tracePaths.map(readSwf)
  const random = seededRandom(seed, 'random loads')
  const draw = (): MixedLoad => {
    const [days, permille] = [random.pick([7, 14, 30]), random.pick([50, 100, 200, 500, 1_000])]
    const hours = (days + 10) * 24
    const workloads = Array.from({ length: random.pick([2, 3]) }, (_, site) => {
      const log = random.pick(logs)
      const [first, last] = [log.jobs[0]!.submitSeconds, log.jobs.at(-1)!.submitSeconds]
      const fromSeconds = random.between(first, last - hours * 3_600)
      return workload(log, { name: 'trace', site, window: { fromSeconds, hours } })
    })
    const grid = workloads
      .flatMap(({ jobs }) => jobs)
      .filter(({ submitMs }) => submitMs >= 3 * dayMs && submitMs < (3 + days) * dayMs)
      .filter(() => random.bernoulli(permille))
    const guests = random.pick(['last', 'last', 'in order'] as const)
    return { workloads, gridJobs: new Set(grid), guests, untilMs: (days + 60) * dayMs }
  }
  const gains = Array.from({ length: size }, draw)
    .flatMap((load) => gainsOf(load, replayModel(load, 'everywhere')))
    .filter(({ sums }) => sums.leftJobs >= savedWaitJobsMin)
  // A relative error means nothing for a saving near zero.
  const savers = gains.filter(
    ({ sums, trueSavedSeconds }) => trueSavedSeconds >= 1_800 * sums.leftJobs,
  )
  const isClose = (gain: ReplayedGain): boolean => Math.abs(ratioOf(gain) - 1) <= 0.25
  return [
    { name: `sites that sent ${savedWaitJobsMin} jobs`, unit: '', value: gains.length },
    { name: 'with the truth in range', unit: '%', value: percentOf(gains, isInRange) },
    { name: 'sites that saved 30 min per job', unit: '', value: savers.length },
    { name: 'of these, with the truth in range', unit: '%', value: percentOf(savers, isInRange) },
    { name: 'of these, within a quarter', unit: '%', value: percentOf(savers, isClose) },
    ...[5, 50, 95].map((rank) => ({
      name: `estimate over truth, percentile ${rank}`,
      unit: '',
      value: quantile(savers.map(ratioOf), rank / 100),
    })),
  ]
}

function ratioOf({ sums, trueSavedSeconds }: ReplayedGain): number {
  return sums.savedSeconds / trueSavedSeconds
}

function percentOf(gains: readonly ReplayedGain[], has: (gain: ReplayedGain) => boolean): number {
  return (100 * gains.filter(has).length) / Math.max(1, gains.length)
}
