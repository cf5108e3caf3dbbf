// Tests the three verdicts of the console's verification.

import { verdictOf } from '../../../node/console/page/accounting/verdict.ts'
import type { VerifyReport } from '../../../protocol/accounting/verify/verify.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('ledger verification result in the console')

function headline(
  verdict: VerifyReport['verdict'],
  members: readonly string[],
  incomplete: VerifyReport['incomplete'] = [],
): string {
  const logs = [
    { site: 'a', entries: 3, role: 'newest' },
    { site: 'b', entries: 4, role: 'newest' },
  ]
  const report = { verdict, logs, incomplete, findings: [], findingsMore: 0, unusable: [] }
  return verdictOf(report as unknown as VerifyReport, members).headline
}

t('a verification that omits the ledgers of some members is incomplete', () => {
  assert.equal(headline('holds', ['b']), 'Verified')
  assert.equal(headline('holds', ['b', 'c', 'd']), 'Incomplete: 2 of 4 ledgers')
  assert.equal(headline('broken', ['b', 'c', 'd']), 'Failed')
})

t('other missing evidence makes it incomplete, but the ledger of a former member does not', () => {
  const absent = [{ code: 'ledgers', subjects: ['c'] }] as const
  assert.equal(headline('holds', ['b'], absent), 'Verified')
  assert.equal(headline('holds', [], absent), 'Incomplete: 2 of 3 ledgers')
  assert.equal(headline('holds', ['b'], [{ code: 'decisions', subjects: ['b'] }]), 'Incomplete')
})
