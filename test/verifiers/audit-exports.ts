// Exports and verifies the ledgers of running sites with the commands that an auditor uses.

import { join } from 'node:path'
import { findingText } from '../../protocol/accounting/verify/report.ts'
import type { VerifyReport } from '../../protocol/accounting/verify/verify.ts'
import { run } from '../e2e/command.ts'
import { program, type Site } from '../e2e/site.ts'
import { assert, invariant } from '../harness.ts'

/**
 * Returns the output of a successful `audit verify`. Even an idle site may issue a statement after
 * its export [RECONCILE-1], which its peer's later export then contains. Only such a site (I3) is
 * exported again, which must resolve the finding.
 */
export async function auditExports(sites: readonly Site[], folder: string): Promise<string> {
  const seen = new Set<string>()
  for (let outdated = sites; ;) {
    for (const site of outdated) {
      const words = ['ledger', 'export', '--dir', site.directory, join(folder, site.name)]
      const { code, err } = await run(site.program, words)
      assert.equal(code, 0, err)
    }
    const { code, out, err } = await run(program, ['audit', 'verify', folder])
    if (code === 0) return out
    assert.equal(code, 1, err + out)
    const report = await run(program, ['audit', 'verify', '--json', folder])
    const { findings } = JSON.parse(report.out) as VerifyReport
    const violations = findings.filter((one) => one.rule !== 'I3' || seen.has(findingText(one)))
    invariant(() => assert.equal(violations.map(findingText), []))
    for (const finding of findings) seen.add(findingText(finding))
    outdated = sites.filter(({ name }) => findings.some(({ site }) => site === name))
  }
}
