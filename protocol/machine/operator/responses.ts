// Answers to an operator's request about the ledger: done, refused with the reason, or not found.

import type { Sid, SiteName } from '../../base/ids.ts'
import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import { describeLedgerRefusal, type LedgerRefusal } from '../../rules/ledger/refusal.ts'
import type { NotReady } from '../links/readiness.ts'
import type { OperatorResponse } from '../model/operator-requests.ts'

export type Answered = Outcome<OperatorResponse, { readonly code: string; readonly detail: string }>

export function answered(detail: string, ...sids: readonly Sid[]): Answered {
  return ok({ sids, detail, note: '', left: [] })
}

export function conflict(detail: string): Answered {
  return refuse({ code: 'conflict', detail })
}

export function notFound(detail: string): Answered {
  return refuse({ code: 'not_found', detail })
}

/** The answer that follows from the ledger's own, or from the reason why nothing can be issued. */
export function answerFromLedger(
  issued: Outcome<{ readonly sid: Sid }, LedgerRefusal | NotReady>,
  to: SiteName,
  detail: string,
): Answered {
  if (issued.ok) return answered(detail, issued.value.sid)
  const { refusal } = issued
  switch (refusal.reason) {
    case 'not_heard':
      return conflict(`${to} was not heard since this node started; say it when it is connected`)
    case 'quarantine':
      return conflict('this site is in quarantine: gridnode ledger recover')
    case 'wrong_epoch':
      return conflict(`the ledger of this site or of ${to} begins anew; try later`)
    default:
      return conflict(`the ledger does not allow it: ${describeLedgerRefusal(refusal)}`)
  }
}
