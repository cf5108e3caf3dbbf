// Tests the console's features for auditors: evidence with its signed notes, and a ledger check
// that reports when it would exceed the browser's memory.

import { checkMemory } from '../../../node/console/page/accounting/browser-memory.ts'
import { differences, signedTexts } from '../../../node/console/page/accounting/evidence-notes.ts'
import { encodeEvidence } from '../../../protocol/rules/ledger/evidence.ts'
import { assert, suite } from '../../harness.ts'
import { ledgerExamples } from '../../ledger-examples.ts'

const t = suite('auditor pages of the console')

const [credit, other] = ledgerExamples().filter(({ kind }) => kind.startsWith('credit'))
const first = credit!.note
const second = first.replace(/"limit":"\d+"/, '"limit":"7"')

t('shows the signed statements in evidence of misbehavior verbatim', () => {
  assert.equal(other, undefined)
  assert.equal(signedTexts(encodeEvidence({ kind: 'double_number', first, second })), [
    { name: 'first', text: first },
    { name: 'second', text: second },
  ])
  const leaf = { leaf: first, proof: 'c2sp.org/tlog-proof@v1\n' }
  assert.equal(signedTexts(encodeEvidence({ kind: 'fork_leaf', first: leaf, second: leaf }))[1], {
    name: 'second',
    text: `${first}\nc2sp.org/tlog-proof@v1\n`,
  })
})

t(
  'evidence lists the fields in which two ledger statements differ, but none for two checkpoints',
  () => {
    const limit = /"limit":"(\d+)"/.exec(first)![1]
    assert.equal(differences(first, second), [{ field: 'limit', first: limit, second: '7' }])
    assert.equal(differences(first, first), [])
    const head = 'a/gridnode/0/e1\n7\nroot\n'
    assert.equal(differences(head, head.replace('7', '8')), [])
  },
)

t('recommends gridnode audit verify if the ledgers are too large to verify in a browser', () => {
  checkMemory(4_000_000)
  assert.throws(() => checkMemory(4_000_001), /gridnode audit verify/)
})
