// Proves whose a user key is by an SSH key that the site knows [NAME-3]. OpenSSH's own program
// checks the signature, so that keys on hardware and keys of all kinds work.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ok, refuse, type Outcome } from '../../protocol/base/outcome.ts'
import { run } from '../scheduler/processes/exec.ts'
import { messageOf } from '../system/failure.ts'

export const sshNamespace = 'gridnode'
const timeoutMs = 10_000

/** Whether one of `keys` has signed `text`. */
export async function isSshSigned(
  text: string,
  signature: string,
  keys: readonly string[],
): Promise<Outcome<true, string>> {
  const folder = mkdtempSync(join(tmpdir(), 'gridnode-ssh-'))
  try {
    const [allowed, signed] = [join(folder, 'allowed'), join(folder, 'signature')]
    writeFileSync(allowed, keys.map((key) => `user ${key}\n`).join(''))
    writeFileSync(signed, signature)
    const checked = await run(
      ['ssh-keygen', '-Y', 'verify', '-f', allowed, '-I', 'user', '-n', sshNamespace, '-s', signed],
      { timeoutMs, input: text },
    )
    if (checked.code === 0) return ok(true)
    return refuse(
      /(unknown|illegal|invalid) option -- '?Y/.test(checked.stderr)
        ? 'ssh-keygen at the site is too old: it needs OpenSSH 8.1. Ask the administrator for ' +
            'gridnode people bind'
        : 'no SSH key that is known here has signed it',
    )
  } catch (error) {
    return refuse(`ssh-keygen cannot be run by the node: ${messageOf(error)}`)
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}
