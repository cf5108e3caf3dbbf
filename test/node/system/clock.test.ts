// Tests that sleeps, repeating timers and deadlines end on time, and only once.

import { clock } from '../../../node/system/clock.ts'
import { assert, eventually, suite } from '../../harness.ts'

const t = suite('system clock and timers')

t("a sleep ends after its duration, or rejects with its signal's abort reason", async () => {
  const before = clock.monotonicMs()
  await clock.sleep(5)
  // A timer may fire within a millisecond of its time.
  assert.ok(clock.monotonicMs() - before >= 4)
  const stop = new AbortController()
  const sleeping = clock.sleep(3_600_000, stop.signal)
  stop.abort(new Error('woken'))
  await assert.rejects(sleeping, /woken/)
  await assert.rejects(clock.sleep(3_600_000, stop.signal), /woken/)
})

t('a repeating or one-time timer does not fire after it is stopped', async () => {
  let beats = 0
  let late = false
  const never = clock.after(20, () => (late = true))
  never.stop()
  const timer = clock.every(1, () => {
    beats += 1
    if (beats === 3) timer.stop()
  })
  await eventually(() => beats >= 3)
  await clock.sleep(40)
  assert.equal(beats, 3)
  assert.equal(late, false)
})

t('a deadline aborts its signal when it expires', async () => {
  const deadline = clock.deadline(1)
  // The deadline does not keep the process alive, so something else must.
  await eventually(() => deadline.aborted)
})
