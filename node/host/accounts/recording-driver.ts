// Wraps a driver so that the history and the log name the owner of each scheduler job [ACCOUNT-7].
// It lies below the limit on guest cores, which submits a tranche as several scheduler jobs.

import type { SiteName } from '../../../protocol/base/ids.ts'
import { traitsOf } from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import type { Driver } from '../../scheduler/driver.ts'
import { clock } from '../../system/clock.ts'
import type { Logger } from '../../system/logger.ts'
import { addRecords, type HistoryStore } from './history.ts'

/** Other members are inherited, so `inner` must have no private fields. */
export function withHistory<Inner extends Driver>(
  inner: Inner,
  { store, logger }: { readonly store: HistoryStore; readonly logger: Logger },
): Inner {
  const submit: Driver['submit'] = async (submission, signal) => {
    const submitted = await inner.submit(submission, signal)
    const { owner, origin, account, guest } = submission
    // Without a scheduler, a local job under the daemon's account leaves no trace to explain.
    const isTraceable = guest ?? account ?? (traitsOf(inner.kind).hasOtherUsers || undefined)
    if (!submitted.ok || !owner || !isTraceable) return submitted
    const facts = {
      localId: submitted.value.localId,
      ...(account && { account: account.name }),
      home: owner.home as SiteName,
      user: owner.user,
      ...(origin && { job: origin.job }),
      ...(origin?.project && { project: origin.project }),
    }
    logger.info('submitted a scheduler job', facts)
    // After a failure or a crash, the caller repeats the submission and receives the same ID.
    await addRecords(store, 'job', [{ ...facts, epochMs: clock.now() }])
    return submitted
  }
  return Object.assign(Object.create(inner) as Inner, { submit })
}
