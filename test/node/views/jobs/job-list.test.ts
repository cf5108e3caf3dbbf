// Tests which jobs the daemon lists when they are filtered by name, owner and site.

import { batchText } from '../../../../node/views/jobs/batch-view.ts'
import { jobsPage, jobValues } from '../../../../node/views/jobs/console-views.ts'
import type { JobFilter } from '../../../../node/views/jobs/job-filter.ts'
import { listJobs, matchingJobs, type JobsQuery } from '../../../../node/views/jobs/job-list.ts'
import type { BatchRow } from '../../../../protocol/api/batch.ts'
import { archiveKey } from '../../../../protocol/base/archive.ts'
import type { JobId } from '../../../../protocol/base/ids.ts'
import { matchesSitePattern } from '../../../../protocol/base/name-pattern.ts'
import { indexScopes, positionOf } from '../../../../protocol/machine/model/archive-records.ts'
import type { Job } from '../../../../protocol/machine/model/home-records.ts'
import { assert, suite } from '../../../harness.ts'
import { federation, submitJob, view, type Site } from '../../../protocol/machine/pair.ts'
import { jobWith } from '../../../sim/actors/users.ts'

const t = suite('job list')

/** Creates a site with one submitted job and 1,500 newer ones. */
function crowded(): Site {
  const [world, home] = federation(1)
  submitJob(world, home!, jobWith({ name: 'align-1', queue: 'main' }))
  const [[, first] = []] = [...view(home!).entries('jobs')] as [string, Job][]
  const notes = home!.tables.get('jobNotes')!
  const note = notes.get(first!.id)
  for (let at = 0; at < 1_500; at++) {
    const id = at.toString(16).padStart(12, '0') as string as JobId
    const name = at % 100 === 0 ? 'align-2' : 'other'
    home!.tables.get('jobs')!.set(id, {
      ...first!,
      id,
      name,
      submittedEpochMs: first!.submittedEpochMs + 1 + at,
    })
    notes.set(id, note)
  }
  return home!
}

t(
  'the listing for batch commands returns all jobs in parts, without blocking other requests',
  async () => {
    const { tables, self } = crowded()
    const asked = { jobs: undefined, state: 'open', user: undefined } as const
    const parts: Uint8Array[] = []
    let turns = 0
    for await (const part of batchText(
      { tables, self },
      { ...asked, limit: 10_000 },
      'unrestricted',
    )) {
      parts.push(part)
      if (part.length > 2) setImmediate(() => turns++)
    }
    const rows = JSON.parse(Buffer.concat(parts).toString()) as BatchRow[]
    assert.equal([rows.length, rows[0]?.name, rows.at(-1)?.name], [1_501, 'other', 'align-1'])
    assert.equal([parts.filter(({ length }) => length > 2).length, turns], [8, 7])
    const noJobs = { ...asked, limit: 9, user: 'nobody' }
    for await (const none of batchText({ tables, self }, noJobs, 'unrestricted')) {
      assert.equal(JSON.parse(String(none)), [])
    }
  },
)

t('all matching jobs are found, however many newer jobs exist', async () => {
  const home = crowded()
  const names = async (query: Partial<JobsQuery> & { skip?: number }) =>
    (await listJobs(home.tables, { state: 'open', limit: 1_000, ...query })).map(({ name }) => name)
  assert.equal(await names({ name: 'align-1' }), ['align-1'])
  assert.equal((await names({ like: 'al*-?' })).length, 16)
  assert.equal(await names({ like: 'al*-?', skip: 14 }), ['align-2', 'align-1'])
  assert.equal([(await names({})).length, (await names({ skip: 1_000 })).length], [1_000, 501])
  assert.equal(await names({ site: 'nowhere.example' }), [])
  assert.equal([await names({ is: 'done' }), await names({ state: 'ended' })], [[], []])
  assert.equal([await names({ owner: '00'.repeat(32) }), await names({ queue: '' })], [[], []])
  assert.equal((await names({ queue: 'main', skip: 1_000 })).length, 501)
})

t('resident and archived jobs are merged in order, wherever a page ends', async () => {
  const { tables } = crowded()
  const jobs = tables.get('jobs') as Map<string, Job>
  // Four jobs share each time, and runs of resident and archived jobs alternate.
  const all = [...jobs.values()]
    .slice(1, 61)
    .map((job, at) => ({ ...job, submittedEpochMs: 1_000 - Math.floor(at / 4) }))
  const archive = new Map<string, unknown>()
  jobs.clear()
  for (const [at, job] of all.entries()) {
    const { id, name, user, submittedEpochMs } = job
    const row = { id, name, user, submittedEpochMs, key: '', kind: 'done', endedEpochMs: 2_000 }
    if (at % 7 < 3) jobs.set(id, job)
    else archive.set(archiveKey('jobIndex', `${indexScopes.all}/${positionOf(job)}`), row)
  }
  tables.set('archive', archive).set('archivedTables', new Map([['jobIndex', true]]))
  for (let size = 1; size <= 30; size++) {
    const found: string[] = []
    for await (const id of matchingJobs(tables, { state: 'all' }, size)) found.push(id)
    assert.equal(
      found,
      all.map(({ id }) => id),
    )
  }
})

t('a page of jobs is stable while 1,500 newer jobs arrive', () => {
  const { tables } = crowded()
  const jobs = [...tables.get('jobs')!.values()] as readonly Job[]
  const first = jobs.find(({ name }) => name === 'align-1')!
  const asked = { kind: undefined, like: undefined, key: undefined, skip: 0, limit: 50 }
  const page = jobsPage(tables, { ...asked, until: first.submittedEpochMs })
  const names = page.rows.map(({ name }) => name)
  assert.equal([names, page.newer, page.more], [['align-1'], 1_500, false])
  const later = jobsPage(tables, { ...asked, until: first.submittedEpochMs + 60, skip: 50 })
  assert.equal([later.rows.length, later.newer, later.counts.open], [11, 1_440, 1_501])
  assert.equal(jobsPage(tables, asked).newer, 0)
})

t(
  'a refresh keeps the displayed jobs and their order, and flags the page if a new query would differ',
  () => {
    const { tables } = crowded()
    const asked = { kind: undefined, key: undefined, like: 'align', skip: 0, limit: 3 }
    const rows = jobsPage(tables, asked).rows.map(({ job }) => job)
    const again = jobsPage(tables, { ...asked, shown: rows })
    assert.equal([again.rows.map(({ job }) => job), again.isOld], [rows, undefined])
    const turned = jobsPage(tables, { ...asked, shown: rows.toReversed() })
    assert.equal([turned.rows.map(({ job }) => job), turned.isOld], [rows.toReversed(), true])
    const gone = jobsPage(tables, { ...asked, kind: 'done', shown: rows })
    assert.equal([gone.rows.length, gone.counts.done, gone.isOld], [3, 0, true])
    const forgotten = jobsPage(tables, { ...asked, shown: ['f'.repeat(12), ...rows.slice(1)] })
    assert.equal([forgotten.rows.length, forgotten.isOld], [2, true])
  },
)

t('jobs can be included or excluded by site, queue, project and user', () => {
  const home = crowded()
  const { tables } = home
  const counts = (filter: JobFilter): number =>
    jobsPage(tables, { kind: undefined, key: undefined, skip: 0, limit: 1, filter }).counts.open
  assert.equal([counts({ queue: 'main' }), counts({ queue: 'm?', project: 'x' })], [1_501, 0])
  assert.equal([counts({ name: 'align-?' }), counts({ '-name': 'align-2,other' })], [16, 1])
  const { user } = jobsPage(tables, {
    kind: undefined,
    key: undefined,
    skip: 0,
    limit: 1,
  }).rows[0]!
  assert.equal([counts({ user }), counts({ '-user': user })], [1_501, 0])
  assert.equal([counts({ '-project': '?*' }), counts({ project: '?*' })], [1_501, 0])
  assert.equal(jobValues(tables, undefined).queue, [{ value: 'main', jobs: 1_501 }])
  assert.equal(
    [matchesSitePattern('birch', 'birch.example'), matchesSitePattern('bir', 'birch.example')],
    [true, false],
  )
})
