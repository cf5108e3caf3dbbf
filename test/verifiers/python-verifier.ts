// Runs the Python verifier (test/verifiers/python) with Debian's Python and its package
// python3-cryptography. Another Python in the PATH may lack that package.

import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { run, type Ran } from './go-verifier.ts'

const python = '/usr/bin/python3'
const program = join(import.meta.dirname, 'python/verify.py')

/** Returns the missing prerequisites, or an empty list if the verifier can run. */
export function pythonMissing(): string[] {
  const { status } = spawnSync(python, ['-c', 'import cryptography'], { timeout: 600_000 })
  return status === 0 ? [] : ['python3-cryptography']
}

export function runPython(args: readonly string[]): Promise<Ran> {
  // Without -B, Python would leave bytecode files behind.
  return run(python, ['-B', program, ...args])
}
