// Tests the inspection and conversion of the records that the state machine has written.

import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { convertRecords } from '../../../node/downgrade/convert.ts'
import { inspectRecords } from '../../../node/downgrade/inspect.ts'
import { all, type Table } from '../../../node/downgrade/records.ts'
import { storedLookups } from '../../../node/home/stored-results.ts'
import { filesDirectory } from '../../../node/host/files/staged-files.ts'
import { openChunkStore } from '../../../node/staging/chunk-store.ts'
import { storeGeneratedFile } from '../../../node/staging/generated-file.ts'
import { storeTree } from '../../../node/staging/stored-tree.ts'
import { layouts, setLayout } from '../../../node/store/layout.ts'
import { openStore, type Store } from '../../../node/store/level.ts'
import { lookupsVariable } from '../../../protocol/rules/jobs/carried-fields.ts'
import { isComplete, lookupsPath } from '../../../protocol/rules/jobs/data/lookups.ts'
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

t('an interrupted downgrade is left to the version that began it', async (ctx) => {
  for (const [layout, isDowngrade, message] of [
    [layouts.downgrading, false, /run 'gridnode admin downgrade' again, and/],
    ['an unfinished downgrade to 0.4.0', true, /again with version 0\.5\.0/],
    ['an unfinished downgrade', true, /again with version 0\.4\.0/],
  ] as const) {
    const path = join(ctx.tmp(), 'db')
    const store = await openStore(path)
    await store.commit([setLayout(layout as never)])
    await store.close()
    await assert.rejects(openStore(path, { isDowngrade }), message)
  }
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

async function findings(ctx: Context, site: pair.Site, more: object = {}): Promise<string[]> {
  const { store, directory: jobsDirectory } = await storeOf(ctx, site)
  const items = inspectRecords({ store, jobsDirectory, losesSpoolLimit: true, ...more })
  return (await listOf(items)).map((item) => item.join(': '))
}

t('what 0.5.0 would misread is named, and ordinary jobs are not', async (ctx) => {
  const { home, host, submit } = scene()
  const recorded = (value: string) => ({
    seen_at: '/a',
    environment: [{ name: lookupsVariable, value }],
  })
  const id = submit()
  const document = { ...pair.view(home).get('jobNotes', id)!.document, ...recorded('full') }
  change(home, 'jobNotes', { document })
  change(home, 'homeTasks', { isNative: true, state: 'queued' })
  change(host, 'hostJobs', { document })
  change(host, 'hostTranches', { phase: 'running' })
  assert.equal([await findings(ctx, home), await findings(ctx, host)], [[], []])
  const [own, guest] = [`${id} of ${document.user}`, `${id} of ${home.name}`]
  const [state, one] = [{ kind: 'ended' }, [[0, 0]]]
  const native = { scheduler: 'slurm', idAtHosts: id, ready: [], away: [] }
  const having = (fields: object) => ({ document: { ...document, ...fields } })
  const needing = (word: string) => having({ requirements: `"platform: ${word}" != ""` })
  const races = [{ stage: { kind: 'holding' } }]
  const cases: [pair.Site, Table, object, ...string[]][] = [
    [home, 'jobs', { native }],
    [home, 'jobs', { native: { ...native, ready: one } }, `stays: ${own}`],
    [home, 'jobs', { native: { ...native, away: one } }, `copy_back: ${own}`],
    [home, 'jobs', { native: { ...native, scheduler: 'pbs' } }, `placeholders: ${own}`],
    [home, 'jobs', { native, races }, `in_progress: move of ${own} to another site`],
    [home, 'jobs', { native, proxy: { id: 7 } }, `jobs: ${own} (forwarded for Slurm job 7)`],
    [home, 'jobNotes', needing('software=modules'), `jobs: ${own} (uses its home's software)`],
    [home, 'jobNotes', needing('home_gpu=32'), `jobs: ${own} (needs nodes like its home's)`],
    [home, 'jobs', { discardedTasks: one }, `discarded_runs: ${own}`],
    [home, 'jobs', { state, copyBack: { complete: 0 } }, `copy_back: ${own}`],
    [home, 'jobs', { state, copyBack: { complete: 0 }, isPurged: true }],
    [home, 'jobs', { state, copyBack: { complete: 1 } }],
    [home, 'homeTasks', { state: 'returning', uncheckedUntilEpochMs: 1 }, `unchecked: ${own}`],
    [host, 'hostJobs', needing('software=x'), `guest_jobs: ${guest} (uses its home's software)`],
    [host, 'hostJobs', having(recorded('waits')), `file_checks: ${guest}`],
    [host, 'hostJobs', having({ chunks: [{ nodes: 2 }] }), `file_checks: ${guest}`],
    [host, 'hostTranches', { restarts: 1 }, `file_checks: ${guest}`],
    [host, 'hostTranches', { phase: 'waiting' }, `file_checks: ${guest}`],
    [host, 'hostTranches', { phase: 'submitting' }, `in_progress: staging of ${guest}`],
  ]
  for (const [site, table, fields, ...expected] of cases) {
    const before = Array.from(site.tables.get(table)!, ([key, value]) => ({ table, key, value }))
    change(site, table, fields)
    assert.equal(await findings(ctx, site), expected)
    pair.commit(site, before)
  }
})

t('linked inputs block, and so does a spool that would be too small', async (ctx) => {
  const { home, host, submit } = scene()
  const [job, jobsDirectory] = [submit(), ctx.tmp()]
  change(host, 'hostTranches', { phase: 'running' })
  const [id] = [...pair.view(host).entries('hostTranches')][0]!
  mkdirSync(filesDirectory(jobsDirectory, id))
  const { store } = await storeOf(ctx, host)
  await store.commit([{ table: 'spoolTotals', key: 'totals', value: { retainedBytes: 2 ** 34 } }])
  assert.equal(await findings(ctx, host, { store, jobsDirectory }), [
    `guest_jobs: ${job} of ${home.name} (files in the cache)`,
    'spool: 16 GiB',
  ])
  assert.equal(await findings(ctx, host, { store, losesSpoolLimit: false }), [])
})

t('a record that a downgraded host has cut off is incomplete', async (ctx) => {
  const store = await openChunkStore({ directory: ctx.tmp(), bytesMax: undefined })
  ctx.after(() => store.close())
  const isWhole = async (bytes: number): Promise<boolean> => {
    const file = await storeGeneratedFile(store, lookupsPath, Buffer.from('full /\n'.padEnd(bytes)))
    const tree = await storeTree(store, { files: [file], directories: [] }, 'test')
    return isComplete((await storedLookups(store, { report: { tree } } as never))!.entries)
  }
  assert.equal([await isWhole(2 ** 21), await isWhole(2 ** 21 + 1)], [false, true])
})
