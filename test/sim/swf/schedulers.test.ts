// Tests the three scheduling methods on a few jobs: one queue, by example and against a reference
// that checks every second; isolated sites; and a federation of production daemons.

import { assert, suite } from '../../harness.ts'
import { seededRandom } from '../random.ts'
import { virtualTime } from '../virtual-time.ts'
import { runQueue, type Ran } from './central.ts'
import { easyScheduler } from './easy-scheduler.ts'
import { runScenes } from './market-table.ts'
import { waitsPlot } from './plot.ts'
import { runMarket } from './quick.ts'
import { replayAll } from './replay.ts'
import {
  boundedSlowdown,
  busyCoreMs,
  figuresOf,
  quantile,
  spanMsOf,
  waitSeconds,
} from './results.ts'
import { runSweep, type Sweep } from './sweep.ts'
import type { TraceJob, Workload } from './workload.ts'

const t = suite('scheduling methods for workload replay')

/** The submission time, cores, run time and requested time. Times are in seconds. */
type Row = readonly [submit: number, cores: number, run: number, walltime: number]

function job([submit, cores, run, walltimeSeconds]: Row, site = 0): TraceJob {
  const [submitMs, runMs] = [Math.round(submit * 1_000), Math.round(run * 1_000)]
  return { site, submitMs, cores, runMs, walltimeSeconds }
}

function starts(ran: readonly Ran[], jobs: readonly TraceJob[]): (number | undefined)[] {
  return jobs
    .map((one) => ran.find(({ job: other }) => other === one))
    .map((one) => one && one.startMs / 1_000)
}

t('first come first served: a later job is backfilled only if it delays no earlier job', () => {
  const jobs = [
    [0, 3, 100, 100],
    [1, 4, 10, 10],
    [2, 1, 98, 98],
    [3, 1, 99, 99],
    [4, 1, 5, 5],
  ].map((row) => job(row as unknown as Row))
  assert.equal(starts(runQueue(4, jobs), jobs), [0, 100, 2, 110, 110])
  // The job ended before its requested time, so the pending job starts then.
  const early = [job([0, 4, 10, 100]), job([1, 4, 1, 1])]
  assert.equal(starts(runQueue(4, early), early), [0, 10])
})

t(
  'the reference queue loses no job, overcommits no core, and matches the simulated scheduler',
  () => {
    for (let seed = 0; seed < 40; seed++) {
      const random = seededRandom(seed, 'queue')
      const jobs = Array.from({ length: 30 }, () => {
        // Millisecond resolution makes simultaneous events rare.
        const [submit, run] = [random.int(200_000) / 1_000, random.int(40_000) / 1_000]
        const walltime = Math.ceil(run) + random.between(1, 30)
        return job([submit, random.between(1, 8), run, walltime])
      }).sort((a, b) => a.submitMs - b.submitMs)
      const ran = runQueue(8, jobs)
      assert.equal(ran.length, jobs.length)
      for (const { startMs } of ran) {
        const used = ran
          .filter((one) => one.startMs <= startMs && startMs < one.endMs)
          .reduce((sum, { job: { cores } }) => sum + cores, 0)
        assert.ok(used <= 8, `seed ${seed}: ${used} cores in use`)
      }
      assert.equal(bySiteScheduler(8, jobs), starts(ran, jobs), `seed ${seed}`)
    }
  },
)

function bySiteScheduler(cores: number, jobs: readonly TraceJob[]): (number | undefined)[] {
  const time = virtualTime(0)
  const started = new Map<string, number>()
  const scheduler = easyScheduler({
    time,
    size: { cores, memoryMib: cores, walltimeSecondsMax: 1_000 },
    runMs: ({ tag }) => jobs[Number(tag)]!.runMs,
    started: ({ tag }, nowMs) => void started.set(tag, nowMs / 1_000),
    ended: () => undefined,
  })
  for (const [at, one] of jobs.entries()) {
    time.after(one.submitMs, () =>
      scheduler.submit({
        tag: String(at) as Parameters<typeof scheduler.cancel>[0],
        tasks: [0],
        cores: one.cores,
        memoryMib: one.cores,
        walltimeSeconds: one.walltimeSeconds,
        guest: false,
      }),
    )
  }
  time.runUntil(1_000_000)
  assert.ok(scheduler.idle())
  return jobs.map((_, at) => started.get(String(at)))
}

t('waits, bounded slowdowns, utilization and makespan match their standard definitions', () => {
  const ran = [
    { job: job([0, 2, 100, 100]), startMs: 0, endMs: 100_000 },
    { job: job([10, 1, 1, 100]), startMs: 100_000, endMs: 101_000 },
  ]
  assert.equal(ran.map(waitSeconds), [0, 90])
  assert.equal(ran.map(boundedSlowdown), [1, 9.1])
  const busy = { processors: 2, busyCoreMs: busyCoreMs(ran), spanMs: spanMsOf(ran) }
  const { slowdownMean, utilisation, makespanSeconds } = figuresOf(ran, busy)
  assert.equal([slowdownMean, makespanSeconds, utilisation], [5.05, 101, 201 / 202])
  assert.equal(
    [0.5, 0.95, 1].map((part) => quantile([3, 1, 2], part)),
    [2, 3, 3],
  )
})

t(
  'an idle site takes jobs from an overloaded one, with waits near those of a central scheduler',
  () => {
    const workloads: Workload[] = [
      {
        name: 'crowded',
        processors: 4,
        fromSeconds: 0,
        jobs: Array.from({ length: 6 }, (_, at) => job([at, 4, 600, 900])),
      },
      { name: 'idle', processors: 8, fromSeconds: 0, jobs: [job([0, 1, 60, 60], 1)] },
    ]
    const { isolated, federation, central } = replayAll(workloads, {
      seed: 1,
      queueAheadPermille: 8_000,
    })
    assert.equal(
      [isolated, federation.ran, central].map(({ length }) => length),
      [7, 7, 7],
    )
    assert.ok(federation.ran.every(({ job: { cores }, at }) => cores <= workloads[at!]!.processors))
    const meanWait = (ran: readonly Ran[]): number =>
      ran.reduce((sum, one) => sum + waitSeconds(one), 0) / ran.length
    assert.ok(meanWait(federation.ran) < meanWait(isolated) / 2)
    // Allows a few seconds for each auction and for staging, and for one job that must wait for
    // another.
    assert.ok(
      meanWait(federation.ran) < meanWait(central) + 120,
      `${meanWait(federation.ran)} s, the omniscient ${meanWait(central)} s`,
    )
    // The market rules alone place the jobs at the same sites.
    const quick = runMarket(workloads, { queueAheadPermille: 8_000 })
    const sites = (ran: readonly Ran[]): string[] =>
      ran.map(({ job: { site, submitMs }, at }) => `${site}/${submitMs} at ${at}`).sort()
    assert.equal(sites(quick), sites(federation.ran))
    assert.ok(Math.abs(meanWait(quick) - meanWait(federation.ran)) < 120)
    const [crowded, idle] = federation.credits
    assert.ok(crowded!.spent > 0)
    assert.equal([crowded!.spent, idle!.spent], [idle!.earned, 0])
    assert.ok(federation.traffic.every(({ messages, bytes }) => messages > 0 && bytes > 0))
  },
)

/** Each site has its own peak hour, in which it needs the other sites. */
const busyInTurns = [0, 1, 2].map((site): Workload => ({
  name: `site ${site}`,
  processors: 4,
  fromSeconds: 0,
  jobs: Array.from({ length: 9 }, (_, at) => job([site * 7_200 + 10 * at, 4, 600, 900], site)),
}))

t('sites with different pricing strategies all buy and sell, and credits are conserved', () => {
  const {
    federation: { ran, credits },
  } = replayAll(busyInTurns, {
    seed: 1,
    queueAheadPermille: 8_000,
    strategies: ['load', 'night', 'program'],
  })
  assert.equal(ran.length, 27)
  assert.ok(
    credits.every(({ earned, spent }) => earned > 0 && spent > 0),
    JSON.stringify(credits),
  )
  const left = credits.reduce((sum, { earned, spent }) => sum + earned - spent, 0)
  assert.ok(Math.abs(left) < 1e-6, `${left} credits come from nowhere`)
})

t(
  'in the market-only model, each pricing strategy conserves credits and meets all deadlines',
  () => {
    for (const { name, jobs, ran, earned, spent } of runScenes(busyInTurns, 8_000)) {
      const sum = (amounts: readonly bigint[]): bigint =>
        amounts.reduce((all, one) => all + one, 0n)
      assert.equal([name, ran.length, sum(earned) - sum(spent)], [name, jobs, 0n])
      assert.ok(
        earned.every((amount) => amount > 0n),
        `${name}: ${earned.join()}`,
      )
      for (const {
        job: { deadlineMs = Infinity },
        endMs,
      } of ran)
        assert.ok(endMs <= deadlineMs)
    }
  },
)

t('a task that fills an idle core delays a local job until the task ends or is preempted', () => {
  // The sweep takes the core that the first job leaves idle.
  const jobs = [job([0, 1, 1_000, 1_000]), job([1_000, 2, 1_000, 1_000])]
  const run = (kind: Sweep['kind']) => {
    const sweep = { kind, taskMs: 3_000_000, windowMs: 2_000_000, queueAheadPermille: 1_000 }
    const { ran, shares, preemptions } = runSweep(
      [{ name: 'a', processors: 2, fromSeconds: 0, jobs }],
      sweep,
    )
    const coreSeconds = [shares.useful, shares.lost].map((share) => Math.round(share * 4_000))
    return [waitSeconds(ran[1]!), ...coreSeconds, preemptions]
  }
  assert.equal(run('none'), [0, 0, 0, 0])
  assert.equal(run('ordinary'), [2_000, 2_000, 0, 0])
  assert.equal(run('interruptible'), [120, 0, 1_120, 1])
  assert.equal(run('checkpoints'), [120, 1_000, 120, 1])
})

t('the plot has one panel per site and one curve per scheduling method', () => {
  const curves = ['a', 'b', 'c'].map((label) => ({ label, waitSeconds: [0, 5, 4_000] }))
  const svg = waitsPlot('R&D', [
    { title: 'one <site>', curves },
    { title: 'all', curves },
  ])
  assert.match(svg, /^<svg .*<\/svg>\n$/s)
  assert.match(svg, /R&amp;D.*one &lt;site&gt;.*1 h/s)
  assert.equal([...svg.matchAll(/<g transform/g)].length, 2)
  assert.equal([...svg.matchAll(/stroke-width="1.6"/g)].length, 6)
})

t('the SVG plot of 20,000 jobs is smaller than 20,000 characters', () => {
  const waitSeconds = Array.from({ length: 20_000 }, (_, at) => at)
  const svg = waitsPlot('many', [{ title: 'all', curves: [{ label: 'a', waitSeconds }] }])
  assert.ok(svg.length < 20_000, `${svg.length} characters`)
})
