// Reads a public key file specified by the user, up to the maximum size of a key.

import { resolve } from 'node:path'
import { readAtMost } from '../../node/system/bounded-read.ts'
import { sshKeyBytesMax } from '../../protocol/rules/jobs/users/ssh-key.ts'
import { tokenPrefix } from '../../protocol/rules/jobs/users/token.ts'
import { messageOf, usageFailure } from './failure.ts'
import type { Terminal } from './terminal.ts'

export function readKeyFile({ cwd }: Terminal, name: string): string {
  if (name.startsWith(tokenPrefix)) {
    throw usageFailure('this is a token, which is secret; expected a public key')
  }
  let read
  try {
    read = readAtMost(resolve(cwd, name), sshKeyBytesMax)
  } catch (error) {
    throw usageFailure(
      (error as NodeJS.ErrnoException).code === 'ENOENT'
        ? `file ${name} not found; expected the .pub file of an SSH key`
        : `cannot read ${name}: ${messageOf(error)}`,
    )
  }
  if ('tooLarge' in read) {
    throw usageFailure(`${name} is not a key: it exceeds ${sshKeyBytesMax} bytes`)
  }
  const text = read.bytes.toString().trim()
  if (/PRIVATE KEY|^PuTTY-User-Key-File/.test(text)) {
    throw usageFailure(`${name} is a private key; specify the public key ${name}.pub instead`)
  }
  return text
}
