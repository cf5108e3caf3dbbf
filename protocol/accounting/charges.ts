// Replays the charges and credit notes of selected credit holds, which the ledger's tables forget
// at a reconciliation.

import type { Sid, SiteName } from '../base/ids.ts'
import { formatCredits } from '../base/units.ts'
import type { Records } from '../rules/audit/replay-tables.ts'
import { jobIdOf } from '../rules/jobs/job.ts'
import { grantDigits, type CreditNote } from '../rules/ledger/billing-references.ts'
import { uncredited, type Charge } from '../rules/ledger/charge.ts'
import { openHistory, type LoggedStatement, type Settled } from './history.ts'

interface Charges {
  /** Returns the reason if the statement is an invalid credit note for a selected hold. */
  take(next: LoggedStatement): string | undefined
  /** Returns undefined if the hold has neither ended nor been charged. */
  get(hold: Sid): Charge | undefined
}

export function openCharges(
  log: SiteName,
  isSelected: (hold: Sid) => boolean,
  terms?: Records,
): Charges {
  const history = openHistory(log, terms)
  const charges = new Map<Sid, Charge>()
  const credit = ({ creditor, debtor }: Settled, note: CreditNote): string | undefined => {
    const charge = charges.get(note.hold)
    if (charge?.host !== creditor || charge.home !== debtor) {
      return `the credit note names hold ${note.hold}, for which ${creditor} has not charged ${debtor}`
    }
    charges.set(note.hold, { ...charge, notes: [...charge.notes, note] })
    if (note.job !== charge.job || note.grant !== charge.grant.slice(0, grantDigits)) {
      return `the credit note does not name the job and the allocation of hold ${note.hold}`
    }
    const left = uncredited(charge)
    return note.amount > left
      ? `the credit note of ${formatCredits(note.amount)} exceeds the remaining charge of ${formatCredits(left)}`
      : undefined
  }
  return {
    get: (hold) => charges.get(hold),
    take(next) {
      for (const event of history.take(next)) {
        if (event.kind === 'settled' && event.creditNote && isSelected(event.creditNote.hold)) {
          return credit(event, event.creditNote)
        }
        if ((event.kind !== 'accepted' && event.kind !== 'ended') || !isSelected(event.hold.sid))
          continue
        const { sid: hold, home, host, grant, accepted, final } = event.hold
        const job = jobIdOf(event.hold.terms.job as Sid)
        const [claimed, notes] = [final?.amount ?? accepted, charges.get(hold)?.notes ?? []]
        charges.set(hold, { hold, home, host, job, grant, claimed, accepted, notes })
      }
      return undefined
    },
  }
}
