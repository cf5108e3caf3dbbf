// Computes the metrics of the report on the gain. Unlike the other counters, they survive a restart.

import type { GainRecords } from '../home/gain/gain-records.ts'
import type { StayRecords } from '../home/stays/stay-records.ts'
import { by, counter, gauge, type Family } from './exposition.ts'

export interface GainFacts {
  readonly gain: Pick<GainRecords, 'metrics'>
  readonly stays: Pick<StayRecords, 'waitingByCode'>
}

export function gainFamilies({ gain, stays }: GainFacts): Family[] {
  const { total, proxies } = gain.metrics()
  const { savedSeconds: middle, savedSecondsLow: low, savedSecondsHigh: high } = total
  return [
    counter(
      'gain_jobs',
      "Number of local users' jobs and array tasks that have left, stayed or returned.",
      ...by('outcome', {
        left: total.leftJobs,
        stayed: total.stayedJobs,
        returned: total.returnedJobs,
      }),
    ),
    counter('gain_hosted_jobs', 'Number of finished guest jobs and array tasks.', {
      value: total.hostedJobs,
    }),
    counter(
      'gain_core_seconds',
      'Core time of the finished runs that were sent to other sites, or hosted for them.',
      ...by('direction', { sent: total.sentCoreSeconds, hosted: total.hostedCoreSeconds }),
    ),
    counter('gain_discarded_core_seconds', 'The part of the sent core time that was discarded.', {
      value: total.discardedCoreSeconds,
    }),
    gauge('gain_estimated_jobs', 'Number of jobs whose saved wait has an estimate.', {
      value: total.estimatedJobs,
    }),
    gauge(
      'gain_saved_wait_seconds',
      'Total wait that these jobs have saved, and its range. Estimates are revised, so it can fall.',
      ...by('estimate', total.estimatedJobs > 0 ? { low, middle, high } : {}),
    ),
    gauge(
      'overflow_proxies',
      'Number of running proxies; absent unless the overflow service reports.',
      ...(proxies === undefined ? [] : [{ value: proxies }]),
    ),
    gauge(
      'staying_tasks',
      'Number of waiting jobs and array tasks that cannot leave, by reason.',
      ...by('reason', stays.waitingByCode()),
    ),
  ]
}
