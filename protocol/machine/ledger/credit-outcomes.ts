// Records the latest credit notes and refusals that a home has received, for its administrator.

import { formatCredits } from '../../base/units.ts'
import type { CreditOutcome } from '../model/log-records.ts'
import type { Turn } from '../model/turn.ts'

const outcomesMax = 64

export function addOutcome(view: Turn['view'], outcome: CreditOutcome): void {
  const known = view.get('creditOutcomes', 'own') ?? []
  const { amount, request } = outcome
  // The agreement that closes a request follows the credit note or the refusal.
  if (amount === 0n && known.some((one) => one.request?.sid === request?.sid)) return
  view.put('creditOutcomes', 'own', [...known, outcome].slice(-outcomesMax))
  view.archive('creditOutcomes', 'own')
}

export function outcomeText({ host, hold, amount, refunded, text }: CreditOutcome): string {
  const subject = `for hold ${hold.slice(0, 12)} (${text})`
  return amount === 0n
    ? `${host} declined a credit note ${subject}`
    : `${host} issued a credit note of ${formatCredits(amount)} ${subject}, of which ` +
        `${formatCredits(refunded)} was refunded to the job's owner`
}
