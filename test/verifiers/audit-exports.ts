// Exports and verifies the ledgers of running sites with the commands that an auditor uses.

import { join } from 'node:path'
import { run } from '../e2e/command.ts'
import { program, type Site } from '../e2e/site.ts'
import { assert, invariant } from '../harness.ts'

/** Returns the output of a successful `audit verify`. */
export async function auditExports(sites: readonly Site[], folder: string): Promise<string> {
  for (const site of sites) {
    const words = ['ledger', 'export', '--dir', site.directory, join(folder, site.name)]
    const { code, err } = await run(site.program, words)
    assert.equal(code, 0, err)
  }
  const { code, out, err } = await run(program, ['audit', 'verify', folder])
  invariant(() => assert.equal(code, 0, err + out))
  return out
}
