// Records the outcome of each ordinary job, and the faults that make some of them wrong. A test fails
// if an outcome changes, so a job cannot stop leaving unnoticed, and a fixed fault must be removed.

import { installedNames } from '../installed-schedulers.ts'
import type { CentersPlan } from './centers.ts'
import type { JobName } from './jobs.ts'
import { ways, type Way } from './rounds.ts'

export const knownFaults: Readonly<Record<string, string>> = {}

/** Between two Slurm centers: an outcome, or the name of a known fault. All other jobs run elsewhere. */
const exceptions: Readonly<Partial<Record<JobName, string>>> = {
  'sweep-python': 'split',
  'unsorted-glob': 'split',
  'last-summary': 'returned',
  'work-list': 'returned',
  driver: 'returned',
  failure: 'returned',
  resubmit: 'stayed',
  licensed: 'stayed',
  'licensed-needed': 'stayed',
}

/**
 * North runs another scheduler. With `?`, any outcome but `wrong` passes. With a dash, the job cannot
 * run at that home.
 */
const installedTable = `
                 openpbs                       volclava
                 normal    exchanged           normal    exchanged
                 batch     overflow  batch     batch     overflow  batch
steps            returned  elsewhere elsewhere elsewhere elsewhere elsewhere
mpi              elsewhere ?         stayed    elsewhere ?         stayed
mpi-default      elsewhere ?         returned  elsewhere ?         returned
array-merge      elsewhere ?         elsewhere elsewhere elsewhere elsewhere
sweep-shell      elsewhere elsewhere elsewhere elsewhere elsewhere elsewhere
sweep-fopen      elsewhere ?         elsewhere elsewhere ?         elsewhere
sweep-python     split     ?         split     split     ?         ?
unsorted-glob    stayed    ?         split     split     ?         ?
last-summary     returned  ?         returned  returned  ?         returned
work-list        returned  ?         returned  returned  ?         returned
resubmit         stayed    ?         stayed    stayed    ?         stayed
driver           returned  ?         returned  returned  ?         returned
failure          returned  ?         returned  returned  ?         returned
script-directory elsewhere ?         elsewhere elsewhere ?         elsewhere
umask            ?         ?         ?         ?         ?         ?
venv             ?         ?         ?         ?         ?         ?
conda            elsewhere ?         elsewhere elsewhere ?         elsewhere
own-lammps       elsewhere ?         elsewhere elsewhere ?         elsewhere
own-r            stayed    ?         elsewhere stayed    ?         elsewhere
gromacs          elsewhere ?         elsewhere elsewhere ?         elsewhere
gromacs-restart  elsewhere ?         elsewhere elsewhere ?         elsewhere
lammps           elsewhere ?         elsewhere elsewhere ?         elsewhere
lammps-restart   elsewhere ?         elsewhere elsewhere ?         elsewhere
espresso         elsewhere ?         elsewhere elsewhere ?         elsewhere
blast            stayed    ?         elsewhere stayed    ?         elsewhere
bwa-samtools     elsewhere ?         elsewhere elsewhere ?         elsewhere
r                stayed    ?         elsewhere stayed    ?         elsewhere
default-module   elsewhere ?         elsewhere elsewhere elsewhere elsewhere
collection       elsewhere ?         elsewhere elsewhere ?         elsewhere
preloaded        elsewhere ?         elsewhere elsewhere ?         elsewhere
login-shell      elsewhere ?         elsewhere elsewhere ?         elsewhere
conda-site       elsewhere ?         elsewhere elsewhere ?         elsewhere
conda-user       elsewhere ?         elsewhere elsewhere ?         elsewhere
licensed         stayed    ?         stayed    stayed    ?         stayed
licensed-needed  stayed    ?         stayed    stayed    ?         stayed
node-scratch     elsewhere -         -         elsewhere -         -
bc               elsewhere -         -         elsewhere -         -
system-library   elsewhere -         -         elsewhere -         -
locale           elsewhere ?         elsewhere elsewhere ?         elsewhere
time-zone        elsewhere ?         elsewhere elsewhere ?         elsewhere
`

export function expectedOf(
  { variant, northScheduler }: Pick<CentersPlan, 'variant' | 'northScheduler'>,
  name: JobName,
  way: Way,
): string | undefined {
  if (!northScheduler) {
    // North's submit filter does not let the batch commands hold a job.
    const mustStay = variant === 'refusing' || (variant === 'normal' && way === 'batch')
    return mustStay ? 'stayed' : (exceptions[name] ?? 'elsewhere')
  }
  const row = installedTable.split('\n').find((line) => line.startsWith(`${name} `))
  const column =
    installedNames.indexOf(northScheduler) * (1 + ways.length) +
    (variant === 'exchanged' ? 1 + ways.indexOf(way) : 0)
  return row?.split(/ +/)[1 + column]
}
