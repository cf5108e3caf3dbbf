// Tests the inspection and conversion of the records that the state machine has written.

import { cpSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { convertRecords, suspendedTables } from '../../../node/downgrade/convert.ts'
import { inspectRecords } from '../../../node/downgrade/inspect.ts'
import { all, resident, type Table } from '../../../node/downgrade/records.ts'
import { removeSentinels } from '../../../node/downgrade/task-files.ts'
import { openRoot } from '../../../node/staging/confined.ts'
import { placeSentinel } from '../../../node/staging/sentinel.ts'
import { treeDirectoryName, writeSharedTree } from '../../../node/staging/shared/tree-record.ts'
import { layouts, setLayout } from '../../../node/store/layout.ts'
import { openStore, type Store } from '../../../node/store/level.ts'
import { resumeRecords } from '../../../node/store/suspended-records.ts'
import { dayMs, microcredits } from '../../../protocol/base/units.ts'
import { assert, suite, type Context } from '../../harness.ts'
import * as pair from '../../protocol/machine/pair.ts'
import { jobWith } from '../../sim/actors/users.ts'

const t = suite('conversion of records for a downgrade')

async function listOf<Row>(rows: AsyncIterable<Row>): Promise<Row[]> {
  const list: Row[] = []
  for await (const row of rows) list.push(row)
  return list
}

function scene() {
  const self = { ledgerResident: 1, finishedJobsResident: 0 }
  const [world, home, host] = pair.federation(2, [self, self]) as [pair.World, pair.Site, pair.Site]
  pair.pass(world, pair.untilHeardMs)
  const submit = (change: Parameters<typeof jobWith>[0] = {}): string => {
    const capacity = pair.capacity({ observedEpochMs: world.nowMs })
    pair.dispatch(world, host, { kind: 'capacityObserved', capacity })
    pair.carry(world)
    const job = jobWith({ place: 'remote', inputs: '', inputs_bytes: 0, ...change })
    pair.submitJob(world, home, job)
    return job.id
  }
  return { world, home, host, submit }
}

async function storeOf(
  ctx: Context,
  site?: pair.Site,
): Promise<{ store: Store; directory: string }> {
  const directory = ctx.tmp()
  const store = await openStore(join(directory, 'db'), { isDowngrade: true })
  ctx.after(() => store.close())
  for (const [table, records] of site?.tables ?? []) {
    await store.commit(Array.from(records, ([key, value]) => ({ table, key, value })))
  }
  return { store, directory }
}

function change(site: pair.Site, table: Table, fields: object): void {
  const records = [...site.tables.get(table)!]
  pair.commit(
    site,
    records.map(([key, value]) => ({ table, key, value: { ...(value as object), ...fields } })),
  )
}

t('a conversion that is interrupted after every commit sets the new tables aside', async (ctx) => {
  const { world, home, host, submit } = scene()
  const id = submit()
  const asked = { verb: 'propose', change: { governors: [home.name] }, recover: true } as const
  pair.dispatch(world, home, { kind: 'operatorRequested', request: 'r', asked })
  const { store: first, directory } = await storeOf(ctx, home)
  await first.commit([
    setLayout(layouts.downgrading),
    { table: 'archive', key: 'creditOutcomes/own', value: [{ host: host.name, amount: 1n }] },
    { table: 'archivedTables', key: 'creditOutcomes', value: { records: 1 } },
    { table: 'jobs', key: id, value: { ...pair.view(home).get('jobs', id), number: 7, races: [] } },
  ])
  const newRecords = async (store: Store) =>
    (await Promise.all(suspendedTables.map((table) => listOf(all(store, table))))).flat()
  const before = await newRecords(first)
  assert.ok(before.length >= 3)
  const path = join(directory, 'copy')
  // The fixture has no ledger entries, so `copyTo` would reject it.
  cpSync(join(directory, 'db'), path, { recursive: true })

  const crash = new Error('crash')
  for (let isDone = false; !isDone;) {
    await assert.rejects(openStore(path), /run 'gridnode admin downgrade' again, and/)
    const store = await openStore(path, { isDowngrade: true })
    const commit: Store['commit'] = async (writes) => {
      await store.commit(writes)
      throw crash
    }
    try {
      await convertRecords({ ...store, commit })
      await store.commit([setLayout(layouts.archive)])
      isDone = true
    } catch (error) {
      if (error !== crash) throw error
    } finally {
      await store.close()
    }
  }

  const store = await openStore(path)
  ctx.after(() => store.close())
  assert.equal(await newRecords(store), [])
  assert.equal(await listOf(all(store, 'jobLookups')), [[`j7/${id}`, id as never]])
  await resumeRecords(store)
  assert.equal(await newRecords(store), before)
  assert.equal(await store.get('archivedTables', 'creditOutcomes'), { records: 1 })
})

t('an interrupted downgrade of 0.4.0 is left to that version', async (ctx) => {
  const path = join(ctx.tmp(), 'db')
  const store = await openStore(path)
  await store.commit([setLayout('an unfinished downgrade' as never)])
  await store.close()
  await assert.rejects(openStore(path, { isDowngrade: true }), /again with version 0\.4\.0/)
})

t("a task's new report fields are removed before 0.4.0 can hash them into a claim", async (ctx) => {
  const { world, host, submit } = scene()
  submit()
  pair.runOpen(world, host)
  const tasks = [...pair.view(host).entries('hostTasks')]
  assert.equal(tasks.length, 1)
  change(host, 'hostTasks', { node: 'n1', setup_failed: 1, at_gate: 1 })
  const { store } = await storeOf(ctx, host)
  await convertRecords(store)
  assert.equal(await listOf(resident(store, 'hostTasks')), tasks)
})

t('a task that failed at copy-back keeps its exit code, also in the archive', async (ctx) => {
  const { store } = await storeOf(ctx)
  const report = { exit_code: 0 }
  await store.commit([
    { table: 'homeTasks', key: 'a', value: { report, reason: 'missing_output' } },
    { table: 'homeTasks', key: 'b', value: { report, reason: 'invalid_run' } },
    { table: 'archive', key: 'homeTasks/c', value: { report, reason: 'results_not_applied' } },
  ])
  await convertRecords(store)
  const tasks = await listOf(all(store, 'homeTasks'))
  assert.equal(
    tasks.map(([, task]) => task.report!.exit_code),
    [0, 79, 79],
  )
})

/** Omits the job numbers, which every unfinished job has. */
async function findings(ctx: Context, site: pair.Site, more: object = {}): Promise<string[]> {
  const { store, directory: jobsDirectory } = await storeOf(ctx, site)
  const defaults = { store, jobsDirectory, usesApptainer: false, nowEpochMs: pair.startMs }
  const items = await listOf(inspectRecords({ ...defaults, ...more }))
  return items.flatMap((item) => (item[0] === 'numbers' ? [] : item.join(': ')))
}

t('what 0.4.0 would misread is named, and ordinary jobs are not', async (ctx) => {
  const { home, host, submit } = scene()
  const id = submit()
  assert.equal([await findings(ctx, home), await findings(ctx, host)], [[], []])
  const { document } = pair.view(home).get('jobNotes', id)!
  const [own, guest] = [`${id} of ${document.user}`, `${id} of ${home.name}`]
  const [state, native] = [{ kind: 'ended' }, { id: 7, away: [[0, 0]] }]
  const needing = (word: string) => ({
    document: { ...document, requirements: `"platform: ${word}" != ""` },
  })
  const cases: [pair.Site, Table, object, ...string[]][] = [
    [home, 'jobs', { native }, `jobs: ${own} (job 7 of the scheduler)`],
    [home, 'jobs', { proxy: { id: 7 } }, `jobs: ${own} (forwarded for Slurm job 7)`],
    [home, 'jobNotes', needing('software=modules'), `jobs: ${own} (uses its home's software)`],
    [home, 'jobNotes', needing('home_gpu=32'), `jobs: ${own} (needs nodes like its home's)`],
    [
      host,
      'hostJobs',
      needing('software=system'),
      `guest_jobs: ${guest} (uses its home's software)`,
    ],
    [home, 'jobs', { discardedTasks: [[0, 0]] }, `discarded_runs: ${own}`],
    [home, 'jobs', { state, native }, `in_place: ${own}`],
    [
      home,
      'jobs',
      { state, proxy: { returnedBecause: 'a' }, copyBack: { complete: 0 } },
      `in_place: ${own}`,
    ],
    [home, 'jobs', { state, native, isPurged: true }],
    [home, 'jobs', { state, native, copyBack: { complete: 1 } }],
    [home, 'jobs', { state, copyBack: { complete: 0 } }, `copy_back: ${own}`],
    [home, 'jobs', { races: [{ stage: { kind: 'holding' } }] }, `copies: ${id}`],
    [home, 'jobs', { failsAt: [{}] }, `failures: ${id}`],
    [home, 'homeTranches', { copy: {} }, `copies: ${id} at ${host.name}`],
    [
      home,
      'homeTasks',
      { state: 'returning', undecided: {} },
      `in_progress: review of failed tasks of ${id}`,
    ],
    [
      home,
      'homeTasks',
      { state: 'running', miss: 'a' },
      `in_progress: check for missed files of ${id}`,
    ],
    [host, 'hostTranches', { gate: 'closed' }, `copies: ${guest}`],
    [host, 'hostJobs', { document: { ...document, seen_at: '/a' } }, `outside_writes: ${guest}`],
    [
      host,
      'hostContracts',
      { allocated: { tasks: 2 } },
      `guest_jobs: ${guest} (tasks share a node)`,
      `charges: ${guest}`,
    ],
  ]
  for (const [site, table, fields, ...expected] of cases) {
    const before = Array.from(site.tables.get(table)!, ([key, value]) => ({ table, key, value }))
    change(site, table, fields)
    assert.equal(await findings(ctx, site), expected)
    pair.commit(site, before)
  }
})

t(
  'jobs that need CVMFS, or the files of their own tasks or of a job in place, block',
  async (ctx) => {
    const { home, submit } = scene()
    const parent = submit({ hold: 1, requirements: '"platform: cvmfs=a.example" != ""' })
    const after = [{ kind: 'afterok', job: parent as never, delay_seconds: 0 }] as const
    const child = submit({ inherits: 1, after })
    const array = { array: 1, tasks: '1-2', tasks_at_once: 1 }
    const serial = submit({ ...array, hold: 1, inherits: 1, seen_at: '/a', outputs: ['**'] })
    const { user } = pair.view(home).get('jobs', parent)!
    pair.commit(home, [{ table: 'jobOrders', key: parent, value: { changed: { as_owner: {} } } }])
    const expected = [
      `platform: ${parent}`,
      `jobs: ${parent} of ${user} (runs in place)`,
      `jobs: ${child} of ${user} (${parent} ran in place)`,
      `jobs: ${serial} of ${user} (its tasks pass on their files)`,
    ]
    assert.equal((await findings(ctx, home)).toSorted(), expected.toSorted())
  },
)

t('a decision, an unapproved member and a grant of a new authority block', async (ctx) => {
  const { world, home, host } = scene()
  const roles = { governors: [host.name], authorities: [host.name] }
  const asked = { verb: 'propose', change: roles, recover: true } as const
  pair.dispatch(world, host, { kind: 'operatorRequested', request: 'r', asked })
  assert.equal(await findings(ctx, host), ['governance: policy 1'])
  const amount = microcredits(5n)
  const grant = { grantee: home.name, name: 'sky', amount, starts: 0, until: world.nowMs + dayMs }
  pair.dispatch(world, host, { kind: 'grantRequested', request: 'g', grant })
  const value = { state: 'unapproved', sinceEpochMs: 1 }
  pair.commit(host, [{ table: 'arrivals', key: home.name, value }])
  assert.equal(await findings(ctx, host), [
    `authorities: ${host.name}`,
    'governance: policy 1',
    `governance: ${home.name}`,
  ])
})

t('shared inputs, a removed sentinel and kept results block', async (ctx) => {
  const { home, host, submit } = scene()
  const [job, jobsDirectory] = [submit(), ctx.tmp()]
  const [id] = [...pair.view(host).entries('hostTranches')][0]!
  await using root = await openRoot(jobsDirectory)
  await placeSentinel(root, id, { accessedEpochMs: 1, modifiedEpochMs: 1 })
  assert.equal(await findings(ctx, host, { jobsDirectory }), [])
  for (const name of [treeDirectoryName(id), 'kept']) mkdirSync(join(jobsDirectory, name))
  await writeSharedTree(jobsDirectory, id, { path: '/cache/tree' })
  writeFileSync(join(jobsDirectory, `kept/${id}.3`), '')
  rmSync(join(jobsDirectory, id, 'sentinel/oldest'))
  assert.equal(await findings(ctx, host, { jobsDirectory }), [
    `guest_jobs: ${job} of ${home.name} (inputs in the cache, inputs removed by a cleaner)`,
    `kept_results: ${join(jobsDirectory, id, '3')}`,
  ])
  await removeSentinels((await storeOf(ctx, host)).store, jobsDirectory)
  assert.equal(readdirSync(join(jobsDirectory, id)), [])
})
