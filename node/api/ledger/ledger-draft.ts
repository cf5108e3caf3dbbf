// What an operator's request would have this site say, before it is said: the machine works it out,
// and nothing of it is kept, sent or signed.
//
// Invariant: no text with the site's own signature comes from here. Two statements with one number
// would prove a lie.

import { ok, type Outcome } from '../../../protocol/base/outcome.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import type { EventOf } from '../../../protocol/machine/model/events.ts'
import type { Self } from '../../../protocol/machine/model/tables.ts'
import { step } from '../../../protocol/machine/step.ts'
import type { DraftedResponse } from '../../http/api/ledger.ts'
import type { ApiRefusal } from '../../http/refusal.ts'
import { refusalOf } from '../../loop/refusals.ts'
import { entryRow } from '../../views/site/site-view.ts'

const nobodysKey = new Uint8Array(32)

type Asked =
  | Pick<EventOf<'operatorRequested'>, 'kind' | 'asked'>
  | Pick<EventOf<'creditRequested'>, 'kind' | 'site' | 'limit'>

export function draftedWord(
  { tables, self }: { readonly tables: Tables; readonly self: Self },
  asked: Asked,
  at: number,
): Outcome<DraftedResponse, ApiRefusal> {
  const { statement } = self.signer
  const unsigned = {
    ...self.signer,
    statement: { ...statement, key: { publicKey: statement.key.publicKey, secretKey: nobodysKey } },
  }
  const { writes, effects } = step({ ...self, signer: unsigned }, tables, {
    ...asked,
    request: 'draft',
    at,
  })
  const answer = effects.flatMap((effect) => (effect.kind === 'answer' ? [effect.answer] : []))[0]
  if (answer?.kind !== 'spoken' && answer?.kind !== 'done') {
    return refusalOf(answer ?? { kind: 'refused', code: 'internal', detail: 'no answer came' })
  }
  return ok({
    detail: answer.detail,
    left: answer.kind === 'spoken' ? answer.left : [],
    statements: writes.flatMap(({ table, key, value }) =>
      table === 'ledgerEntries' && typeof value === 'string' ? [entryRow(Number(key), value)] : [],
    ),
  })
}
