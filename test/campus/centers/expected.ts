// Records the outcome of each ordinary job, and the faults that make some of them wrong. A test fails
// if an outcome changes, so a job cannot stop leaving unnoticed, and a fixed fault must be removed.

import { variants, type Variant } from './centers.ts'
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

export function expectedOf(variant: Variant, name: JobName, way: Way): string | undefined {
  const row = table.split('\n').find((line) => line.startsWith(`${name} `))
  return row?.split(/ +/)[1 + variants.indexOf(variant) * ways.length + ways.indexOf(way)]
}
