// Proves the ownership of a user key by an SSH key registered at the site [NAME-3]. ssh-keygen
// verifies the signature, so all key types work, including hardware keys.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ok, refuse, type Outcome } from '../../protocol/base/outcome.ts'
import { run } from '../scheduler/processes/exec.ts'
import { messageOf } from '../system/failure.ts'

const sshNamespace = 'gridnode'
const timeoutMs = 10_000

/** Verifies that one of `keys` signed `text`. */
export async function isSshSigned(
  text: string,
  signature: string,
  keys: readonly string[],
): Promise<Outcome<true, string>> {
  const directory = mkdtempSync(join(tmpdir(), 'gridnode-ssh-'))
  try {
    const [allowed, signed] = [join(directory, 'allowed'), join(directory, 'signature')]
    writeFileSync(allowed, keys.map((key) => `user ${key}\n`).join(''))
    writeFileSync(signed, signature)
    const checked = await run(
      ['ssh-keygen', '-Y', 'verify', '-f', allowed, '-I', 'user', '-n', sshNamespace, '-s', signed],
      { timeoutMs, input: text },
    )
    if (checked.code === 0) return ok(true)
    return refuse(
      /(unknown|illegal|invalid) option -- '?Y/.test(checked.stderr)
        ? 'ssh-keygen at the site is too old (OpenSSH 8.1 is required); ask the administrator ' +
            'to run gridnode users bind'
        : 'the signature matches no registered SSH key',
    )
  } catch (error) {
    return refuse(`the daemon cannot run ssh-keygen: ${messageOf(error)}`)
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}
