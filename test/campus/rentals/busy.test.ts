// Rents machines at a Slurm and a Grid Engine site that are full of another user's running and
// pending jobs, and have reservations.

import { assert, eventually, suite } from '../../harness.ts'
import { openCampus } from '../campus.ts'

const t = suite('campus: rentals on busy clusters')
const hourMs = 3_600_000

t('[RENT-16] the first line of the table is a start that the schedulers grant', async (ctx) => {
  // A root daemon may create reservations.
  const campus = await openCampus(ctx, {
    sites: { slurm: { accounts: 'root' }, sge: { accounts: 'root' } },
    set: { 'rentals.cores': '8', 'market.window': '"20s"' },
  })
  const [slurm, sge] = [campus.site('slurm'), campus.site('sge')]
  await slurm.user('bob').run('sbatch -a 1-5 -N2 --exclusive -t 120 --wrap "sleep 7000"')
  await sge.user('bob').run('qsub -t 1-5 -pe smp 8 -l h_rt=4:00:00 -b y sleep 7000')
  const endSeconds = await eventually(
    async () =>
      Number(await slurm.user('bob').run('SLURM_TIME_FORMAT=%s squeue -h -t R -o %e')) || undefined,
  )
  await eventually(async () => (await sge.user('bob').run('qstat -s r')) !== '')
  const freeMs = Math.ceil((endSeconds + 1) / 60) * 60_000
  const after = (hours: number): string =>
    new Date(freeMs + hours * hourMs).toISOString().slice(0, 16)
  await slurm
    .user('root')
    .run(
      `TZ=UTC0 scontrol create reservation StartTime=${after(3)} Duration=120 Users=bob Nodes=ALL`,
    )
  await sge
    .user('root')
    .run(`TZ=UTC0 qrsub -a ${after(6).replaceAll(/\D/g, '')} -d 1:00:00 -pe smp 6`)

  /** Returns the hours from the end of the Slurm job to the start of the reservation. */
  const rent = async (options: string): Promise<number> => {
    const out = await slurm.user('ada').run(`gridnode rent --json --take 1 --budget 50 ${options}`)
    const { rental } = JSON.parse(out) as { rental: { startEpochMs: number } }
    return (rental.startEpochMs - 300_000 - freeMs) / hourMs
  }
  assert.equal(await rent('--sites slurm.example --cores 2'), 0)
  assert.equal(await rent('--at slurm.example=2 --at sge.example=2 --cores 3'), 7)
  assert.equal(await rent(`--sites sge.example --cores 2 --begin '${after(9)}-00:05'`), 9)
})
