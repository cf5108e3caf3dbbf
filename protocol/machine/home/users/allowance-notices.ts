// Notifies owners once when the allowance that pays for their jobs is nearly spent [ALLOW-7].
//
// Invariant: one notification per user, allowance and period, regardless of the number of jobs.

import { monthOf } from '../../../base/months.ts'
import { endOf } from '../../../rules/jobs/users/allowance.ts'
import { queueNotice } from '../../ledger/notices.ts'
import { payerAt, spendingKeys } from '../../ledger/spending.ts'
import { documentNow } from '../../model/current-job.ts'
import type { Job } from '../../model/home-records.ts'
import { count, type Turn } from '../../model/turn.ts'
import { allowanceFor } from './allowances.ts'
import { noticeOf } from './owner-notice.ts'

const notifiedMax = 10_000

/** Runs on every change to a job. */
export function noteAllowance(turn: Turn, job: Job): void {
  const { view, now } = turn
  if (!view.get('jobOrders', job.id)?.changed.notify?.includes('budget')) return
  const document = documentNow(view, job.id)
  const payer = document && payerAt(turn, document)
  if (!payer) return
  const {
    allowance: { gets },
    each = '',
  } = payer
  const until = endOf(payer.allowance, now)
  // A changed allowance triggers a new notification.
  const which = `${until} ${gets} ${each}`
  const key = spendingKeys(payer, document.user).at(-1)!
  if (view.get('allowancesTold', key) === which) return
  const nearly = allowanceFor(turn, document)?.nearlySpent
  if (!nearly) return
  purgePastPeriods(turn)
  const isFull = view.count('allowancesTold') >= notifiedMax
  if (isFull && view.get('allowancesTold', key) === undefined) return count(turn, 'notices_dropped')
  view.put('allowancesTold', key, which)
  const { budget, notify_to: to = '' } = document
  queueNotice(turn, `budget/allowance/${key}`, {
    ...noticeOf(turn, 'budget', job, { budget, to }),
    allowance: { name: payer.name, ...nearly, until },
  })
}

/** Deletes the notification records of past periods. */
function purgePastPeriods({ view, now }: Turn): void {
  const month = monthOf(now)
  for (const [key, which] of Array.from(view.entries('allowancesTold'))) {
    if (which < month) view.remove('allowancesTold', key)
  }
}
