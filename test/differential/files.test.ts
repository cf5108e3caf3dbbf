// Tests that generated jobs leave the files of some serial order, or fail.

import { assert, suite } from '../harness.ts'
import { seed } from '../seed.ts'
import { runProgram } from './program.ts'

const t = suite('the differential test of files')
const cases = 140
/** Truncated names, inputs that cannot be merged, full trees, inherited modes, broken links. */
const regressions = [
  200115, 200174, 200334, 200850, 303139, 305534, 315166, 400465, 501599, 502174, 506369, 509833,
  517636, 521712, 601848, 605295, 720475, 750451, 758017, 950378, 66065225, 66065256,
]

t(`${cases} generated cases keep the rule`, async (ctx) => {
  const { code, out, err } = await runProgram(ctx, ['--seeds', `${seed}-${seed + cases - 1}`])
  assert.equal(code, 0, out + err)
  assert.match(
    out,
    new RegExp(
      `^${cases} cases: \\d+ equal, .* rejected.* repeated.* interrupted in [1-9].*; [1-9]\\d* runs kept their links`,
    ),
  )
})

t('the verdicts do not depend on names', async (ctx) => {
  const { code, out, err } = await runProgram(ctx, ['--renamed', '--seeds', `${seed}-${seed + 39}`])
  assert.equal(code, 0, out + err)
  assert.match(out, /^40 cases: \d+ equal, .* rejected/)
})

t('a host answers as the home would, or the run does not count', async (ctx) => {
  const { code, out, err } = await runProgram(ctx, [
    '--host',
    '--seeds',
    `${seed}-${seed + 43},29,700104`,
  ])
  assert.equal(code, 0, out + err)
  assert.match(out, /^46 cases: \d+ equal, .* repeated/)
})

t('concurrent changes of types and modes keep the rule', async (ctx) => {
  const { code, out, err } = await runProgram(ctx, [
    '--seeds',
    '85,185,375,590,715,1580,20050,20096,100825,101154,101330,102206,200411,200449,200640,300459,302393,400940,402470,500380',
  ])
  assert.equal(code, 0, out + err)
})

t('a full disk at the start, and a kill before a second run, keep the rule', async (ctx) => {
  const { code, out, err } = await runProgram(ctx, ['--host', '--seeds', '770196,771436'])
  assert.equal(code, 0, out + err)
})

t('a link that becomes a directory needs no second run', async (ctx) => {
  const { code, out, err } = await runProgram(ctx, ['--seeds', '780823'])
  assert.equal(code, 0, out + err)
})

t('basic cases that have found faults keep the rule', async (ctx) => {
  const { code, out, err } = await runProgram(ctx, ['--basic', '--seeds', regressions.join(',')])
  assert.equal(code, 0, out + err)
})
