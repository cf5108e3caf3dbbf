// Types of the report on what a site gains from the federation. Each task of an array counts as a job.

import { integer, list, oneOf, openRecord, optional, text, type Shaped } from '../base/shape.ts'

export const gainDaysMax = 400
export const clusterRunsMax = 2_000

const count = integer({ min: 0, max: Number.MAX_SAFE_INTEGER })
/** What the estimate of the saved wait needs to know about a run. */
export const observedRunFields = {
  eligibleEpochMs: count,
  startEpochMs: count,
  endEpochMs: optional(count),
  cores: count,
  limitSeconds: count,
  /** At the home. */
  partition: optional(text({ bytesMax: 256 })),
}

const clusterRunShape = openRecord({
  ...observedRunFields,
  id: count,
  arrayId: count,
  user: text({ bytesMax: 256 }),
  /** `daemon`: the daemon has submitted it, for a job of `home`. */
  kind: oneOf('job', 'daemon', 'proxy'),
  home: optional(text({ bytesMax: 400 })),
  /** 1: the job has ended with this run. */
  isFinal: optional(count),
})
/** [GAIN-3] The runs in Slurm that have started or ended, and the number of running proxies. */
export const clusterReportShape = openRecord({
  runs: list(clusterRunShape, { max: clusterRunsMax }),
  proxies: count,
})
export type ClusterRun = Shaped<typeof clusterRunShape>
export type ClusterReport = Shaped<typeof clusterReportShape>

export interface GainSums {
  /** Started at another site, and did not come back. */
  readonly leftJobs: number
  /** Started at another site, and came back. */
  readonly returnedJobs: number
  /** Started at the home, and never at another site. */
  readonly stayedJobs: number
  /** Of the finished runs at other sites, including the discarded ones. */
  readonly sentCoreSeconds: number
  readonly discardedCoreSeconds: number
  /** Finished guest jobs. */
  readonly hostedJobs: number
  readonly hostedCoreSeconds: number
  /** The jobs that have left, and whose saved wait has an estimate. */
  readonly estimatedJobs: number
  /** The estimate for these jobs, and its range. A negative time is a loss. */
  readonly savedSeconds: number
  readonly savedSecondsLow: number
  readonly savedSecondsHigh: number
}

export interface GainDay extends GainSums {
  /** Midnight UTC. */
  readonly epochMs: number
}

export interface GainReport {
  readonly site: string
  /** Set if the report has only this user's jobs, and so no guest jobs. */
  readonly user?: string
  /** The first and the last day of the period, at midnight UTC. */
  readonly fromEpochMs: number
  readonly untilEpochMs: number
  readonly total: GainSums
  /** How the saved wait is estimated. */
  readonly method: string
}

export interface GainResponse extends GainReport {
  /** When the site began to record. The period starts no earlier than that day. */
  readonly sinceEpochMs: number
  /** Every day of the period, in order. */
  readonly days: readonly GainDay[]
}

export const noGain: GainSums = {
  leftJobs: 0,
  returnedJobs: 0,
  stayedJobs: 0,
  sentCoreSeconds: 0,
  discardedCoreSeconds: 0,
  hostedJobs: 0,
  hostedCoreSeconds: 0,
  estimatedJobs: 0,
  savedSeconds: 0,
  savedSecondsLow: 0,
  savedSecondsHigh: 0,
}

export const gainFields = Object.keys(noGain) as readonly (keyof GainSums)[]

export function addGain(known: GainSums, more: Partial<GainSums>): GainSums {
  const sum = { ...noGain }
  for (const name of gainFields) sum[name] = known[name] + (more[name] ?? 0)
  return sum
}
