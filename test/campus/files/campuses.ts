// The campuses that the tests of job files share. Jobs run in a copy at all of their sites.

import { sharedCampus } from '../shared.ts'

const nodes = [
  { name: 'n1', cpus: 4, gpus: 1 },
  { name: 'n2', cpus: 4 },
]

/** For the group `job-files`. */
export const filesCampus = sharedCampus({
  // The default depends on the disk.
  set: { 'staging.share_max': '"4GiB"' },
  sites: {
    sge: { set: { 'data.no_export': '["/proj/patients"]' } },
    slurm: { slurm: { nodes } },
    embedded: {},
  },
})

/** For `storage/`, whose files run last in their group. Slurm returns at most 55 MiB of a task. */
export const storageCampus = sharedCampus({
  sites: {
    slurm: { set: { 'staging.spool_max': '"110MiB"' }, modules: 'none' },
    sge: { accounts: 'root', modules: 'none' },
    embedded: { modules: 'none' },
  },
})
