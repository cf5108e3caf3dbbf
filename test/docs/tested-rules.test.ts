// Checks that the full suite names each rule of the specification, so that the last test of a rule
// cannot be removed unnoticed.

import { assert, suite } from '../harness.ts'
import { documents, filesBelow, read } from './pages.ts'

const t = suite('tests of the rules')

/** No test names these rules yet. A new rule needs a test instead of an entry. */
const unnamed = `
  ANNOUNCE-14 ASK-2 ASK-3 CHILD-3 CLAIM-1 CLAIM-3 CLAIM-4 CLAIM-6 DATA-11 DELIVER-2 DELIVER-5
  DELIVER-6 DELIVER-7 DIRECTORY-1 EVIDENCE-1 EVIDENCE-2 EVIDENCE-3 EVIDENCE-4 EVIDENCE-5
  EVIDENCE-6 EVIDENCE-7 FAILOVER-5 GATE-5 GOVERN-1 GOVERN-3 GOVERN-4 GOVERN-7 GRANT-2 HEAD-1
  HEAD-2 HEAD-3 HEAD-4 JOB-6 LAW-2 LAW-4 LOGIN-3 MEMBER-3 METER-3 NAME-1 NATIVE-8 PEER-1 PEER-4
  PROXY-3 PROXY-4 PROXY-5 PROXY-6 PROXY-8 RELAY-1 RELAY-3 RELAY-4 RELAY-5 RENT-1
  REQ-5 ROOT-1 ROUTE-1 ROUTE-2 ROUTE-3 RUN-5 RUN-7 SCRIPT-6 SLICE-5 TRANCHE-1 TRANCHE-2 TRANCHE-3
  TRANCHE-5 TRANCHE-6`.split(/\s+/)

const notInSuite = /^test\/(outside|soak|bench|manual|reverts)\//

t('every rule is named by a test of the full suite', () => {
  const stated = documents().flatMap((path) => read(path).match(/(?<=\*\*\[)[A-Z]+-\d+(?=\]\*\*)/g) ?? [])
  assert.ok(stated.length > unnamed.length, 'the rules were found')
  const named = new Set(
    filesBelow('test', '.ts')
      .filter((path) => !notInSuite.test(path) && !import.meta.filename.endsWith(path))
      .flatMap((path) => read(path).match(/\b[A-Z]+-\d+\b/g) ?? []),
  )
  assert.equal(stated.filter((id) => !named.has(id) && !unnamed.includes(id)), [])
})
