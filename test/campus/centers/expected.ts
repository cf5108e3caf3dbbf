// Records the outcome of each ordinary job, and the faults that make some of them wrong. A test fails
// if an outcome changes, so a job cannot stop leaving unnoticed, and a fixed fault must be removed.

import { installedNames } from '../installed-schedulers.ts'
import { variants, type CentersPlan } from './centers.ts'
import type { JobName } from './jobs.ts'
import { ways, type Way } from './rounds.ts'

export const knownFaults: Readonly<Record<string, string>> = {}

/** A cell has an outcome, the name of a known fault, or a dash if the job cannot run at that home. */
const table = `
                 normal              unfiltered          exchanged           refusing
                 overflow  batch     overflow  batch     overflow  batch     overflow  batch
steps            elsewhere stayed    elsewhere elsewhere elsewhere elsewhere stayed    stayed
mpi              elsewhere stayed    elsewhere elsewhere elsewhere elsewhere stayed    stayed
mpi-default      elsewhere stayed    elsewhere elsewhere elsewhere elsewhere stayed    stayed
array-merge      elsewhere stayed    elsewhere elsewhere elsewhere elsewhere stayed    stayed
sweep-shell      elsewhere stayed    elsewhere elsewhere elsewhere elsewhere stayed    stayed
sweep-fopen      elsewhere stayed    elsewhere elsewhere elsewhere elsewhere stayed    stayed
sweep-python     split     stayed    split     split     split     split     stayed    stayed
unsorted-glob    split     stayed    split     split     split     split     stayed    stayed
last-summary     returned  stayed    returned  returned  returned  returned  stayed    stayed
work-list        returned  stayed    returned  returned  returned  returned  stayed    stayed
resubmit         stayed    stayed    stayed    stayed    stayed    stayed    stayed    stayed
driver           returned  stayed    returned  returned  returned  returned  stayed    stayed
failure          returned  stayed    returned  returned  returned  returned  stayed    stayed
script-directory elsewhere stayed    elsewhere elsewhere elsewhere elsewhere stayed    stayed
conda            elsewhere stayed    elsewhere elsewhere elsewhere elsewhere stayed    stayed
own-lammps       elsewhere stayed    elsewhere elsewhere elsewhere elsewhere stayed    stayed
own-r            elsewhere stayed    elsewhere elsewhere elsewhere elsewhere stayed    stayed
gromacs          elsewhere stayed    elsewhere elsewhere elsewhere elsewhere stayed    stayed
gromacs-restart  elsewhere stayed    elsewhere elsewhere elsewhere elsewhere stayed    stayed
lammps           elsewhere stayed    elsewhere elsewhere elsewhere elsewhere stayed    stayed
lammps-restart   elsewhere stayed    elsewhere elsewhere elsewhere elsewhere stayed    stayed
espresso         elsewhere stayed    elsewhere elsewhere elsewhere elsewhere stayed    stayed
blast            elsewhere stayed    elsewhere elsewhere elsewhere elsewhere stayed    stayed
bwa-samtools     elsewhere stayed    elsewhere elsewhere elsewhere elsewhere stayed    stayed
r                elsewhere stayed    elsewhere elsewhere elsewhere elsewhere stayed    stayed
default-module   elsewhere stayed    elsewhere elsewhere elsewhere elsewhere stayed    stayed
collection       elsewhere stayed    elsewhere elsewhere elsewhere elsewhere stayed    stayed
preloaded        elsewhere stayed    elsewhere elsewhere elsewhere elsewhere stayed    stayed
login-shell      elsewhere stayed    elsewhere elsewhere elsewhere elsewhere stayed    stayed
conda-site       elsewhere stayed    elsewhere elsewhere elsewhere elsewhere stayed    stayed
conda-user       elsewhere stayed    elsewhere elsewhere elsewhere elsewhere stayed    stayed
licensed         stayed    stayed    stayed    stayed    stayed    stayed    stayed    stayed
licensed-needed  stayed    stayed    stayed    stayed    stayed    stayed    stayed    stayed
node-scratch     elsewhere stayed    elsewhere elsewhere -         -         stayed    stayed
bc               elsewhere stayed    elsewhere elsewhere -         -         stayed    stayed
system-library   elsewhere stayed    elsewhere elsewhere -         -         stayed    stayed
locale           elsewhere stayed    elsewhere elsewhere elsewhere elsewhere stayed    stayed
time-zone        elsewhere stayed    elsewhere elsewhere elsewhere elsewhere stayed    stayed
`

/** North runs another scheduler. With `?`, any outcome but `wrong` passes. */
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
  const rows = (northScheduler ? installedTable : table).split('\n')
  const cells = rows.find((line) => line.startsWith(`${name} `))?.split(/ +/)
  const column = northScheduler
    ? installedNames.indexOf(northScheduler) * (1 + ways.length) +
      (variant === 'exchanged' ? 1 + ways.indexOf(way) : 0)
    : variants.indexOf(variant) * ways.length + ways.indexOf(way)
  return cells?.[1 + column]
}
