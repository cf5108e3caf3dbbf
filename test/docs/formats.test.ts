// Checks that the field table in LEDGER lists the fields and limits of all statements.

import type { Value } from '../../protocol/base/encoding.ts'
import { seal } from '../../protocol/base/envelope.ts'
import type { Outcome } from '../../protocol/base/outcome.ts'
import { parseStatement } from '../../protocol/rules/ledger/statement.ts'
import { assert, suite } from '../harness.ts'
import { keyFor } from '../protocol/rules/ledger/sites.ts'
import { differences, readFormats } from './formats.ts'
import { read, section } from './pages.ts'

const ledger = readFormats(section(read('docs/internals/ledger.md'), (heading) => heading === '## Fields'))

const t = suite('documented fields of ledger statements')

const signer = { name: 'a.example/gridnode/s1', key: keyFor('a.example', 'statement') }
const detailOf = (outcome: Outcome<unknown, unknown>): string | undefined =>
  outcome.ok ? undefined : (outcome.refusal as { detail?: string }).detail ?? 'refused'
const sealed = (kind: string, body: Value): string => seal(kind, body, signer).note

t("the documented fields and limits of each statement match its parser", () => {
  const place = ledger.get('@place') ?? []
  const lines = [...read('docs/internals/ledger.md').matchAll(/^([a-z]+)(?:\/([a-z]+))? ([-*>]) /gm)]
  assert.ok(lines.length > 25, 'the table lists the statements')
  for (const [, kind = '', form, to] of lines) {
    const name = form === undefined ? kind : `${kind}/${form}`
    const addressee = { name: 'to', type: to === '*' ? '=*' : 'site', isOptional: false }
    const fields = [...(to === '-' ? [] : [...place, addressee]), ...(ledger.get(name) ?? [])]
    const refusalOf = (body: Value): string | undefined =>
      detailOf(parseStatement(sealed(kind, body)))
    assert.equal(differences(fields, ledger, refusalOf), [], name)
  }
})

t('the independent verifiers embed the field table of the ledger specification', () => {
  const table = /<!-- formats: statements -->\n+```\n([^]*?)```/.exec(read('docs/internals/ledger.md'))?.[1]
  const lines = table?.replaceAll(/\n +(?=\|)/g, '').replaceAll(/\n +/g, ' ')
  assert.ok(lines)
  for (const path of ['test/verifiers/go/statement.go', 'test/verifiers/python/statement.py']) {
    assert.ok(read(path).includes(`\n${lines}`), `${path} has the fields of LEDGER`)
  }
})
