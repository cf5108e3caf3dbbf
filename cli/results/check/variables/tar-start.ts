// [VAR-14] Reads the first members of a tar archive. A task runs the code that it unpacks, and the
// record does not show that. Node lacks xz and bzip2, and tar knows every compression.

import { spawnSync } from 'node:child_process'
import { ignoring } from '../../../../node/system/failure.ts'

const tarName = /\.(tar(\.\w+)?|t[gbx]z2?|tzst)$/
const timeoutMs = 60_000

/**
 * Returns '' for another file.
 *
 * @throws if tar cannot be run
 */
export function startOfTar(path: string, bytesMax: number): string {
  if (!tarName.test(path)) return ''
  const { stdout, error } = spawnSync('tar', ['-xOf', path], {
    env: { PATH: process.env['PATH'] },
    stdio: ['ignore', 'pipe', 'ignore'],
    maxBuffer: bytesMax,
    timeout: timeoutMs,
  })
  if (error) ignoring('ENOBUFS')(error)
  return stdout.toString('latin1')
}
