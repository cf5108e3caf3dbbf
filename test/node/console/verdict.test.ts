// Tests the three verdicts of the console's verification.

import { verdictOf } from '../../../node/console/page/accounting/verdict.ts'
import type { VerifyReport } from '../../../protocol/accounting/verify/verify.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('ledger verification result in the console')

function headline(verdict: VerifyReport['verdict'], members: readonly string[]): string {
  const logs = [
    { site: 'a', entries: 3 },
    { site: 'b', entries: 4 },
  ]
  const report = { verdict, logs, pairs: [], findings: [], findingsMore: 0, unusable: [] }
  return verdictOf(report as unknown as VerifyReport, members).headline
}

t('a verification that omits the ledgers of some members is incomplete', () => {
  assert.equal(headline('holds', ['b']), 'Verified')
  assert.equal(headline('holds', ['b', 'c', 'd']), 'Incomplete: 2 of 4 ledgers')
  assert.equal(headline('broken', ['b', 'c', 'd']), 'Failed')
})
