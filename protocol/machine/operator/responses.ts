// Creates the responses to an operator's ledger requests: success, conflict or not found.

import type { Sid, SiteName } from '../../base/ids.ts'
import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import { describeLedgerRefusal, type LedgerRefusal } from '../../rules/ledger/refusal.ts'
import type { NotIssued } from '../ledger/delivery.ts'
import type { OperatorResponse } from '../model/operator-requests.ts'

export type OperatorResult = Outcome<
  OperatorResponse,
  { readonly code: string; readonly detail: string }
>

export function succeeded(detail: string, ...sids: readonly Sid[]): OperatorResult {
  return ok({ sids, detail, note: '', left: [] })
}

export function conflict(detail: string): OperatorResult {
  return refuse({ code: 'conflict', detail })
}

export function notFound(detail: string): OperatorResult {
  return refuse({ code: 'not_found', detail })
}

/** Converts the result of issuing a statement to a response for the operator. */
export function resultFromLedger(
  issued: Outcome<{ readonly sid: Sid }, LedgerRefusal | NotIssued>,
  to: SiteName,
  detail: string,
): OperatorResult {
  if (issued.ok) return succeeded(detail, issued.value.sid)
  const { refusal } = issued
  switch (refusal.reason) {
    case 'not_heard':
      return conflict(
        `no contact with ${to} since the daemon started; try again when it is connected, or ` +
          'in a minute if it is retired',
      )
    case 'writing_snapshot':
      return conflict('the ledger is paused while a snapshot is written; try again later')
    case 'quarantine':
      return conflict('this site is in quarantine; run gridnode billing ledger recover')
    case 'wrong_epoch':
      return conflict(`this site or ${to} is starting a new ledger epoch; try again later`)
    default:
      return conflict(`rejected by the ledger: ${describeLedgerRefusal(refusal)}`)
  }
}
