// Tests the conversion of the records of forwarded jobs.

import { forwardedJobs } from '../../../node/migrations/forwarded-jobs.ts'
import { find } from '../../../node/store/stored-records.ts'
import { archiveKey } from '../../../protocol/base/archive.ts'
import { assert, suite } from '../../harness.ts'
import { migrated } from './migrated.ts'

const t = suite('migration: forwarded jobs')

t(
  'a job of 0.5.0 becomes a native job that has left, and later ones keep their records',
  async (ctx) => {
    const proxy = { id: 7, partition: 'grid' }
    const first = { proxy: { ...proxy, defaulted: ['memory'], returnedBecause: 'why' } }
    const later = { proxy: { ...proxy, defaulted: [], hasHome: true }, native: { id: 7 } }
    const store = await migrated(
      ctx,
      [
        { table: 'ledgerHead', key: 'head', value: { site: 'a.example' } },
        { table: 'jobs', key: 'first', value: first },
        { table: 'archive', key: archiveKey('jobs', 'ended'), value: first },
        { table: 'archivedTables', key: 'jobs', value: { records: 1 } },
        { table: 'jobs', key: 'later', value: later },
        { table: 'jobs', key: 'plain', value: { name: 'plain' } },
      ],
      [forwardedJobs],
    )
    const job = (key: string): Promise<unknown> => find(store, 'jobs', key)
    for (const key of ['first', 'ended']) {
      assert.equal(await job(key), {
        proxy: { ...proxy, returnedBecause: 'why', hasHome: false },
        native: {
          id: 7,
          scheduler: 'slurm',
          site: 'a.example',
          here: [],
          ready: [],
          away: [[0, 0]],
          commands: [],
          lastCommand: 0,
          defaulted: ['memory'],
        },
      })
    }
    assert.equal(await job('later'), { ...later, proxy: { ...proxy, hasHome: true } })
    assert.equal(await job('plain'), { name: 'plain' })
  },
)
