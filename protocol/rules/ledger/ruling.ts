// Signs and parses an arbiter's ruling on the amount of a disputed credit hold. A ruling is not
// part of a sequence. Either of the two sites may log it, and it takes effect once.

import { malformed, type Malformed } from '../../base/encoding.ts'
import { parseSealed, seal, type Sealed } from '../../base/envelope.ts'
import type { FederationId, Sid } from '../../base/ids.ts'
import type { Signer } from '../../base/note.ts'
import { ok, type Outcome } from '../../base/outcome.ts'
import { amount, hash, integer, record, shaped, unshape } from '../../base/shape.ts'
import type { Microcredits } from '../../base/units.ts'
import { rulingBytesMax } from './statement.ts'

const kind = 'ruling'

const rulingShape = record({
  fed: hash(),
  hold: hash(),
  amount: amount(),
  at: integer({ min: 0, max: 8_640_000_000_000_000 }),
})

export interface Ruling {
  readonly fed: FederationId
  readonly hold: Sid
  /** The final cost of the hold. */
  readonly amount: Microcredits
  readonly at: number
}

/** Signs a ruling with the arbiter's statement key. */
export function sealRuling(ruling: Ruling, arbiter: Signer): string {
  return seal(kind, unshape(ruling), arbiter).note
}

/** Parses a ruling, checking only the syntax. The ledger verifies the signature. */
export function readRuling(
  note: string,
): Outcome<{ readonly ruling: Ruling; readonly sealed: Sealed }, Malformed> {
  const parsed = parseSealed(note, { bytesMax: rulingBytesMax })
  if (!parsed.ok) return parsed
  if (parsed.value.kind !== kind) return malformed(`expected a ruling, got ${parsed.value.kind}`)
  const body = shaped(rulingShape, parsed.value.body)
  return body.ok ? ok({ ruling: body.value, sealed: parsed.value }) : body
}
