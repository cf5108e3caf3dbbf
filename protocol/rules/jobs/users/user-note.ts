// Signs and verifies the note, of kind `person`, that binds a key to a user name. The site trusts
// it if an operating system login or a known SSH key vouches for it [NAME-2, NAME-3].

import { seal } from '../../../base/envelope.ts'
import { limits } from '../../../base/limits.ts'
import type { Signer } from '../../../base/note.ts'
import type { Outcome } from '../../../base/outcome.ts'
import { hex, integer, record, siteName, text, unshape, type Shaped } from '../../../base/shape.ts'
import { userPattern } from './login-name.ts'
import { readSignedNote } from './signed-note.ts'

export { userPattern }

const userShape = record({
  user: text({ bytesMax: 64, pattern: userPattern }),
  key: hex({ bytes: 32 }),
  site: siteName(),
  /** Issued by the site, or chosen by the client if an SSH key vouches for the note. */
  nonce: hex({ bytes: 16 }),
  at: integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
  /** The user's label for the key, such as the name of its machine. */
  about: text({ bytesMax: 128, pattern: /^[^\u0000-\u001f\u007f]*$/ }),
})
export type User = Shaped<typeof userShape>

export function signUser(user: User, signer: Signer): string {
  return seal('person', unshape(user), signer).note
}

/** Verifies a user note. The caller must check the site and the nonce. */
export function readUser(note: string): Outcome<User, string> {
  const format = { kind: 'person', title: 'a user note', bytesMax: limits.statementBytes }
  return readSignedNote(note, { ...format, shape: userShape }, ({ key }) => key)
}
