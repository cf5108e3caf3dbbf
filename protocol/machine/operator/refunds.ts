// Refunds jobs and tops up allowances [ALLOW-8] [ALLOW-9]. Both are between a home and its own
// users: the ledger, the invoices and the cost in reports do not change.

import { compareBytes } from '../../base/ids.ts'
import { monthOf } from '../../base/months.ts'
import { ok } from '../../base/outcome.ts'
import { clampMicrocredits, formatCredits } from '../../base/units.ts'
import { endOf } from '../../rules/jobs/users/allowance.ts'
import { isOver } from '../../rules/jobs/users/term.ts'
import { wakeAll } from '../home/queue/parking.ts'
import { topupKey } from '../home/users/allowances.ts'
import { termFor } from '../home/users/terms.ts'
import { refundJob, unrefunded } from '../ledger/job-refunds.ts'
import { jobUsageOf } from '../ledger/job-usage.ts'
import { topUpTerm } from '../ledger/term-spending.ts'
import type { OperatorRequest } from '../model/operator-requests.ts'
import { payerOf } from '../model/payers.ts'
import type { Turn } from '../model/turn.ts'
import { conflict, notFound, type OperatorResult } from './responses.ts'

type Request<Verb> = Extract<OperatorRequest, { readonly verb: Verb }>

/** [ALLOW-8] A refund is recorded in the months of the job's charges, newest first. */
export function refund(turn: Turn, request: Request<'refund'>): OperatorResult {
  const { job: prefix, amount: requested } = request
  const { view } = turn
  const records = jobUsageOf(view, prefix).toSorted(([a], [b]) => compareBytes(b, a))
  const newest = records[0]?.[1]
  if (!newest)
    return notFound(`no job ${prefix} has been charged; run 'gridnode billing report --by job'`)
  const { job: id, user, project } = newest
  if (records.some(([, { job }]) => job !== id)) {
    return conflict(`several jobs start with ${prefix}; add more digits`)
  }
  if (records.some(([, { granted }]) => granted)) {
    return conflict(
      `job ${id} was paid from a site allocation, which only its authority can increase`,
    )
  }
  const refundable = records.reduce((sum, [, record]) => sum + unrefunded(record), 0n)
  const amount = requested ?? refundable
  if (refundable === 0n) return conflict(`job ${id} has no charge left to refund`)
  if (amount <= 0n || amount > refundable) {
    return conflict(
      `expected more than 0 and at most ${formatCredits(refundable)} for job ${id}, ` +
        `got ${formatCredits(amount)}`,
    )
  }
  // Nothing below can fail.
  const payer = payerOf(turn, { user, project })
  const restored = refundJob(turn, records, amount)
  wakeAll(turn)
  const effect = !payer
    ? 'no allocation applies to it'
    : restored === amount
      ? `${payer.name} can spend it again`
      : `${formatCredits(amount - restored)} of it belongs to a period that has ended; ` +
        `gridnode billing topup adds to the current allocation of ${payer.name}`
  return done(amount, `refunded ${formatCredits(amount)} for job ${id} of ${user}; ${effect}`)
}

/** [ALLOW-9] A top-up applies to the period that contains its month, or to the current term. */
export function topup(turn: Turn, { payer: kind, name, amount }: Request<'topup'>): OperatorResult {
  const { view, now } = turn
  const isProject = kind === 'project'
  const who = isProject ? { user: '', project: name } : { user: name }
  const payer = payerOf(turn, who)
  if (payer?.isProject !== isProject) {
    return notFound(`${kind} ${name} has no allocation at this site`)
  }
  if (amount <= 0n) return conflict('expected more than 0 cr')
  const dated = termFor(turn, who)
  if (dated && isOver(dated.state)) return conflict(`${dated.text}; extend or renew it first`)
  // Nothing below can fail.
  const key = topupKey(payer, monthOf(now))
  if (dated) topUpTerm(turn, payer, amount)
  else view.put('topups', key, clampMicrocredits((view.get('topups', key) ?? 0n) + amount))
  wakeAll(turn)
  return done(
    amount,
    `added ${formatCredits(amount)} to the allocation of ${payer.name} until the ` +
      `end of ${endOf(payer.allowance, now)}`,
  )
}

function done(amount: bigint, detail: string): OperatorResult {
  return ok({ sids: [], detail, note: '', left: [], amount: String(amount) })
}
