// Gives every forwarded job the record of a native job. Version 0.5.0 submitted such a job only once
// its proxy had started, so its one task has left. `defaulted` moves to that record.

import type { Job } from '../../protocol/machine/model/home-records.ts'
import type { NativeJob, ProxyJob } from '../../protocol/machine/model/native-records.ts'
import { StoreError } from '../store/store-error.ts'
import { find } from '../store/stored-records.ts'
import type { DatabaseStep } from './step.ts'

type OldJob = Omit<Job, 'proxy'> & {
  readonly proxy?: Pick<ProxyJob, 'id' | 'partition'> & Pick<NativeJob, 'defaulted'>
}

export const forwardedJobs: DatabaseStep = {
  name: 'forwarded-jobs',
  layout: 6,
  async run(database) {
    const site = (await find(database, 'ledgerHead', 'head'))?.site
    await database.rewrite<OldJob>('jobs', (job) => {
      if (!job.proxy?.defaulted) return job
      const { defaulted, ...proxy } = job.proxy
      if (job.native) return { ...job, proxy }
      if (!site) throw new StoreError('CORRUPT', 'the database has jobs, but no ledger')
      const native: NativeJob = {
        id: proxy.id,
        scheduler: 'slurm',
        site,
        here: [],
        ready: [],
        away: [[0, 0]],
        commands: [],
        lastCommand: 0,
        defaulted,
      }
      // Its agent, and not the daemon, decided whether it returns after a failure.
      return { ...job, proxy: { ...proxy, hasHome: false }, native }
    })
  },
}
