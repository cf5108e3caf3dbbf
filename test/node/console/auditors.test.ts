// What auditors have in the console: proofs of lies with their signed texts, and a check of ledgers
// that says where a browser's memory ends.

import { checkMemory } from '../../../node/console/page/accounting/browser-memory.ts'
import { differences, signedTexts } from '../../../node/console/page/accounting/evidence-notes.ts'
import { encodeEvidence } from '../../../protocol/rules/ledger/evidence.ts'
import { assert, suite } from '../../harness.ts'
import { ledgerExamples } from '../../ledger-examples.ts'

const t = suite('auditors in the console')

const [credit, other] = ledgerExamples().filter(({ kind }) => kind.startsWith('credit'))
const first = credit!.note
const second = first.replace(/"limit":"\d+"/, '"limit":"7"')

t('the texts are those that were signed, letter by letter', () => {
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

t('statements are compared field by field, and other texts not at all', () => {
  const limit = /"limit":"(\d+)"/.exec(first)![1]
  assert.equal(differences(first, second), [{ field: 'limit', first: limit, second: '7' }])
  assert.equal(differences(first, first), [])
  const head = 'a/gridnode/0/e1\n7\nroot\n'
  assert.equal(differences(head, head.replace('7', '8')), [])
})

t('ledgers for which a browser has no memory are for the command line', () => {
  checkMemory(4_000_000)
  assert.throws(() => checkMemory(4_000_001), /gridnode verify/)
})
