// Tests which documents of a job its home provides: only those that a ledger commits to.

import { Readable } from 'node:stream'
import { jobDocuments } from '../../../../node/views/jobs/job-documents.ts'
import { assert, suite } from '../../../harness.ts'
import { federation, pass, submitJob, view } from '../../../protocol/machine/pair.ts'
import { jobWith } from '../../../sim/actors/users.ts'

const t = suite('signed ledger evidence for a job')

t(
  'is available for a job that ran at another site, but not for one that ran at its home',
  async () => {
    for (const place of ['home', 'remote'] as const) {
      const [world, home] = federation(2)
      submitJob(world, home!, jobWith({ place }))
      pass(world, 5_000)
      const [id] = [...view(home!).entries('jobs')][0]!
      const found = await jobDocuments(home!.tables, { range: () => Readable.from([]) }, id)
      assert.ok(found.ok)
      const { lines, missing } = found.value
      assert.equal(lines.length > 0, place === 'remote')
      assert.match(
        missing.join(),
        place === 'home' ? /^job \w+ did not run at another site/ : /metering records/,
      )
    }
  },
)
