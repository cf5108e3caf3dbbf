// Reads a note that a user has signed with a key that the note itself names.

import { fromHex } from '../../../base/crypto.ts'
import { parseSealed, verifySealed } from '../../../base/envelope.ts'
import { ok, refuse, type Outcome } from '../../../base/outcome.ts'
import { shaped, type Shape } from '../../../base/shape.ts'
import { userSignerName } from '../job.ts'

/** `title` names the kind in an error message. `keyOf` returns the signing key in hexadecimal. */
export function readSignedNote<Body extends { readonly user: string }>(
  note: string,
  format: { kind: string; title: string; bytesMax: number; shape: Shape<Body> },
  keyOf: (body: Body) => string,
): Outcome<Body, string> {
  const sealed = parseSealed(note, format)
  if (!sealed.ok) return refuse(sealed.refusal.detail)
  const { kind, body } = sealed.value
  if (kind !== format.kind) return refuse(`expected ${format.title}, got ${kind}`)
  const read = shaped(format.shape, body)
  if (!read.ok) return refuse(read.refusal.detail)
  const key = keyOf(read.value)
  const verifier = { name: userSignerName(read.value.user), publicKey: fromHex(key)! }
  return verifySealed(sealed.value, verifier)
    ? ok(read.value)
    : refuse(`not signed by key ${key.slice(0, 8)}`)
}
