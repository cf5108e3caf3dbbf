// Parses the public key in an OpenSSH `.pub` file, with specific errors for common mistakes.

import { fromBase64 } from '../../../base/crypto.ts'
import { ok, refuse, type Outcome } from '../../../base/outcome.ts'

interface SshKey {
  /** The type and the Base64 data. */
  readonly key: string
  readonly comment: string
}

export const sshKeyBytesMax = 8_192

const keyPattern = /(?:^|\s)((?:sk-)?(?:ssh|ecdsa)-[a-z0-9@.-]+)[ \t]+(\S+)(?:[ \t]+(.*))?$/

/** The number of length-prefixed fields in the data, including the type (RFC 4253, 6.6). */
const fieldCounts: readonly (readonly [type: RegExp, count: number])[] = [
  [/^ssh-ed25519$/, 2],
  [/^ssh-rsa$/, 3],
  [/^ssh-dss$/, 5],
  [/^ecdsa-sha2-nistp\d+$/, 3],
  [/^sk-ssh-ed25519@openssh\.com$/, 3],
  [/^sk-ecdsa-sha2-nistp256@openssh\.com$/, 4],
]

export function parseSshKey(text: string): Outcome<SshKey, string> {
  if (/PRIVATE KEY|^PuTTY-User-Key-File/.test(text)) {
    return refuse('this is a private key; expected its public key (a .pub file)')
  }
  if (text.includes('BEGIN SSH2 PUBLIC KEY')) {
    return refuse('the key is in PuTTY format (RFC 4716); convert it with ssh-keygen -i -f FILE')
  }
  const lines = text
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => /^[^#]/.test(line))
  const count = lines.filter((line) => keyPattern.test(line)).length
  if (count > 1) return refuse(`expected one SSH key, got ${count}; use one file for each key`)
  if (count === 1 && lines.length > 1) return refuse('expected an SSH key on a single line')
  const found = keyPattern.exec(lines[0] ?? '')
  if (!found) return refuse('expected an SSH public key (the contents of a .pub file)')
  const [, type = '', data = '', comment = ''] = found
  if (found.index > 0) {
    return refuse(`authorized_keys options are not supported; remove the text before ${type}`)
  }
  const fields = fieldsOf(fromBase64(data) ?? new Uint8Array())
  const expected = fieldCounts.find(([pattern]) => pattern.test(type))?.[1] ?? fields.length
  const isComplete = fields.length === expected && new TextDecoder().decode(fields[0]) === type
  return isComplete
    ? ok({ key: `${type} ${data}`, comment })
    : refuse(`the ${type} key is truncated or damaged; copy the entire line from the .pub file`)
}

/** Splits the data into length-prefixed fields. Returns none if the last field is incomplete. */
function fieldsOf(bytes: Uint8Array): Uint8Array[] {
  const fields: Uint8Array[] = []
  let at = 0
  while (at + 4 <= bytes.length) {
    const end = at + 4 + bytes.subarray(at, at + 4).reduce((sum, byte) => sum * 256 + byte, 0)
    fields.push(bytes.subarray(at + 4, end))
    at = end
  }
  return at === bytes.length ? fields : []
}
