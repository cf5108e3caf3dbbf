// Records the outcome of each ordinary job, and the faults that make some of them wrong. A test fails
// if an outcome changes, so a job cannot stop leaving unnoticed, and a fixed fault must be removed.

import { variants, type Variant } from './centers.ts'
import type { JobName } from './jobs.ts'
import { ways, type Way } from './rounds.ts'

export const knownFaults: Readonly<Record<string, string>> = {
  append: "a compiled program's appended lines go to conflict copies",
  claims: 'each task sees only its own claim of an item in a shared work list',
  command: "the host's scontrol reports the path of the script's copy",
  hold: "the home's filter refuses the hold, so the job cannot leave, and no reason is shown",
  locale: "the host lacks the home's locale, and sorts differently",
  plugin: "srun uses the host's MpiDefault",
  prolog: "the job lacks the variables of the home's prolog",
  renviron: 'R runs without ~/.Renviron',
  restore: "the host lacks the user's module collection",
  return: "the home's filter refuses the changes that return a job and show the reason",
  silent: 'a job of the batch commands for which no site bids shows no reason',
  srun: "the host's srun gets the job ID of the home",
  submits: 'a program cannot submit jobs at the host, and its job does not return',
  system: "the host lacks a program or library of the home's system",
  version: "a module without a version is the host's default",
  zone: "the job has the host's time zone",
}

/** A cell has an outcome, the name of a known fault, or a dash if the job cannot run at that home. */
const table = `
                 normal              unfiltered          exchanged           refusing
                 overflow  batch     overflow  batch     overflow  batch     overflow  batch
steps            srun      hold      srun      elsewhere srun      elsewhere stayed    stayed
mpi              srun      hold      srun      elsewhere srun      elsewhere stayed    stayed
mpi-default      srun      hold      srun      plugin    srun      plugin    stayed    stayed
array-merge      elsewhere hold      elsewhere elsewhere elsewhere elsewhere stayed    stayed
sweep-shell      elsewhere hold      elsewhere elsewhere elsewhere elsewhere stayed    stayed
sweep-fopen      append    hold      append    append    append    append    stayed    stayed
work-list        claims    hold      claims    claims    claims    claims    stayed    stayed
resubmit         return    stayed    stayed    stayed    stayed    stayed    stayed    stayed
driver           submits   hold      submits   submits   submits   submits   stayed    stayed
failure          elsewhere hold      elsewhere elsewhere elsewhere elsewhere stayed    stayed
script-directory command   hold      command   command   command   command   stayed    stayed
conda            elsewhere hold      elsewhere elsewhere elsewhere elsewhere stayed    stayed
own-lammps       elsewhere hold      elsewhere elsewhere elsewhere elsewhere stayed    stayed
own-r            renviron  hold      renviron  renviron  renviron  renviron  stayed    stayed
gromacs          return    hold      stayed    silent    stayed    silent    stayed    stayed
lammps           return    hold      stayed    silent    -         -         stayed    stayed
espresso         return    hold      stayed    silent    -         -         stayed    stayed
blast            return    hold      stayed    silent    stayed    silent    stayed    stayed
bwa-samtools     return    hold      stayed    silent    -         -         stayed    stayed
r                return    hold      stayed    silent    -         -         stayed    stayed
default-module   version   hold      version   version   version   version   stayed    stayed
collection       restore   hold      restore   restore   restore   restore   stayed    stayed
node-scratch     prolog    hold      prolog    prolog    -         -         stayed    stayed
bc               system    hold      system    system    -         -         stayed    stayed
system-library   system    hold      system    system    -         -         stayed    stayed
locale           locale    hold      locale    locale    elsewhere elsewhere stayed    stayed
time-zone        zone      hold      zone      zone      zone      zone      stayed    stayed
`

export function expectedOf(variant: Variant, name: JobName, way: Way): string | undefined {
  const row = table.split('\n').find((line) => line.startsWith(`${name} `))
  return row?.split(/ +/)[1 + variants.indexOf(variant) * ways.length + ways.indexOf(way)]
}
