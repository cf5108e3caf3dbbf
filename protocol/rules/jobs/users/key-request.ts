// Signs and verifies the note, of kind `keys`, with which a user adds a login or manages tokens
// [LOGIN-1] [TOKEN-2]. The signature covers the entire request, so it is valid on every listener.

import { seal } from '../../../base/envelope.ts'
import type { Signer } from '../../../base/note.ts'
import type { Outcome } from '../../../base/outcome.ts'
import {
  amount,
  hex,
  integer,
  oneOf,
  optional,
  record,
  siteName,
  text,
  union,
  unshape,
  type Shaped,
} from '../../../base/shape.ts'
import { readSignedNote } from './signed-note.ts'
import { tokenNamePattern, tokenScopes, tokenSecondsMax } from './token.ts'
import { userPattern } from './user-note.ts'
import { vouchesShape } from './vouch.ts'

export const keyRequestBytesMax = 8_192

const user = text({ bytesMax: 64, pattern: userPattern })
const tokenName = text({ bytesMax: 64, pattern: tokenNamePattern })
const loginKey = text({ bytesMax: 512 })

/** `owner` names another user, and `admin` grants privileges. Both require the admin socket. */
const actionShape = union('kind', {
  add_login: record({ login_key: loginKey, admin: optional(integer({ min: 1, max: 1 })) }),
  /** Stores notes from or for the signing key. */
  vouch: record({ notes: vouchesShape }),
  add_token: record({
    /** The token's key in the format of a login key, which proves that the signer holds it. */
    login_key: loginKey,
    name: tokenName,
    scope: oneOf(...tokenScopes),
    budget: amount(),
    seconds: integer({ min: 1, max: tokenSecondsMax }),
    notes: vouchesShape,
    owner: optional(user),
  }),
  /** [TOKEN-6] The budget and the lifetime default to those of the key that is replaced. */
  renew_token: record({
    login_key: loginKey,
    name: tokenName,
    budget: optional(amount()),
    seconds: optional(integer({ min: 1, max: tokenSecondsMax })),
    notes: vouchesShape,
    owner: optional(user),
  }),
  alter_token: record({ name: tokenName, budget: amount(), owner: optional(user) }),
  remove_token: record({ name: tokenName, owner: optional(user) }),
  list_tokens: record({ owner: optional(user) }),
  /** Returns the site's address, whose key a login key must name. */
  address: record({}),
  /** Describes the signing key. Like `logout`, it ignores the user name in the request. */
  self: record({}),
  logout: record({}),
})
export type KeyAction = Shaped<typeof actionShape>

const keyRequestShape = record({
  user,
  key: hex({ bytes: 32 }),
  site: siteName(),
  at: integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
  action: actionShape,
})
export type KeyRequest = Shaped<typeof keyRequestShape>

export function signKeyRequest(request: KeyRequest, signer: Signer): string {
  return seal('keys', unshape(request), signer).note
}

/** The caller must check the site, the time, and that the key is the user's. */
export function readKeyRequest(note: string): Outcome<KeyRequest, string> {
  const format = { kind: 'keys', title: 'a key request', bytesMax: keyRequestBytesMax }
  return readSignedNote(note, { ...format, shape: keyRequestShape }, ({ key }) => key)
}
