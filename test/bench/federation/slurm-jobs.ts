// Measures separate one-line jobs on one Slurm cluster with default scheduling, from the first
// `sbatch` until `squeue` is empty: the commands of `gridnode compat` against Slurm's own.
//
//   GRIDNODE_BENCH_JOBS=2000   the number of jobs

import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { parseTimes } from '../../../node/scheduler/processes/task-records.ts'
import { run } from '../../e2e/command.ts'
import { assert, type Context } from '../../harness.ts'
import { slurmBin, slurmMissing, startSlurmCluster } from '../../real/slurm-cluster.ts'
import { paired, seconds, timeFigure, type Figure } from '../results.ts'
import { command, cpuSeconds, openSites, timeoutMs } from './sites.ts'

const jobs = Number(process.env['GRIDNODE_BENCH_JOBS'] ?? 2_000)
const slots = 64

const script = `set -e
for job in $(seq ${jobs}); do
  sbatch --output=/dev/null --mem=16M --time=1 --wrap ": >$STAMPS/$job" >/dev/null
done
times
while queue=$(squeue --noheader); [ -n "$queue" ]; do sleep 1; done`

export async function figures(ctx: Context, program: string): Promise<Figure[]> {
  if (slurmMissing().length > 0) {
    console.log(`slurm-jobs: skipped, Slurm is not installed (${slurmMissing().join(', ')})`)
    return []
  }
  const nodes = [{ name: 'n1', cpus: slots }]
  const cluster = await startSlurmCluster(ctx.tmp(), { nodes, scheduling: 'default' })
  ctx.after(() => cluster.stop())
  const settings = [`scheduler.conf="${cluster.confPath}"`, `scheduler.bin="${slurmBin}"`]
  // The batch commands show a task its directory at the path of the submission.
  settings.push('scheduler.bubblewrap=true')
  const options = ['--scheduler', 'slurm', ...settings.flatMap((setting) => ['--set', setting])]
  const [site] = await openSites(ctx, program, [{ name: 'slurm.example', options }])
  const compat = join(ctx.tmp(), 'bin')
  await command(site!, ctx.tmp(), ['compat', compat])
  const submitMs: number[] = []
  const runWith = async (bin: string): Promise<number> => {
    const stamps = ctx.tmp()
    const env = {
      ...cluster.env,
      GRIDNODE_DIR: site!.directory,
      GRIDNODE_USER_KEY: join(site!.directory, '../key'),
      PATH: `${bin}:${process.env['PATH']}`,
      STAMPS: stamps,
    }
    return seconds(async () => {
      const { code, out, err } = await run('sh', ['-c', script], { env, cwd: ctx.tmp(), timeoutMs })
      assert.equal([code, readdirSync(stamps).length], [0, jobs], err)
      // The second line of `times` is for the shell's children.
      submitMs.push(parseTimes(out.split('\n')[1]!) / jobs)
    })
  }
  const before = cpuSeconds(site!)
  const pairs = await paired(
    1,
    () => runWith(compat),
    () => runWith(slurmBin),
  )
  const figure = timeFigure(`${jobs} separate jobs at one Slurm (goal: 1)`, 'sbatch', pairs)
  const cpuMs = ((cpuSeconds(site!) - before) * 1000) / jobs
  const [ours, peer] = submitMs.map((ms) => `${ms.toFixed(0)} ms of CPU per sbatch`)
  return [
    {
      ...figure,
      ours: `${figure.ours}, ${ours}, ${cpuMs.toFixed(1)} ms of daemon CPU each`,
      peer: `${figure.peer}, ${peer}`,
    },
  ]
}
