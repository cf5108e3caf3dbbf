// Previews the statements that an operator's request would issue. The state machine computes them,
// but nothing is stored, sent or validly signed.
//
// Invariant: this module never produces text with the site's real signature, because two statements
// with the same number would be evidence of equivocation.

import { entryRow } from '../../../protocol/api/entry-row.ts'
import type { DraftedResponse } from '../../../protocol/api/ledger.ts'
import { ok, type Outcome } from '../../../protocol/base/outcome.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import type { EventOf } from '../../../protocol/machine/model/events.ts'
import type { Self } from '../../../protocol/machine/model/tables.ts'
import { step } from '../../../protocol/machine/step.ts'
import type { ApiRefusal } from '../../http/refusal.ts'
import { refusalOf } from '../../loop/refusals.ts'

const dummyKey = new Uint8Array(32)

type DraftRequest =
  | Pick<EventOf<'operatorRequested'>, 'kind' | 'asked'>
  | Pick<EventOf<'creditRequested'>, 'kind' | 'site' | 'limit'>

export function previewStatements(
  { tables, self }: { readonly tables: Tables; readonly self: Self },
  request: DraftRequest,
  at: number,
): Outcome<DraftedResponse, ApiRefusal> {
  const { statement } = self.signer
  const unsigned = {
    ...self.signer,
    statement: { ...statement, key: { publicKey: statement.key.publicKey, secretKey: dummyKey } },
  }
  const { writes, effects } = step({ ...self, signer: unsigned }, tables, {
    ...request,
    request: 'draft',
    at,
  })
  const response = effects.flatMap((effect) => (effect.kind === 'answer' ? [effect.answer] : []))[0]
  if (response?.kind !== 'issued' && response?.kind !== 'done') {
    return refusalOf(
      response ?? {
        kind: 'refused',
        code: 'internal',
        detail: 'no response from the state machine',
      },
    )
  }
  return ok({
    detail: response.detail,
    left: response.kind === 'issued' ? response.left : [],
    statements: writes.flatMap(({ table, key, value }) =>
      table === 'ledgerEntries' && typeof value === 'string' ? [entryRow(Number(key), value)] : [],
    ),
  })
}
