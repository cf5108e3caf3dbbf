// Tests the archive of finished jobs at a home, their retention, and each user's share of open jobs.

import { jobSummary } from '../../../node/views/jobs/job-view.ts'
import { openOverview } from '../../../node/views/jobs/overview.ts'
import type { JobId } from '../../../protocol/base/ids.ts'
import { taskKey, type Self } from '../../../protocol/machine/model/tables.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { sampleReport } from '../../fixtures/copy-back-report.ts'
import { assert, suite } from '../../harness.ts'
import { jobWith } from '../../sim/actors/users.ts'
import * as pair from './pair.ts'

const t = suite('job archive')

function scene(self: Partial<Self> = {}) {
  const [world, home, host] = pair.federation(2, [{ finishedJobsResident: 0, ...self }]) as [
    pair.World,
    pair.Site,
    pair.Site,
  ]
  let number = 0
  const nonce = (): string => (++number).toString(16).padStart(32, '0')
  const response = (testEvent: object) => {
    const effects = pair.dispatch(world, home, { request: 'r', ...testEvent } as never)
    pair.carry(world)
    return effects.find((effect) => effect.kind === 'answer')!.answer as {
      kind: string
      detail?: string
    }
  }
  const attempt = (change: Partial<JobDocument> = {}, event = {}) => {
    const job = jobWith({ sites: [host.name], nonce: nonce(), ...change })
    return { id: job.id, ...response({ kind: 'jobSubmitted', job, ...event }) }
  }
  const finish = (): void => {
    pair.runOpen(world, host)
    pair.takeAll(world, home)
  }
  return {
    world,
    home,
    attempt,
    finish,
    run(change: Partial<JobDocument> = {}): JobId {
      const { id } = attempt(change)
      finish()
      return id
    },
    ask: (job: JobId, verb: string, change?: object) =>
      response({ kind: 'verbRequested', job, asked: { verb, job, nonce: nonce(), change } }),
    report: (job: JobId, change: object) =>
      response({ kind: 'copyBackReported', job, report: { ...sampleReport, ...change } }),
    where: (id: JobId) =>
      home.tables.get('jobs')?.has(id)
        ? 'resident'
        : pair.view(home).get('jobs', id)
          ? 'archived'
          : 'purged',
  }
}

const after = (kind: string, job = ''): Partial<JobDocument> => ({
  after: [{ kind, job, delay_seconds: 0 }] as never,
})

t('[ARCHIVE-1] archiving preserves the job summary, and purging leaves no record', () => {
  const { world, home, run, where } = scene({ keepResultsSeconds: 60 })
  const id = run({ tasks: '1-3', array: 1 })
  const summary = () => (
    openOverview(home.tables, home.name),
    jobSummary(home.tables, pair.view(home).get('jobs', id)!)
  )
  const before = summary()
  pair.pass(world, 2_000)
  assert.equal([where(id), summary(), before.tasks.done], ['archived', before, 3])
  const finished = (): number[] =>
    Array.from(pair.view(home).entries('archivedHosts'), ([, host]) => host.finished)
  assert.equal(finished(), [3])
  pair.pass(world, 60_000)
  assert.equal([where(id), finished()], ['purged', [0]])
  const tables = [
    'jobs',
    'jobNotes',
    'homeTasks',
    'homeTranches',
    'auctions',
    'archivedOwners',
    'purgeHours',
  ]
  assert.equal(
    tables.filter((table) => home.tables.get(table)?.size),
    [],
  )
  assert.equal(
    [...home.tables.get('archive')!.keys()].filter((key) =>
      /^(job(?!Usage)|home|auction|purge|archived)/.test(key),
    ),
    [],
  )
  assert.ok(home.effects.some((effect) => effect.kind === 'releaseInputs' && effect.job === id))
})

t('[ARCHIVE-2] a finished job is not archived while another job depends on it', () => {
  const { world, home, run, attempt, finish, ask, where } = scene()
  const parent = run()
  pair.pass(world, 2_000)
  const child = attempt({ ...after('afterok', parent), hold: 1 }).id
  pair.pass(world, 120_000)
  assert.equal([where(parent), home.tables.get('archivedOwners')?.size], ['resident', 0])
  ask(child, 'cancel')

  const earlier = attempt({ name: 'chain' }).id
  const later = attempt({ name: 'chain', ...after('singleton'), hold: 1 }).id
  pair.pass(world, 10)
  finish()
  pair.pass(world, 120_000)
  assert.equal([parent, earlier].map(where), ['archived', 'resident'])
  ask(later, 'cancel')
  pair.pass(world, 120_000)
  assert.equal(where(earlier), 'archived')
})

t(
  '[ARCHIVE-2] a finished large array is archived even if the limit on jobs in memory is not reached',
  () => {
    const { world, attempt, ask, where } = scene({ finishedJobsResident: 2 })
    const { id } = attempt({ tasks: '1-100', array: 1, hold: 1 })
    ask(id, 'cancel')
    pair.pass(world, 200_000)
    assert.equal(where(id), 'resident')
    pair.pass(world, 200_000)
    assert.equal(where(id), 'archived')
  },
)

t('[ARCHIVE-3] a change of the retention period applies to existing jobs', () => {
  const { world, home, run, where } = scene({ finishedJobsResident: 1, keepResultsSeconds: 60 })
  const keep = (keepResultsSeconds: number): void => {
    Object.assign(home, { self: { ...home.self, keepResultsSeconds } })
    pair.dispatch(world, home, { kind: 'configured' })
  }
  const ids = [run()]
  pair.pass(world, 2_000)
  ids.push(run())
  keep(600)
  pair.pass(world, 120_000)
  assert.equal(ids.map(where), ['archived', 'resident'])
  keep(90)
  pair.pass(world, 1)
  assert.equal(ids.map(where), ['purged', 'purged'])
})

for (const finishedJobsResident of [0, 100]) {
  t(
    `[ARCHIVE-6] results are kept until delivery, with ${finishedJobsResident} resident jobs`,
    () => {
      const { world, home, attempt, finish, ask, report, where } = scene({
        finishedJobsResident,
        keepResultsSeconds: 3_600,
      })
      const [fetched, copied, partial, purged, cancelled] = [0, 1, 2, 3, 4].map(
        (at) =>
          attempt(at === 4 ? { sites: ['absent.example'] as never } : {}, { isAwaited: true }).id,
      ) as [JobId, JobId, JobId, JobId, JobId]
      ask(cancelled, 'cancel')
      finish()
      const pass = (minutes: number): void => {
        for (let passed = 0; passed < minutes; passed += 5) pair.pass(world, 300_000)
      }
      const kept = finishedJobsResident ? 'resident' : 'archived'
      const all = [fetched, copied, partial, purged]
      pass(270)
      assert.equal([...all, cancelled].map(where), [kept, kept, kept, kept, 'purged'])
      pair.dispatch(world, home, { kind: 'resultsFetched', job: fetched })
      report(copied, { complete: 1, unapplied: 0 })
      report(partial, { complete: 1, unapplied: 1 })
      ask(purged, 'purge')
      pass(30)
      assert.equal(all.map(where), [kept, kept, kept, kept])
      pass(120)
      assert.equal(all.map(where), ['purged', 'purged', kept, 'purged'])
    },
  )
}

t('[ARCHIVE-3] the jobs of a busy hour are purged in bursts, at most 15 minutes late', () => {
  const keepMs = 2 * 86_400_000
  const { world, attempt, ask, where } = scene({ keepResultsSeconds: keepMs / 1_000 })
  pair.pass(world, 3_600_000 - (world.nowMs % 3_600_000))
  const startMs = world.nowMs
  const ids: JobId[] = []
  for (let at = 0; at < 240; at++) {
    pair.pass(world, 5_000)
    ids.push(attempt({ sites: ['absent.example'] as never }).id)
    ask(ids.at(-1)!, 'cancel')
  }
  const purgedAfter = (minutes: number): number => {
    world.nowMs = startMs + keepMs + minutes * 60_000
    pair.pass(world, 2_000)
    return ids.filter((id) => where(id) === 'purged').length
  }
  assert.equal([14, 16, 29, 31].map(purgedAfter), [0, 180, 180, 240])
})

t("[ARCHIVE-4] the purge command deletes a finished job's results, but not its record", () => {
  const { world, home, attempt, finish, ask, where } = scene()
  const { id } = attempt()
  assert.match(ask(id, 'purge').detail!, 'is still active')
  finish()
  pair.pass(world, 2_000)
  const stored = (): number[] =>
    Array.from(pair.view(home).entries('archivedOwners'), ([, one]) => one.resultBytes)
  assert.equal(stored(), [1])
  assert.equal(ask(id, 'purge'), { kind: 'done', detail: 'results purged' })
  assert.ok(home.effects.some((effect) => effect.kind === 'releaseResults' && effect.job === id))
  pair.pass(world, 2_000)
  const task = pair.view(home).get('homeTasks', taskKey(id, 0))!
  assert.equal([where(id), stored(), task.state, task.report?.tree], ['archived', [0], 'done', ''])
  assert.match(attempt({ ...after('afterok', id), inherits: 1 }).detail!, 'were purged')
  const later = attempt({ hold: 1, inherits: 1 }).id
  assert.match(ask(later, 'alter', after('afterok', id)).detail!, 'were purged')
})

t("[SHARE-1] one user cannot fill a site's limit on open jobs", () => {
  const { attempt } = scene({ jobsOpenMax: 30 })
  const accepted = (user: string): [number, string] => {
    for (let count = 0; ; count++) {
      const { kind, detail = '' } = attempt({ user, hold: 1 })
      if (kind === 'refused') return [count, detail.split(';')[0]!]
    }
  }
  assert.equal(accepted('ada'), [
    27,
    "ada has 27 active jobs, which is one user's share of this site's limit of 30",
  ])
  assert.equal(accepted('bob'), [3, 'this site has reached its limit of 30 active jobs'])
})

t("[JOB-18] an archived job lists its last reruns, but no other user's job", () => {
  const { world, home, run, where } = scene()
  const id = run()
  pair.pass(world, 2_000)
  assert.equal(where(id), 'archived')
  const rerun = (digit: number) => ({ nonce: String(digit).repeat(32), rerun_of: id })
  const reruns = Array.from({ length: 9 }, (_, digit) => run(rerun(digit)))
  const signed = jobWith(rerun(9))
  const other = { ...signed, document: { ...signed.document, user: 'eve', key: 'ee'.repeat(32) } }
  pair.dispatch(world, home, { kind: 'jobSubmitted', request: 'r', job: other })
  pair.pass(world, 120_000)
  const stored = (job: JobId) => pair.view(home).get('jobs', job)!
  assert.equal([where(id), stored(id).reruns], ['archived', reruns.slice(1)])
  assert.equal([stored(reruns[0]!).rerunOf, stored(other.id).rerunOf], [id, undefined])
})

t('an archived job shows its newest copy-back report, in any order of arrival', () => {
  const { world, home, run, report, where } = scene({ keepResultsSeconds: 60 })
  const id = run({ tasks: '1-3', array: 1 })
  const reports = [
    { tasks: 1 },
    { tasks: 1, blocked: 'full' },
    { tasks: 0 },
    { tasks: 3, complete: 1 },
    { tasks: 2, blocked: 'full' },
  ]
  const shown = reports.map((change) => {
    report(id, change)
    pair.pass(world, 2_000)
    openOverview(home.tables, home.name)
    const { copyBack } = jobSummary(home.tables, pair.view(home).get('jobs', id)!)
    return `${copyBack?.state} ${copyBack?.tasksPending}`
  })
  assert.equal(shown, ['pending 2', 'blocked 2', 'blocked 2', 'current 0', 'current 0'])
  assert.equal(where(id), 'archived')
  pair.pass(world, 60_000)
  assert.equal([report(id, {}).kind, where(id)], ['refused', 'purged'])
})
