// Tests the conversion of the stored documents of jobs.

import { readFileSync } from 'node:fs'
import { jobDocuments } from '../../../node/migrations/job-documents.ts'
import { find } from '../../../node/store/stored-records.ts'
import { keyPairFromSeed, sha256 } from '../../../protocol/base/crypto.ts'
import type { Value } from '../../../protocol/base/encoding.ts'
import { seal } from '../../../protocol/base/envelope.ts'
import { readJob, userSignerName } from '../../../protocol/rules/jobs/job.ts'
import { assert, suite } from '../../harness.ts'
import { migrated } from './migrated.ts'

const t = suite('migration of job documents')
const note = readFileSync(new URL('../../fixtures/job-format-1.note', import.meta.url), 'utf8')
const document = JSON.parse(note.split('\n')[1]!) as Record<string, Value>

t('homes and hosts get the current document, and keep the signed note', async (ctx) => {
  const writes = ['jobNotes', 'hostJobs'].map((table) => ({
    table,
    key: 'a',
    value: { note, document },
  }))
  const store = await migrated(ctx, writes, [jobDocuments])
  const expected = { note, document: assert.accepted(readJob(note)).document }
  assert.equal(await find(store, 'jobNotes', 'a'), expected)
  assert.equal(await find(store, 'hostJobs', 'a'), expected)
})

t(
  '[INHERIT-7] a job that states no appends gets those of its script and its helpers',
  async (ctx) => {
    const environment = [{ name: 'GRIDNODE_REDIRECTIONS', value: '>> "helper.log"' }]
    const earlier = { ...document, environment }
    const signer = { name: userSignerName('ada'), key: keyPairFromSeed(sha256('ada')) }
    const value = { note: seal('job', earlier, signer).note, document: earlier }
    const store = await migrated(ctx, [{ table: 'jobNotes', key: 'a', value }], [jobDocuments])
    assert.equal((await find(store, 'jobNotes', 'a'))!.document.redirections, [
      { mode: 'append', pattern: "it's.csv" },
      { mode: 'append', pattern: 'helper.log' },
    ])
  },
)
