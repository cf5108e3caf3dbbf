// Signs a text with an SSH key of the user by OpenSSH's own program, which asks for a passphrase or
// a touch itself.

import { spawnSync } from 'node:child_process'
import { failure } from './failure.ts'

/** @throws CommandFailure `no_ssh` */
export function signWithSsh(text: string, key: string): string {
  const signed = spawnSync('ssh-keygen', ['-Y', 'sign', '-n', 'gridnode', '-f', key], {
    input: text,
    encoding: 'utf8',
  })
  if (signed.status === 0) return signed.stdout
  const why = /(unknown|illegal|invalid) option -- '?Y/.test(signed.stderr ?? '')
    ? 'it is too old; signatures need OpenSSH 8.1'
    : (signed.error?.message ?? signed.stderr.trim())
  throw failure('no_ssh', `ssh-keygen could not sign with ${key}: ${why}`)
}
