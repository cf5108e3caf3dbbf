// The estimate of the saved wait, on small cases. test/sim/center/saved-wait.test.ts checks its accuracy.

import {
  estimateSavedWaits,
  savedWaitWindow,
  type HomeRun,
} from '../../../protocol/accounting/saved-wait.ts'
import { minuteMs } from '../../../protocol/base/units.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('saved wait')
const zeroEpochMs = 1_800_000_000_000
const at = (minute: number): number => zeroEpochMs + minute * minuteMs

/** The times are in minutes. */
function run(eligible: number, wait: number, length: number, more?: Partial<HomeRun>): HomeRun {
  return {
    eligibleEpochMs: at(eligible),
    startEpochMs: at(eligible + wait),
    endEpochMs: at(eligible + wait + length),
    cores: 1,
    limitSeconds: 3_600,
    isGuest: false,
    ...more,
  }
}

/** Returns the minutes of the first departure: low, estimate and high. */
function saved(departures: HomeRun[], homeJobs: HomeRun[], now = 4_000): number[] | undefined {
  const [first] = estimateSavedWaits({ departures, homeJobs, nowEpochMs: at(now) })
  return first && [first.lowSeconds, first.seconds, first.highSeconds].map((one) => one / 60)
}

/** It shows the size of the cluster, so that the other jobs cause no backlog. */
const wide = run(-500, 0, 10, { cores: 64 })

t('a job would have waited like the most similar jobs that waited longer', () => {
  const peers = [run(0, 90, 5), run(10, 100, 5), run(20, 110, 5)]
  const others = [
    run(10, 5, 5),
    run(10, 900, 5, { cores: 32 }),
    run(10, 900, 5, { limitSeconds: 86_400 }),
    run(2_000, 900, 5),
    run(10, 900, 5, { partition: 'gpu' }),
    run(10, 900, 1, { isGuest: true }),
  ]
  const departure = run(10, 10, 5, { partition: 'main' })
  assert.equal(saved([departure], [wide, ...others, ...peers]), [-10, 90, 210])
})

t('without peers, a job would have waited until enough cores were free', () => {
  const departure = run(10, 1, 2, { cores: 8 })
  const blockers = [run(0, 0, 40, { cores: 4 }), run(0, 0, 110, { cores: 60 })]
  assert.equal(saved([departure], blockers), [34, 99, 219])
  const running = blockers.map((one) => ({ ...one, endEpochMs: undefined }))
  assert.equal(saved([departure], running, 30)![1], 19)
})

t('the saving is unknown if nothing shows why the job waited', () => {
  assert.equal(saved([run(10, 1, 2)], []), undefined)
  assert.equal(saved([run(10, 1, 2)], [wide]), undefined)
})

t('the wait grows with the load that left', () => {
  const home = [run(0, 0, 100, { cores: 8 }), run(0, 100, 5)]
  const alone = saved([run(0, 0, 1)], home)![1]!
  assert.equal(alone, 100)
  assert.equal(saved([run(0, 0, 1), run(0, 0, 3_000, { cores: 64 })], home)![1], 3 * alone)
})

t('a small backlog does not multiply a long wait', () => {
  const blocker = run(0, 0, 600, { cores: 8 })
  assert.equal(Math.floor(saved([run(60, 0, 120, { cores: 4 })], [blocker])![1]!), 546)
})

t('a job that waited only for guests has lost time', () => {
  const guest = run(0, 0, 1_000, { cores: 8, isGuest: true })
  const queue = [0, 1, 2].map((turn) => run(100 * turn + 1, 999, 100, { cores: 8 }))
  const [low, estimate] = saved([run(5, 120, 1)], [guest, ...queue])!
  assert.equal(low, -120)
  assert.ok(estimate! < -60, `${estimate}`)
  const peerless = run(5, 120, 1, { startEpochMs: at(125) - 500 })
  assert.equal(saved([peerless], [guest])![0], -120)
})

t('a full window gives ordered integers for every job', () => {
  const jobs = (wait: number): HomeRun[] =>
    Array.from({ length: savedWaitWindow.jobsMax }, (_, n) =>
      run(n >> 1, wait + (n % 97), 1 + (n % 300), { cores: 1 + (n % 50) * 1_000 }),
    )
  const all = estimateSavedWaits({ departures: jobs(0), homeJobs: jobs(9), nowEpochMs: at(10_500) })
  assert.equal(all.length, savedWaitWindow.jobsMax)
  for (const one of all) {
    const { lowSeconds, seconds, highSeconds } = one!
    assert.ok([lowSeconds, seconds, highSeconds].every(Number.isSafeInteger))
    assert.ok(lowSeconds <= seconds && seconds <= highSeconds)
  }
})
