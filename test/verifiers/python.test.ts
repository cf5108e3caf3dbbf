// Verifies ledgers with Python (test/verifiers/python): the vectors, new exports, and every kind of
// tampering. Also checks that its table of fields equals that of the Go verifier.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { assert, suite } from '../harness.ts'
import { verifierSuite } from './exports.ts'
import { pythonMissing, runPython } from './python-verifier.ts'

const t = suite('ledger verifier in Python')

verifierSuite(t, async (ctx) => {
  const missing = pythonMissing()
  if (missing.length > 0) ctx.skip(`needs ${missing.join(', ')}: apt install ${missing.join(' ')}`)
  return runPython
})

t('the Python and Go verifiers use the same table of statement fields', () => {
  const read = (path: string): string => readFileSync(join(import.meta.dirname, path), 'utf8')
  const table = /^@place [^`']*/m
  const [go, python] = ['go/statement.go', 'python/statement.py'].map(
    (path) => table.exec(read(path))?.[0],
  )
  assert.ok(go !== undefined && go.length > 2_000)
  assert.equal(go, python)
})
