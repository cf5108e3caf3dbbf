// A short run of the differential test, with seeds that test/differential/ does not use.

import { runProgram } from '../differential/program.ts'
import { assert, suite } from '../harness.ts'
import { seed } from '../seed.ts'

const t = suite('a short differential test of files')
const cases = 50
const first = seed + 1_000

t(`${cases} generated cases keep the rule`, async (ctx) => {
  const { code, out, err } = await runProgram(ctx, ['--seeds', `${first}-${first + cases - 1}`])
  assert.equal(code, 0, out + err)
  assert.match(
    out,
    new RegExp(
      `^${cases} cases: \\d+ equal, .* interrupted in [1-9].*; [1-9]\\d* runs kept their links`,
    ),
  )
})
