// The note by which a user key says whose it is. The site believes it when the login of its machine
// or an SSH key that it knows vouches for it [NAME-2, NAME-3].

import { fromHex } from '../../../base/crypto.ts'
import { parseSealed, seal, verifySealed } from '../../../base/envelope.ts'
import { limits } from '../../../base/limits.ts'
import type { Signer } from '../../../base/note.ts'
import { ok, refuse, type Outcome } from '../../../base/outcome.ts'
import {
  hex,
  integer,
  record,
  shaped,
  siteName,
  text,
  unshape,
  type Shaped,
} from '../../../base/shape.ts'
import { userSignerName } from '../job.ts'

export const userPattern = /^[A-Za-z0-9._-]{1,64}$/

const userShape = record({
  user: text({ bytesMax: 64, pattern: userPattern }),
  key: hex({ bytes: 32 }),
  site: siteName(),
  /** From the site, or of the user's own choice where an SSH key vouches. */
  nonce: hex({ bytes: 16 }),
  at: integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
  /** What the user calls the key, such as the machine that it is on. */
  about: text({ bytesMax: 128, pattern: /^[^\u0000-\u001f\u007f]*$/ }),
})
export type User = Shaped<typeof userShape>

export function signUser(user: User, signer: Signer): string {
  return seal('person', unshape(user), signer).note
}

/** Checks everything but whether the site and the nonce are the right ones. */
export function readUser(note: string): Outcome<User, string> {
  const sealed = parseSealed(note, { bytesMax: limits.statementBytes })
  if (!sealed.ok) return refuse(sealed.refusal.detail)
  if (sealed.value.kind !== 'person') return refuse(`expected a person, got ${sealed.value.kind}`)
  const read = shaped(userShape, sealed.value.body)
  if (!read.ok) return refuse(read.refusal.detail)
  const { user, key } = read.value
  const verifier = { name: userSignerName(user), publicKey: fromHex(key)! }
  return verifySealed(sealed.value, verifier)
    ? ok(read.value)
    : refuse(`it is not signed by the key ${key.slice(0, 8)}`)
}
