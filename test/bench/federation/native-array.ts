// Measures an array of tasks that do nothing, from gridnode's `sbatch` at a full Slurm home until the
// last result is in place. All of them run at the other site. The peer is the plain `sbatch` on as
// many free cores of the home.

import { openCampus } from '../../campus/campus.ts'
import { nativeUser } from '../../campus/native/native-site.ts'
import { fill } from '../../campus/placement/full-clusters.ts'
import { assert, eventually, type Context } from '../../harness.ts'
import { benchContext } from '../context.ts'
import { rateFigure, seconds, type Figure } from '../results.ts'

const tasks = Number(process.env['GRIDNODE_BENCH_TASKS'] ?? 1_000)
const hosts = (process.env['GRIDNODE_BENCH_HOSTS'] ?? 'embedded,sge').split(',') as Host[]
/** The plain scheduler's rate is steady, so a part of the array is enough. */
const plainTasks = Math.min(tasks, 100)

type Host = 'embedded' | 'sge'

export async function figures(_: Context, program: string): Promise<Figure[]> {
  const current = process.env['GRIDNODE_TEST_PROGRAM']
  process.env['GRIDNODE_TEST_PROGRAM'] = program
  const measured: Figure[] = []
  for (const host of hosts) {
    const ctx = benchContext()
    try {
      measured.push(await measure(ctx, host))
    } finally {
      await ctx.end()
    }
  }
  process.env['GRIDNODE_TEST_PROGRAM'] = current
  return measured
}

async function measure(ctx: Context, host: Host): Promise<Figure> {
  const campus = await openCampus(ctx, {
    inPlace: true,
    set: { 'log.level': '"info"', 'market.window': '"1s"' },
    sites: { slurm: { rhel8: false, slurm: { scheduling: 'default' } }, [host]: {} },
  })
  const ada = nativeUser(campus, 'slurm', 'slurm')
  const rate = async (name: string, count: number, run: typeof ada.run): Promise<number> => {
    await ada.enter(name)
    ada.write('job.sh', '#!/bin/sh\n#SBATCH -t 2 --mem 64M\necho $SLURM_ARRAY_TASK_ID\n')
    const duration = await seconds(async () => {
      const id = await run(`sbatch --parsable -a 1-${count} job.sh`)
      const isOver = async () => (await ada.plain(`sleep 1; squeue -h -j ${id} 2>&1 || :`)) === ''
      await eventually(isOver, { what: `job ${id} has left the queue`, timeoutSeconds: 3_600 })
    })
    assert.equal(await ada.plain('cat slurm-*.out | sort -u | wc -l'), String(count))
    return (60 * count) / duration
  }
  const peer = await rate('plain', plainTasks, ada.plain)
  await fill(campus.site('slurm'))
  const ours = await rate('grid', tasks, ada.run)
  const name = `${tasks} empty tasks from a full Slurm to ${host}`
  return rateFigure(name, 'sbatch on the idle home', 'tasks/min', [{ ours, peer }])
}
