// Tests that the differential test finds the known faults of version 0.4.0.

import { join } from 'node:path'
import { assert, suite } from '../harness.ts'
import { programOf } from './versions.ts'
import { runProgram } from '../differential/program.ts'

const t = suite('the differential test at version 0.4.0')
const version = { name: '4', commit: 'e4c2da05e298837761fd6c13367471cf83918801' }

t('it finds deleted inputs, vanished writes and invented rows', async (ctx) => {
  const checkout = join(programOf(ctx, version), '..', '..')
  const args = ['--checkout', checkout, '--seeds', '1-200', '--show', '0']
  const { code, out, err } = await runProgram(ctx, args)
  assert.equal(code, 1, out + err)
  assert.match(out, / deletion \(single, limit\)/)
  assert.match(out, / deletion \(single, outside\)/)
  assert.match(out, / deletion \(single, cleaner\)/)
  assert.match(out, / vanished write \(single, outside\)/)
  assert.match(out, / vanished write \(single, outside, batch view\)/)
  assert.match(out, / invented content \(array, shared\)/)
})
