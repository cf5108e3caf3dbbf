// The forecast from exports of `sacct`, and its replay.

import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { assert, suite, type Context } from '../../../harness.ts'
import { seededRandom } from '../../random.ts'
import { mean } from '../../swf/results.ts'
import type { TraceJob } from '../../swf/workload.ts'
import { loadOf, waitMinutes, windows } from '../native-load.ts'
import { replayModel, type Replay } from '../native-replay.ts'
import { runForecast } from './command.ts'
import { replayInCycles } from './cycle-replay.ts'
import { header } from './sample-exports.ts'

const t = suite('forecast')

/** The times are hours since 2027-01-10. */
type Line = [eligible: number, start: number, end: number, cores: number]

function exportsIn(ctx: Context, files: Record<string, Line[]>): string {
  const directory = ctx.tmp()
  const time = (hour: number): string =>
    new Date(Date.UTC(2027, 0, 10) + hour * 3_600_000).toISOString().slice(0, 19)
  for (const [name, lines] of Object.entries(files)) {
    const rows = lines.map(([eligible, start, end, cores], id) =>
      [id, ...[eligible, start, end].map(time), cores, '12:00:00'].join('|'),
    )
    writeFileSync(join(directory, name), [header, ...rows].join('\n'))
  }
  return directory
}

/** At north, a job of the previous day blocks another for nine hours. */
const pair: Record<string, Line[]> = {
  'north.txt': [
    [-2, -2, 10, 8],
    [1, 10, 12, 4],
  ],
  'south.csv': [[0, 0, 0.5, 16]],
}
const files = Object.keys(pair)
const run = (directory: string, ...args: string[]): string =>
  runForecast(args, directory, () => undefined)

t('prints the report of each cluster, from files in the directory where npm was run', (ctx) => {
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    [join(import.meta.dirname, '../main.ts'), 'forecast', '--share', '100', ...files],
    { encoding: 'utf8', env: { ...process.env, INIT_CWD: exportsIn(ctx, pair) } },
  )
  assert.equal([status, stderr], [0, 'north.txt: 2 jobs\nsouth.csv: 1 job\n'])
  const [north = '', south = ''] = stdout.split(/^(?=south, )/m)
  assert.match(north, /^north, 2027-01-10 \(UTC\)\n\nSent +1 job, 8.0 core-hours$/m)
  assert.match(north, /^Wait saved +about 9.1 hours, between /m)
  assert.match(north, 'Replay of 1 job on 8 cores, without 1 job of other days')
  assert.match(
    north,
    'The mean wait is 9h in the export, 9h in the replay, and 0s with the federation.',
  )
  assert.match(north, 'The jobs that leave save 9.0 hours. The other jobs save 0.0 hours.')
  assert.match(south, /^Hosted +1 job, 8.0 core-hours$/m)
  assert.notMatch(stdout, 'Warning')
})

t('warns if the replay does not reproduce the waits', (ctx) => {
  const text = run(exportsIn(ctx, pair), '--cores', '12,16', ...files)
  assert.match(text, /9h in the export, 0s in the replay.*\n.*\n {2}Warning: .*\n.*lower --cores/)
})

t('names the cause of wrong arguments', (ctx) => {
  const directory = exportsIn(ctx, { ...pair, later: [[48, 48, 49, 1]], none: [] })
  for (const [args, cause] of [
    [['north.txt'], /at least two files\nusage/],
    [['north.txt', 'absent'], /^absent: cannot read it: ENOENT/],
    [['north.txt', 'none'], /^none: it has no job that ran/],
    [['north.txt', 'later'], /north covers 2027-01-10 to 2027-01-10, and later covers 2027-01-12/],
    [['--share', '0.1', ...files], /--share: expected a percentage/],
    [['--cores', '8', ...files], /--cores: expected 2 numbers/],
    [['--cores', '4,16', ...files], /4 cores cannot run the jobs of north, which used up to 8/],
    [['--dates', 'us', ...files], /--dates: expected day-first or month-first/],
    [['--size', '1', ...files], /Unknown option '--size'/],
  ] as const) {
    assert.throws(() => run(directory, ...args), cause)
  }
})

t('the replay starts every job within the cores of its site, also beyond the tested ones', () => {
  const random = seededRandom(1, 'cycles')
  const workloads = [600, 16].map((processors, site) => ({
    processors,
    jobs: Array.from({ length: 1_500 }, (_, at): TraceJob => {
      const [cores, runMs] = [at < 600 ? 1 : random.pick([1, 4, 16]), random.between(1, 200_000)]
      return { site, submitMs: at < 600 ? 0 : at * 1_000, cores, runMs, walltimeSeconds: 600 }
    }),
  }))
  const jobs = workloads.flatMap((one) => one.jobs)
  const gridJobs = new Set(jobs.filter(() => random.bernoulli(300)))
  const runs = [...replayInCycles({ workloads, gridJobs }).starts].map(([job, start]) => ({
    job,
    ...start,
  }))
  assert.equal(runs.length, jobs.length)
  assert.equal(runs.filter(({ startMs, at }) => startMs === 0 && at === 0).length, 600)
  for (const { job, startMs, at } of runs) {
    assert.ok(startMs >= job.submitMs && (at === job.site || gridJobs.has(job)))
    const beside = runs.filter(
      (one) => one.at === at && one.startMs <= startMs && one.endMs! > startMs,
    )
    assert.ok(beside.reduce((sum, one) => sum + one.job.cores, 0) <= workloads[at]!.processors)
  }
})

t('on real traces, the replay in cycles gives the waits of the ideal model', () => {
  const load = loadOf(windows.peak, 'last', { seed: 1, size: 5, cpuSecondsMax: Infinity })
  const jobs = load.workloads.flatMap((one) => one.jobs)
  const exact = replayModel({ ...load, untilMs: 2 * load.untilMs }, 'everywhere')
  const wait = (replay: Replay): number => mean(jobs.map((job) => waitMinutes(replay, job)))
  const ratio = wait(replayInCycles(load)) / wait(exact)
  assert.ok(ratio > 0.85 && ratio < 1.15, `${ratio}`)
})
