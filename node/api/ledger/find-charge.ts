// Reads the charge of an ended credit hold from the log, for a credit note or a request for one.
//
// Invariant: the search runs backward from the newest entry to the hold's contract, and retains
// only the statements that may concern the hold.

import { openCharges } from '../../../protocol/accounting/charges.ts'
import type { LoggedStatement } from '../../../protocol/accounting/history.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { Sid } from '../../../protocol/base/ids.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { minuteMs } from '../../../protocol/base/units.ts'
import type { OperatorRequest } from '../../../protocol/machine/model/operator-requests.ts'
import { creditMark } from '../../../protocol/machine/operator/credit-notes.ts'
import { isOpen } from '../../../protocol/rules/ledger/retention.ts'
import { parseStatement } from '../../../protocol/rules/ledger/statement.ts'
import { refused, type Reply } from '../../http/refusal.ts'
import { get, viewOf } from '../../loop/tables.ts'
import { clock } from '../../system/clock.ts'
import type { Services } from '../services.ts'
import { notesIn } from './ledger-notes.ts'

type Log = Pick<Services, 'tables' | 'self'> & { readonly store: Pick<Services['store'], 'range'> }

/** The search stops at the first match, so a prefix must be as long as on an invoice. */
const digitsMin = 12
const pageEntries = 1_024
const searchMsMax = 10 * minuteMs

/** Adds the charge to a request about an ended hold. Other requests are returned unchanged. */
export async function withCharge(
  { tables, self, store }: Log,
  request: OperatorRequest,
): Reply<OperatorRequest> {
  if (request.verb !== 'dispute' && request.verb !== 'forgive_claim') return ok(request)
  const view = viewOf(tables)
  const { hold: prefix } = request
  const isPending = [...view.entries('ledgerHolds')].some(
    ([sid, hold]) => sid.startsWith(prefix) && isOpen(hold),
  )
  if (isPending || prefix.length < digitsMin) return ok(request)
  const mark = creditMark(view, self.site)
  const first = get(tables, 'pruned', 'own')?.below ?? 0
  const deadline = clock.now() + searchMsMax
  const instead = "the host can run 'gridnode billing ledger forgive SITE CREDITS' instead"
  const related: LoggedStatement[] = []
  let hold: { readonly sid: Sid; readonly contract: Sid } | undefined
  for (
    let end = get(tables, 'ledgerHead', 'head')?.frontier.size ?? 0;
    end > first;
    end -= pageEntries
  ) {
    if (clock.now() > deadline)
      return refused('conflict', `the search for hold ${prefix} timed out; ${instead}`)
    const start = Math.max(first, end - pageEntries)
    const page = await notesIn(store, start, end)
    // A missing entry could be a credit note.
    if (page.length < end - start) {
      return refused(
        'conflict',
        `an entry between ${start} and ${end} is not stored yet or is damaged; try again, and check 'gridnode health'`,
      )
    }
    for (const { index, note } of page.toReversed()) {
      const isRelated = hold ? hasSid(note, 'contract', hold.contract) : mayConcern(note, prefix)
      const parsed = isRelated && parseStatement(note)
      if (!parsed || !parsed.ok) continue
      const { sid, statement } = parsed.value
      related.push({ index, sid, statement })
      if (statement.kind === 'hold' && sid.startsWith(prefix))
        hold = { sid, contract: statement.contract }
      if (sid !== hold?.contract) continue
      const charges = openCharges(self.site, (one) => one.startsWith(prefix))
      for (const one of related.toReversed()) charges.take(one)
      const charge = charges.get(hold.sid)
      return ok(charge ? { ...request, charge: { ...charge, mark } } : request)
    }
  }
  return first === 0
    ? ok(request)
    : refused('not_found', `hold ${prefix} not found; if it has been pruned, ${instead}`)
}

/** Parsing is slow, so the raw text is filtered. An agreement names only its proposal. */
function mayConcern(note: string, prefix: string): boolean {
  return note.includes(prefix) || note.includes('"resolve":') || hasSid(note, 'hold', prefix)
}

function hasSid(note: string, kind: 'hold' | 'contract', prefix: string): boolean {
  return (
    note.startsWith(`gridnode/v1/${kind}\n`) &&
    sha256Hex(note.slice(0, note.lastIndexOf('\n\n') + 1)).startsWith(prefix)
  )
}
