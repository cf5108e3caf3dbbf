// Tests the inspection and conversion of the records that the state machine has written.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { convertRecords } from '../../../node/downgrade/convert.ts'
import { inspectOverflow, inspectRecords } from '../../../node/downgrade/inspect.ts'
import { resident, type Table } from '../../../node/downgrade/records.ts'
import { storedLookups } from '../../../node/home/stored-results.ts'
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
    ['an unfinished downgrade to 0.5.0', true, /again with version 0\.6\.0/],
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

t('[GOVERN-12] the next upgrade records the decisions again', async (ctx) => {
  const { store } = await storeOf(ctx)
  await store.commit(['decisions/1', 'heads'].map((key) => ({ table: 'daysSaid', key, value: 3 })))
  await convertRecords(store)
  assert.equal(await listOf(resident(store, 'daysSaid')), [['heads', 3]])
})

async function findings(ctx: Context, site: pair.Site): Promise<string[]> {
  const { store } = await storeOf(ctx, site)
  return (await listOf(inspectRecords(store))).map((item) => item.join(': '))
}

t('what 0.6.0 would misread is named, and ordinary jobs are not', async (ctx) => {
  const { home, host, submit } = scene()
  const id = submit()
  const { document } = pair.view(home).get('jobNotes', id)!
  const [tranche] = [...pair.view(host).entries('hostTranches')][0]!
  pair.commit(host, [{ table: 'hostTasks', key: 'task', value: { tranche } }])
  change(host, 'hostTranches', { phase: 'running' })
  const check = async (cases: [pair.Site, Table, object, ...string[]][]): Promise<void> => {
    for (const [site, table, fields, ...expected] of cases) {
      const before = Array.from(site.tables.get(table)!, ([key, value]) => ({ table, key, value }))
      change(site, table, fields)
      assert.equal(await findings(ctx, site), expected)
      pair.commit(site, before)
    }
  }
  const [own, guest] = [`${id} of ${document.user}`, `${id} of ${home.name}`]
  const report = { spoiled: 'space' }
  await check([
    [home, 'jobs', { native: { scheduler: 'slurm' }, proxy: { id: 7 } }],
    [home, 'homeTasks', { state: 'returning', report: {} }],
    [home, 'homeTasks', { state: 'failed', report }],
    [
      home,
      'homeTasks',
      { state: 'returning', report },
      `in_progress: repetition of a run of ${own}`,
    ],
    [host, 'hostTranches', {}],
    [host, 'hostTranches', { phase: 'submitting' }, `in_progress: staging of ${guest}`],
    [host, 'hostTasks', report, `guest_jobs: ${guest} (a run that does not count)`],
  ])
  const environment = [{ name: lookupsVariable, value: 'full' }]
  change(host, 'hostJobs', { document: { ...document, seen_at: '/a', environment } })
  await check([
    [host, 'hostTranches', {}, `file_checks: ${guest}`],
    [host, 'hostTranches', { phase: 'claimed' }],
    [host, 'hostTranches', { phase: 'waiting' }],
    [host, 'hostTranches', { isUnrecorded: true }],
    [host, 'hostTranches', { isUnrecorded: true, phase: 'waiting' }, `file_checks: ${guest}`],
  ])
})

t('settings of overflow that cannot be read block', (ctx) => {
  const file = join(ctx.tmp(), 'settings.json')
  assert.equal(inspectOverflow(file), [])
  writeFileSync(file, '')
  assert.match(inspectOverflow(file).join(), /^overflow,cannot check the lines: .*settings\.json/)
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
