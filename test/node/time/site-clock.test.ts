// Tests which readings of the system clock a site accepts.

import { openSiteClock, type ClockChange, type ClockRecord } from '../../../node/time/site-clock.ts'
import { dayMs, hourMs, minuteMs } from '../../../protocol/base/units.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('the site clock')
const startMs = 1_800_000_000_000

function machine() {
  let record: ClockRecord | undefined
  const state = { trueMs: startMs, errorMs: 0, sleptMs: 0, peerErrors: [] as number[] }
  const changes: ClockChange[] = []
  const start = (boot: string) => {
    const clock = openSiteClock(record, {
      boot,
      systemMs: () => state.trueMs + state.errorMs,
      monotonicMs: () => state.trueMs - startMs - state.sleptMs,
      uptimeMs: () => state.trueMs - startMs,
      peerTimes: () => state.peerErrors.map((errorMs) => state.trueMs + errorMs),
      save: (saved) => void (record = saved),
      changed: (change) => void changes.push(change),
    })
    clock.review()
    return clock
  }
  return { state, changes, start }
}

for (const errorMs of [400 * dayMs, 2 * hourMs, -2 * hourMs, -400 * dayMs]) {
  t(`[CLOCK-1] a step of ${errorMs / hourMs} hours is ignored, also after a restart`, () => {
    const { state, changes, start } = machine()
    const clock = start('one')
    Object.assign(state, { errorMs, peerErrors: [0, 0, errorMs] })
    assert.equal(clock.now(), state.trueMs)
    for (let day = 0; day < 10; day++) {
      clock.review()
      state.trueMs += dayMs
    }
    assert.equal(clock.now(), state.trueMs)
    const restarted = start('one')
    assert.equal([restarted.now(), restarted.status().step?.byMs], [state.trueMs, errorMs])
    state.errorMs = 0
    restarted.review()
    assert.equal([restarted.now(), changes], [state.trueMs, ['doubted', 'doubted', 'resolved']])
  })
}

t('[CLOCK-1] a suspension, a stopped daemon and a quick reboot need no confirmation', () => {
  const { state, changes, start } = machine()
  const clock = start('one')
  Object.assign(state, { trueMs: startMs + dayMs, sleptMs: dayMs })
  assert.equal(clock.now(), state.trueMs)
  state.trueMs += 90 * dayMs
  assert.equal(start('one').now(), state.trueMs)
  state.trueMs += 10 * minuteMs
  assert.equal([start('two').now(), changes], [state.trueMs, []])
})

for (const how of ['peer', 'administrator', 'probation']) {
  t(`[CLOCK-4] a downtime of 100 days is confirmed by the ${how}`, () => {
    const { state, start } = machine()
    start('one')
    state.trueMs += 100 * dayMs
    start('two')
    const clock = start('two')
    state.trueMs += dayMs - 1
    clock.review()
    assert.equal([clock.now(), clock.doubt()?.gapMs], [state.trueMs, 100 * dayMs])
    if (how === 'peer') state.peerErrors = [minuteMs]
    else if (how === 'probation') state.trueMs++
    else clock.confirm()
    clock.review()
    assert.equal([clock.now(), clock.doubt()], [state.trueMs, undefined])
  })
}

t('[CLOCK-5] the correction of a provisional time restarts the daemon', () => {
  const { state, changes, start } = machine()
  start('one')
  state.errorMs = 2 * hourMs
  const clock = start('two')
  state.errorMs = 0
  clock.review()
  assert.equal([clock.now(), changes], [startMs + 2 * hourMs, ['doubted', 'set_back']])
  assert.equal(start('two').status(), { siteEpochMs: startMs, systemEpochMs: startMs })
})

t('[CLOCK-2] a machine that boots in the past continues from the proven time', () => {
  const { state, start } = machine()
  start('one')
  Object.assign(state, { trueMs: startMs + dayMs, errorMs: -9_000 * dayMs, peerErrors: [0] })
  const clock = start('two')
  assert.equal([clock.now(), clock.doubt()?.isProvisional], [startMs, true])
  state.errorMs = 0
  clock.review()
  assert.equal([clock.now(), clock.doubt()], [state.trueMs, undefined])
})
