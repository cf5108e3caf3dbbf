// Schemas of the API requests with which an operator issues ledger statements.

import type { Hash } from '../../../protocol/base/ids.ts'
import {
  amount,
  hash,
  integer,
  oneOf,
  optional,
  record,
  siteName,
  text,
  union,
  type Shaped,
} from '../../../protocol/base/shape.ts'
import type { OperatorRequest } from '../../../protocol/machine/model/operator-requests.ts'

const holdPrefix = text({ bytesMax: 64, pattern: /^[0-9a-f]{4,64}$/ })
const reference = text({ bytesMax: 128, pattern: /^(?!\s*$)[^\u0000-\u001f\u007f]+$/ })

const requestShapes = {
  accept: record({ hold: holdPrefix, amount: optional(amount()) }),
  dispute: record({
    hold: holdPrefix,
    contested: amount(),
    reason: text({ bytesMax: 256, pattern: /^[^\u0000-\u001f\u007f]+$/ }),
    /** Hash of the supporting document, or '' for none. */
    doc: text({ bytesMax: 64, pattern: /^([0-9a-f]{64})?$/ }),
  }),
  offer: record({ hold: holdPrefix, amount: amount() }),
  agree: record({ hold: holdPrefix, amount: optional(amount()) }),
  clause: record({ hold: holdPrefix }),
  ruling: record({ hold: holdPrefix, note: text({ bytesMax: 4_096 }) }),
  forgive_claim: record({ hold: holdPrefix, amount: amount(), reference: optional(reference) }),
  decline: record({ hold: holdPrefix, reason: reference }),
  forgive_balance: record({ site: siteName(), amount: amount(), reference }),
  rule: record({ hold: hash(), amount: amount() }),
  settle: record({ site: siteName(), amount: amount(), payer: oneOf('us', 'them'), reference }),
  settle_agree: record({ settle: holdPrefix }),
  settle_allocations: record({ site: siteName(), amount: amount(), reference }),
  credit_default: record({ site: siteName() }),
  close: record({ site: siteName(), forgive: integer({ min: 0, max: 1 }) }),
}

export const operatorShape = union('verb', requestShapes)
/** Also accepts `credit`, which is issued through a separate endpoint. */
export const draftShape = union('verb', {
  ...requestShapes,
  credit: record({ site: siteName(), limit: amount() }),
})

export function operatorRequest(params: Shaped<typeof operatorShape>): OperatorRequest {
  if (params.verb === 'close') return { ...params, forgive: params.forgive === 1 }
  if (params.verb === 'dispute') return { ...params, doc: params.doc as Hash | '' }
  return params
}
