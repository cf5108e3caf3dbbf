// Tests that the vectors in test/vectors/ledger match the generator's output, and that gridnode
// reaches the verdict that it expects of other verifiers.

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { StatementKind } from '../../protocol/rules/ledger/statement.ts'
import { assert, suite } from '../harness.ts'
import { ledgerVectors, vectorText } from '../vectors/ledger/generate.ts'
import type { VectorFile } from '../vectors/ledger/vector-case.ts'
import { runVector } from './vector-checks.ts'

const folder = join(import.meta.dirname, '../vectors/ledger')
const made = ledgerVectors()

/** The compiler detects a missing kind. */
const kinds: Readonly<Record<StatementKind, true>> = {
  federation: true,
  genesis: true,
  key: true,
  policy: true,
  tariff: true,
  heads: true,
  digest: true,
  snapshot: true,
  evidence: true,
  grant: true,
  credit: true,
  contract: true,
  hold: true,
  held: true,
  declined: true,
  usage: true,
  accept: true,
  void: true,
  dispute: true,
  resolve: true,
  settle: true,
  reconcile: true,
}

const t = suite('ledger test vectors')

t("match the generator's output", () => {
  const names = readdirSync(folder).filter((name) => name.endsWith('.json'))
  assert.equal(new Set(names), new Set([...made.keys()].map((name) => `${name}.json`)))
  for (const [name, file] of made) {
    const same = readFileSync(join(folder, `${name}.json`), 'utf8') === vectorText(file)
    assert.ok(same, `${name}.json is another; meant so? node test/vectors/ledger/generate.ts`)
  }
})

t('have unique names, and include valid and invalid cases', () => {
  for (const { check, cases } of made.values()) {
    const names = new Set(cases.map(({ name }) => name))
    assert.equal(names.size, cases.length, `${check}: unique names`)
    assert.equal(new Set(cases.map(({ expect }) => expect)).size, 2, check)
  }
})

t('cover every kind of statement', () => {
  const { cases } = made.get('statement') as VectorFile
  const found = new Set(cases.flatMap(({ gives }) => gives?.['kind'] ?? []))
  assert.equal(found, new Set<string | number>(Object.keys(kinds)))
})

for (const [name, { cases }] of made) {
  t(`gridnode gives the expected result for each test vector in ${name}`, async () => {
    const wrong: string[] = []
    for (const one of cases) {
      const verdict = await runVector(name, one)
      if (verdict !== one.expect) wrong.push(`${one.name}: ${verdict}, expected ${one.expect}`)
    }
    assert.equal(wrong, [])
  })
}
