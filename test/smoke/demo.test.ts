// Runs the demo as `npm start` does, and checks its output and its cleanup.

import {
  assertCleanedUp,
  assertLinesAtMost,
  assertSummary,
  createTemporary,
  startDemo,
} from '../e2e/demo.ts'
import { assert, suite } from '../harness.ts'

const t = suite('gridnode demo')

t('prints a summary of about 40 lines and cleans up', async (ctx) => {
  const demo = startDemo(ctx, createTemporary(ctx))
  assert.equal(await demo.ended, 0, demo.output())
  assertCleanedUp(demo.temporary)
  assertSummary(demo)
  assertLinesAtMost(demo, 42)
  for (const site of ['alder', 'birch', 'cedar']) {
    assert.match(demo.output(), new RegExp(`^ {2}${site}: \\d cores, `, 'm'), 'its offer')
    assert.match(demo.output(), new RegExp(`^ {2}${site} bids \\d slots`, 'm'), 'its bid')
  }
})
