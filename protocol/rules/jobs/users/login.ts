// Signs and verifies the note with which a user key authorizes a browser login. The note contains
// the hash of a one-time code, whose holder may sign in as the user within a few minutes.

import { seal } from '../../../base/envelope.ts'
import { limits } from '../../../base/limits.ts'
import type { Signer } from '../../../base/note.ts'
import type { Outcome } from '../../../base/outcome.ts'
import {
  hash,
  hex,
  integer,
  optional,
  record,
  siteName,
  text,
  unshape,
  type Shaped,
} from '../../../base/shape.ts'
import { readSignedNote } from './signed-note.ts'
import { userPattern } from './user-note.ts'

export const auditSecondsMax = 90 * 86_400

const loginShape = record({
  user: text({ bytesMax: 64, pattern: userPattern }),
  key: hex({ bytes: 32 }),
  site: siteName(),
  /** SHA-256 of the code. */
  code: hash(),
  /** 1: grants access to the administrator pages. */
  admin: integer({ min: 0, max: 1 }),
  /** Duration of an auditor's read access to the accounting data. The auditor is not the signer. */
  audit_s: optional(integer({ min: 60, max: auditSecondsMax })),
  at: integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
})
export type Login = Shaped<typeof loginShape>

export function signLogin(login: Login, signer: Signer): string {
  return seal('login', unshape(login), signer).note
}

/**
 * Verifies a login note. The caller must check the site, the time, and that the key is the user's.
 */
export function readLogin(note: string): Outcome<Login, string> {
  const format = { kind: 'login', title: 'a login', bytesMax: limits.statementBytes }
  return readSignedNote(note, { ...format, shape: loginShape }, ({ key }) => key)
}
