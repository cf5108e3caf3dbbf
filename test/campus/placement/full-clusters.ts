// Fills the clusters of the campus with native jobs, and lists the jobs of gridnode in them.

import { eventually } from '../../harness.ts'
import type { CampusSite } from '../campus.ts'
import { shellWait } from '../native/batches.ts'

const commands = {
  slurm: {
    // A script that is being launched can miss SIGTERM, and would keep its cores until KillWait.
    fill: `rm -f full; sbatch -N2 --exclusive -t 30 -o /dev/null --wrap ': >full; exec sleep 1700'
      ${shellWait('[ -e full ]')}`,
    running: 'squeue -h -u bob -t R',
    free: 'scancel -u bob',
    list: 'squeue -h -o "%i %j"',
  },
  sge: {
    fill: 'qsub -b y -pe smp 8 -l h_rt=1800 -j y -o /dev/null sleep 1700',
    running: 'qstat -u bob -s r',
    // A deleted job is listed as running for a moment.
    free: `qdel -u bob; ${shellWait('[ -z "$(qstat)" ]')}`,
    list: 'qstat -u "*"',
  },
}

function run(site: CampusSite, name: keyof typeof commands.slurm): Promise<string> {
  return site.user('bob').run(commands[site.scheduler === 'slurm' ? 'slurm' : 'sge'][name])
}

export async function fill(site: CampusSite): Promise<void> {
  if ((await run(site, 'running')) === '') await run(site, 'fill')
  await eventually(() => run(site, 'running'), { what: `${site.id} is full` })
}

export async function free(site: CampusSite): Promise<void> {
  await run(site, 'free')
}

/** Waits until the scheduler has this many jobs of gridnode, and returns their IDs. */
export function untilJobs(site: CampusSite, count: number): Promise<string[]> {
  return eventually(
    async () => {
      const ids = [...(await run(site, 'list')).matchAll(/^ *(\d+) .*gn-/gm)].map(([, id]) => id!)
      return ids.length === count ? ids : undefined
    },
    { what: `${site.id} has ${count} jobs of gridnode` },
  )
}
