// Checks the example evidence in test/vectors/ledger/examples.md byte for byte. Authors of other
// implementations can use it to confirm that they get the same result.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { sha256Hex } from '../../protocol/base/crypto.ts'
import {
  checkEvidence,
  encodeEvidence,
  evidenceBytesMax,
  evidenceContext,
} from '../../protocol/rules/ledger/evidence.ts'
import { assert, suite } from '../harness.ts'
import { agreedDeal, credits, federation, view } from '../protocol/rules/ledger/sites.ts'
import { another } from './liar.ts'

const t = suite('example evidence in the ledger test vectors')

t('examples.md shows the evidence that the code generates, and its hash', () => {
  const [home, host, third] = federation('home.example', 'host.example', 'third.example')
  agreedDeal(home!, host!, 100_000_000)
  const notes = [...host!.tables.get('ledgerEntries')!.values()] as string[]
  const first = notes.find((note) => note.startsWith('gridnode/v1/credit\n'))!
  const second = another(host!.signer.statement, first, { limit: credits(1) })
  const document = encodeEvidence({ kind: 'double_number', first, second })
  const lie = assert.accepted(checkEvidence(document, evidenceContext(view(third!))))
  assert.equal(lie, {
    accused: host!.name,
    epoch: 1,
    kind: 'double_number',
    doc: sha256Hex(document),
    what: 'signed two different statements with number 1 to home.example',
  })
  const page = readFileSync(join(import.meta.dirname, '../vectors/ledger/examples.md'), 'utf8')
  assert.ok(page.includes(`\`\`\`\n${document}\n\`\`\`\n`), `the page has ${document}`)
  assert.ok(page.includes(`\`${lie.doc}\``), `the page has its hash, ${lie.doc}`)
  assert.equal(evidenceBytesMax, 144 * 1024, 'matches the page')
})
