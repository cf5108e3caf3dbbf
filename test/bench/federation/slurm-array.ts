// Measures an array of tasks that do nothing on one Slurm cluster, from `submit --wait` to its exit,
// against `sbatch --array` on the same cluster. It runs twice: with a Slurm that is tuned to start
// jobs without delay, which is the best case for sbatch, and with Slurm's default scheduling.

import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { eventually, type Context } from '../../harness.ts'
import { slurmBin, slurmMissing, startSlurmCluster } from '../../real/slurm-cluster.ts'
import { benchContext } from '../context.ts'
import { paired, rateFigure, seconds, type Figure } from '../results.ts'
import { command, openSites } from './sites.ts'

const tasks = Number(process.env['GRIDNODE_BENCH_TASKS'] ?? 1_000)
const rounds = Number(process.env['GRIDNODE_BENCH_ROUNDS'] ?? 2)
const slots = 64

export async function figures(_: Context, program: string): Promise<Figure[]> {
  if (slurmMissing().length > 0) {
    console.log(`slurm-array: skipped, Slurm is not installed (${slurmMissing().join(', ')})`)
    return []
  }
  const measured: Figure[] = []
  for (const scheduling of ['tuned', 'default'] as const) {
    // Each cluster stops before the next one starts.
    const ctx = benchContext()
    try {
      measured.push(await measure(ctx, program, scheduling))
    } finally {
      await ctx.end()
    }
  }
  return measured
}

async function measure(
  ctx: Context,
  program: string,
  scheduling: 'tuned' | 'default',
): Promise<Figure> {
  const nodes = [{ name: 'n1', cpus: slots }]
  const cluster = await startSlurmCluster(ctx.tmp(), { nodes, scheduling })
  ctx.after(() => cluster.stop())
  const { bin, calls } = countedCommands(ctx.tmp())
  const settings = [`scheduler.conf="${cluster.confPath}"`, `scheduler.bin="${bin}"`]
  const options = ['--scheduler', 'slurm', ...settings.flatMap((setting) => ['--set', setting])]
  const [site] = await openSites(ctx, program, [{ name: 'slurm.example', options }])
  let callsMax = 0
  const throughGridnode = async (): Promise<number> => {
    await cluster.clear()
    const array = ['--array', `1-${tasks}`, '--memory', '16MiB', '--walltime', '1m']
    const args = ['submit', '--wait', '--quiet', ...array, '--', 'true']
    const before = calls()
    const spent = await seconds(async () => {
      await command(site!, ctx.tmp(), args)
    })
    callsMax = Math.max(callsMax, calls() - before)
    return tasks / spent
  }
  const direct = async (): Promise<number> => {
    await cluster.clear()
    // Each task creates a file, because `sbatch --wait` polls only every few seconds.
    const stamps = ctx.tmp()
    const argv = ['sbatch', '--output=/dev/null', '--mem=16M', '--time=1', `--array=1-${tasks}`]
    const spent = await seconds(async () => {
      await cluster.command(argv, `#!/bin/sh\n: >${stamps}/$SLURM_ARRAY_TASK_ID\n`)
      await eventually(() => readdirSync(stamps).length === tasks, {
        timeoutSeconds: 3_600,
        what: 'all tasks of the array have run',
      })
    })
    return tasks / spent
  }
  const pairs = await paired(scheduling === 'tuned' ? rounds : 1, throughGridnode, direct)
  const goal = scheduling === 'tuned' ? 'at least 3.6' : 'goal: 4'
  const name = `array of ${tasks} to one Slurm, ${scheduling} scheduling (${goal})`
  const figure = rateFigure(name, 'sbatch --array', 'tasks/s', pairs)
  return { ...figure, ours: `${figure.ours}, ${callsMax} Slurm commands` }
}

/** Creates wrappers for Slurm's commands that count their calls. */
function countedCommands(directory: string): { bin: string; calls: () => number } {
  const [bin, log] = [join(directory, 'bin'), join(directory, 'calls')]
  mkdirSync(bin)
  for (const name of ['sbatch', 'squeue', 'scancel', 'sinfo', 'scontrol']) {
    const script = `#!/bin/sh\necho ${name} >>${log}\nexec ${slurmBin}/${name} "$@"\n`
    writeFileSync(join(bin, name), script, { mode: 0o755 })
  }
  const calls = (): number =>
    existsSync(log) ? readFileSync(log, 'utf8').split('\n').length - 1 : 0
  return { bin, calls }
}
