// Runs the IMAGE experiment in virtual time, so that the result does not depend on the machine's
// speed.

import { assert, suite } from '../harness.ts'
import { imageTasks, runImage } from '../sim/image.ts'

const t = suite('simulated array of 1,500 equal tasks on two sites')

t('finishes within 0.5% of the optimal makespan', () => {
  const run = runImage({ seed: 1, queueAheadPermille: 1_000, taskMs: 600_000 })
  assert.ok(run.ratio <= 1.005, `${run.ratio} of 17 task lengths`)
  assert.ok(run.ratio >= 1, 'no run beats the optimum')
  assert.equal(
    run.tasks.reduce((sum, count) => sum + count, 0),
    imageTasks,
  )
  assert.ok(run.firstStartMs < 10_000)
})
