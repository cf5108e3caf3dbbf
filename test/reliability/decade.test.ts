// Runs the ten-year simulation at its full length.

import { dayMs } from '../../protocol/base/units.ts'
import { assert, suite } from '../harness.ts'
import { runDecade } from '../sim/decade/run.ts'

const t = suite('ten years of a federation')

t('the federation outlives its original members, clocks and disks', async () => {
  const { virtualMs } = await runDecade(1)
  assert.ok(virtualMs >= 3_653 * dayMs)
})
