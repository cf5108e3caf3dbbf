// The campuses of the groups campus-jobs, campus-services and campus-accounting.

import { sharedFixture } from '../harness.ts'
import { installSolver } from './job-scripts/trials.ts'
import { sharedCampus } from './shared.ts'

/** One site of each kind, for what a job finds at its host. */
export const jobsCampus = sharedCampus({
  sites: {
    slurm: {
      slurm: {
        nodes: [
          { name: 'n1', cpus: 4, gpus: 2, gpuModel: 'a100', features: 'ib,SVE2' },
          { name: 'n2', cpus: 4, gpus: 1, gpuModel: 'v100', features: 'ib,SVE2' },
        ],
      },
      prepare: installSolver,
    },
    sge: {
      gridEngine: { complexes: ['gpu gpu INT <= YES YES 0 0'], complexValues: 'gpu=4' },
      set: { 'scheduler.capacity_interval': '"10s"' },
    },
    embedded: { rhel8: true },
  },
})

/** A home and a Slurm host, with a fixed price, a limit for guests, and rentals. */
export const servicesCampus = sharedCampus({
  sites: {
    slurm: {
      slurm: { nodes: [{ name: 'n1', cpus: 8, gpus: 2 }] },
      set: {
        'tariff.task': '"2 cr"',
        'tariff.core_hour': '"0 cr"',
        'tariff.load_factor_max': '1',
        // The daemon is not a Slurm operator, so rentals need a queue.
        'price.rent.job_type': '"rentals"',
        'price.rent.queue': '"main"',
      },
    },
    embedded: {},
  },
  set: { 'guests.cores': '4', 'rentals.cores': '4', 'rentals.lead_time_min': '"1s"' },
})

const withDatabase = sharedCampus({
  sites: {
    embedded: {},
    slurm: {
      slurm: {
        nodes: [
          { name: 'n1', cpus: 4 },
          { name: 'n2', cpus: 8 },
        ],
        accounting: true,
        // With the default plugin and no weights, guest jobs would not yield to local ones.
        configuration: ['AccountingStorageEnforce=limits', 'PriorityType=priority/basic'],
      },
      // With a work life, the job of an array's first task would also run its tail.
      set: { 'scheduler.poll_interval': '"5s"', 'scheduler.job_worklife': '"0s"' },
    },
    sge: {},
  },
  set: { 'tariff.task': '"1 cr"', 'tariff.core_hour': '"0 cr"', 'tariff.load_factor_max': '1' },
})

/** One site of each kind. Slurm has a database, and enforces the limits in it. */
export const accountingCampus = sharedFixture(async () => {
  const campus = await withDatabase()
  await campus.site('slurm').user('root').run(`sacctmgr -i add account grid &&
    sacctmgr -i add user $(ls /scratch | paste -sd,) account=grid`)
  return campus
})
