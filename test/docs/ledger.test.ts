// Checks that LEDGER lists the statements and invariants of the code, and that its examples match
// the code's output.

import { assert, suite } from '../harness.ts'
import { ledgerExamples } from '../ledger-examples.ts'
import { read, same, section } from './pages.ts'

const ledger = read('docs/internals/ledger.md')

const t = suite('ledger specification')

t("the examples match the code's output byte for byte", () => {
  const examples = read('test/vectors/ledger/examples.md')
  for (const { kind, note } of ledgerExamples()) {
    assert.ok(examples.includes(`## ${kind}\n\n\`\`\`\n${note}\`\`\`\n`), `the example of ${kind}`)
  }
})

t('the documented statements and invariants match the code', () => {
  const source = read('protocol/rules/ledger/statement.ts')
  const bodies = source.slice(source.indexOf('const bodies'), source.indexOf('/** The name under'))
  const kinds = [...bodies.matchAll(/^ {2}([a-z]+): (?:record|union)/gm)]
    .map(([, kind = '']) => kind)
  const rows = section(ledger, (heading) => heading === '## Fields')
  const listed = [...rows.matchAll(/^\| `([a-z]+)`(?:, [a-z]+)? \| [a-z]/gm)]
    .map(([, kind = '']) => kind)
  same(listed.filter((kind) => kinds.includes(kind)), kinds, 'kinds of statements')
  const audited = read('protocol/rules/audit/replay.ts')
  const union = audited.slice(audited.indexOf('export type Invariant'))
  const invariants = [...union.slice(0, union.indexOf('\n\n')).matchAll(/'(I\d+)'/g)]
  same(
    [...ledger.matchAll(/^\| (I\d+) \|/gm)].map(([, name = '']) => name),
    invariants.map(([, name = '']) => name), 'invariants',
  )
})
