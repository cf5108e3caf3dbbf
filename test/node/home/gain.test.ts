// Tests the records of the gain, from the state machine and from the reports of the overflow service.

import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { usersPerDayMax } from '../../../node/home/gain/daily-totals.ts'
import { gainDaysMax, noGain, type ClusterRun } from '../../../protocol/api/gain.ts'
import { gainLines, gainText, savedWait } from '../../../protocol/api/text/gain-text.ts'
import { dayMs, hourMs } from '../../../protocol/base/units.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { assert, suite, type Context } from '../../harness.ts'
import * as pair from '../../protocol/machine/pair.ts'
import { jobWith } from '../../sim/actors/users.ts'
import { recordGain } from './recorded-gain.ts'

const t = suite('the records of the gain')

function scene(ctx: Context) {
  const [world, home, host] = pair.federation(2) as [pair.World, pair.Site, pair.Site]
  const signed = jobWith({ place: 'remote', cores: 2, inputs: '', inputs_bytes: 0 })
  const send = (event: object) => {
    pair.dispatch(world, home, { request: 'r', job: signed.id, ...event } as never)
    pair.carry(world)
  }
  const run = (id: number, change: Partial<ClusterRun> = {}): ClusterRun => ({
    id,
    arrayId: id,
    user: 'bob',
    kind: 'job',
    eligibleEpochMs: world.nowMs - 2_000,
    startEpochMs: world.nowMs - 1_000,
    endEpochMs: world.nowMs,
    isFinal: 1,
    cores: 2,
    limitSeconds: 60,
    ...change,
  })
  /** Runs Slurm's job 7 at the host for 30 s, and has its owner check it. */
  const forward = (checked: object = {}, before?: object) => {
    const proxy = { id: 7, partition: 'grid', hasHome: false }
    const native = { id: 7, scheduler: 'slurm' }
    send({ kind: 'jobSubmitted', job: signed, number: 7, native, proxy })
    const snapshot = jobWith({ place: 'remote', cores: 2, policy: 'soonest' })
    send({ kind: 'nativeUpdated', update: { copy: {} }, signed: snapshot })
    const { fence } = pair.view(home).get('jobs', signed.id)!.native!
    send({ kind: 'nativeUpdated', update: { leave: { tasks: '0', fence } } })
    pair.runAll(world, host, 30_000)
    if (before) send(before)
    const { tranche } = pair.view(home).get('homeTasks', taskKey(signed.id, 0))!
    send({ kind: 'resultTaken', task: 0, tranche, hasLookups: true })
    send({ kind: 'nativeUpdated', update: { checked: { task: 0, ...checked } } })
  }
  const owner = signed.document.user
  return { world, home, host, owner, run, forward, ...recordGain(ctx, world, home) }
}

t(
  '[GAIN-1] a forwarded job counts for its owner and its host, and for no other user',
  async (ctx) => {
    const { world, host, owner, forward, total, read } = scene(ctx)
    const hosted = recordGain(ctx, world, host)
    forward()
    const sent = { leftJobs: 1, sentCoreSeconds: 60 }
    assert.equal([await total(), await total(owner), await total('bob')], [sent, sent, {}])
    assert.equal(await hosted.total(), { hostedJobs: 1, hostedCoreSeconds: 60 })
    assert.match(gainText(await read()), /Wait saved +unknown[^]*only while the overflow service/)
  },
)

t('[GAIN-2] a returned job counts once, and its run is discarded in both reports', async (ctx) => {
  const moved = { kind: 'nativeObserved', rows: [{ tasks: '', state: 'running' }] }
  for (const [checked, before] of [[{ miss: 'needed ~/x' }], [{}, moved]] as const) {
    const { home, gain, run, forward, total } = scene(ctx)
    forward(checked, before)
    await gain.noteReport({ runs: [run(7)], proxies: 0 })
    assert.equal(await total(), { returnedJobs: 1, sentCoreSeconds: 60, discardedCoreSeconds: 60 })
    for (const table of ['usageMonths', 'jobUsage'] as const) {
      const sums = Array.from(pair.view(home).entries(table), ([, one]) => one.discarded_s)
      assert.equal(sums, [60])
    }
  }
})

t("[GAIN-3] only the end of a user's own job counts, once, also after a restart", async (ctx) => {
  const { world, home, gain, run, directory } = scene(ctx)
  const { endEpochMs: _, isFinal: __, ...running } = run(2)
  const others = [run(3, { kind: 'daemon' }), run(4, { kind: 'proxy' }), run(5, { isFinal: 0 })]
  const report = { runs: [run(1), running, ...others, run(999)], proxies: 3 }
  await gain.noteReport(report)
  assert.equal([gain.metrics().total.stayedJobs, gain.metrics().proxies], [1, 3])
  gain.stop()
  const again = recordGain(ctx, world, home, directory)
  assert.equal(again.gain.metrics().proxies, undefined)
  await again.gain.noteReport({ ...report, runs: [...report.runs, run(2)] })
  assert.equal(await again.total('bob'), { stayedJobs: 2 })
  assert.equal([again.gain.metrics().total.stayedJobs, again.warnings], [2, []])
})

t("[GAIN-4] a revised estimate replaces the earlier one, and uses Slurm's times", async (ctx) => {
  const { world, gain, run, forward, read, owner } = scene(ctx)
  const startEpochMs = world.nowMs
  const { endEpochMs: _, isFinal: __, ...blocker } = run(1, { limitSeconds: 86_400 })
  const proxy = run(7, { kind: 'proxy', eligibleEpochMs: startEpochMs - 500_000 })
  forward()
  world.nowMs += 10_000
  await gain.noteReport({ runs: [blocker], proxies: 0 })
  const saved = async () => {
    const { estimatedJobs, savedSeconds, savedSecondsLow, savedSecondsHigh } = (await read(owner))
      .total
    assert.ok(savedSecondsLow < savedSeconds && savedSeconds < savedSecondsHigh)
    return [estimatedJobs, savedSeconds]
  }
  world.nowMs = startEpochMs + 600_000
  assert.equal(await saved(), [1, 600])
  // With many runs, a read does not repeat the estimate at once.
  const others = Array.from({ length: 1_000 }, (_, at) => ({ ...blocker, id: 100 + at }))
  for (const [passedMs, seconds] of [
    [0, 600],
    [2_000, 600],
    [1_000, 603],
  ] as const) {
    world.nowMs += passedMs
    await gain.noteReport({ runs: others, proxies: 0 })
    assert.equal(await saved(), [1, seconds])
  }
  world.nowMs += 3_000
  await gain.noteReport({ runs: [proxy], proxies: 0 })
  const peer = run(2, { eligibleEpochMs: world.nowMs - hourMs - 1_000 })
  await gain.noteReport({ runs: [peer], proxies: 0 })
  assert.equal(await saved(), [1, 3_600 - 500])
})

t('[GAIN-5] days and users are bounded, and erasure keeps the totals of the site', async (ctx) => {
  const { world, home, gain, run, directory, total, read } = scene(ctx)
  for (let day = 0; day < gainDaysMax + 10; day++) {
    world.nowMs += dayMs
    await gain.noteReport({ runs: [run(day)], proxies: 0 })
  }
  const many = Array.from({ length: usersPerDayMax + 5 }, (_, at) =>
    run(1_000 + at, { user: `u${at}` }),
  )
  await gain.noteReport({ runs: many, proxies: 0 })
  gain.stop()
  const files = () => readdirSync(join(directory, 'gain')).sort()
  assert.equal([files().length, (await read()).days.length], [gainDaysMax + 1, gainDaysMax])
  assert.equal(await total('bob'), { stayedJobs: gainDaysMax })
  assert.equal([await gain.erase('bob'), await gain.erase('bob')], [true, false])
  assert.equal(
    files().filter((name) => /bob/.test(readFileSync(join(directory, 'gain', name), 'utf8'))),
    [],
  )
  const again = recordGain(ctx, world, home, directory)
  assert.equal(await again.total(), { stayedJobs: gainDaysMax + many.length })
  writeFileSync(join(directory, 'gain', files().at(-2)!), '{')
  assert.equal(await again.total(), { stayedJobs: gainDaysMax + many.length - 1 })
  assert.equal([again.warnings.length, files().at(-2)!.endsWith('.damaged')], [1, true])
})

t('the text never rounds a part to nothing, or shows an estimate without its range', () => {
  const total = { ...noGain, leftJobs: 2, returnedJobs: 1, stayedJobs: 997, sentCoreSeconds: 9 }
  assert.equal(
    gainLines({ total, user: 'ada' }).map(
      ({ label, value, detail }) => `${label} ${value}, ${detail}`,
    ),
    [
      'Sent 3 jobs, 9 core-seconds',
      'Left <1%, 2 jobs',
      'Stayed >99%, 997 jobs',
      'Returned <1%, 1 job',
      'Discarded 0.0 core-hours, 0% of the time sent',
      'Wait saved unknown, no job has an estimate',
    ],
  )
  const saved = { savedSeconds: 5_400, savedSecondsLow: -90, savedSecondsHigh: 72_000 }
  assert.equal(savedWait({ ...total, ...saved, estimatedJobs: 1 }), {
    value: 'about 1.5 hours',
    detail: 'between -1m30s and 20 hours; unknown for 1 job',
  })
})
