// Signs text with the user's SSH key by running ssh-keygen, which prompts for the passphrase or
// security key if necessary.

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
    ? 'signing requires OpenSSH 8.1 or later'
    : (signed.error?.message ?? signed.stderr.trim())
  throw failure('no_ssh', `ssh-keygen could not sign with ${key}: ${why}`)
}
