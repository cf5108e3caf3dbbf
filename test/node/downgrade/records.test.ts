// Tests the inspection and conversion of the records that the state machine and the spool have written.

import { cpSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { convertRecords } from '../../../node/downgrade/convert.ts'
import { inspectRecords } from '../../../node/downgrade/inspect.ts'
import { countOf, listOf, remove, resident, type Table } from '../../../node/downgrade/records.ts'
import { writeSpoolFiles } from '../../../node/downgrade/spool-files.ts'
import { viewOf } from '../../../node/loop/tables.ts'
import { openChunkStore } from '../../../node/staging/chunk-store.ts'
import { treeDirectoryName, writeSharedTree } from '../../../node/staging/shared/tree-record.ts'
import { layouts, setLayout } from '../../../node/store/layout.ts'
import { openStore, type Store } from '../../../node/store/level.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { dayMs, microcredits } from '../../../protocol/base/units.ts'
import { assert, suite, type Context } from '../../harness.ts'
import * as pair from '../../protocol/machine/pair.ts'
import { jobWith } from '../../sim/actors/users.ts'
import { bookLines } from '../../sim/checks/book-lines.ts'

const t = suite('conversion of records for a downgrade')
const times = { nowEpochMs: pair.startMs + dayMs, keepResultsSeconds: 600 }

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

t(
  "a conversion that is interrupted after every commit preserves the ledger's state and all jobs",
  async (ctx) => {
    const { world, home, host, submit } = scene()
    const ids = ['a', 'b', 'c', 'd'].map((name) => {
      const id = submit({ name })
      pair.runOpen(world, host)
      pair.takeAll(world, home)
      for (let batch = 0; batch < 4; batch++) pair.pass(world, 500)
      return id
    })
    // A reconciliation purges the archived credit holds, and the timer defers their deletion.
    pair.commit(home, [{ table: 'timers', key: 'ledger/own', value: world.nowMs + dayMs }])
    const limit = microcredits(10n ** 12n)
    pair.dispatch(world, host, { kind: 'creditRequested', request: 'r', site: home.name, limit })
    pair.pass(world, 100_000)
    const before = pair.view(home)
    for (const table of ['jobs', 'ledgerHolds', 'ledgerContracts', 'jobUsage']) {
      assert.ok(before.get('archivedTables', table), `some ${table} are archived`)
    }
    const { store: first, directory } = await storeOf(ctx, home)
    const path = join(directory, 'copy')
    await first.commit([setLayout(layouts.downgrading)])
    // The fixture has no ledger entries, so `copyTo` would reject it.
    cpSync(join(directory, 'db'), path, { recursive: true })

    // Steps that are complete commit nothing, except for these writes, which every attempt repeats.
    const isRepeated = ({ table, value }: { table: string; value: unknown }): boolean =>
      value !== undefined && ['timers', 'documentsCount', 'accountHistory'].includes(table)
    const crash = new Error('crash')
    for (let isDone = false; !isDone;) {
      await assert.rejects(openStore(path), /run 'gridnode admin downgrade' again/)
      const store = await openStore(path, { isDowngrade: true })
      const commit: Store['commit'] = async (writes) => {
        await store.commit(writes)
        if (!writes.every(isRepeated)) throw crash
      }
      try {
        await convertRecords({ ...store, commit }, times)
        await store.commit([setLayout(layouts.first)])
        isDone = true
      } catch (error) {
        if (error !== crash) throw error
      } finally {
        await store.close()
      }
    }

    const store = await openStore(path)
    ctx.after(() => store.close())
    const after = viewOf(await store.loadAll())
    assert.equal([await countOf(resident(store, 'archive')), after.count('ledgerHolds')], [0, 0])
    assert.equal(bookLines(after, []), bookLines(before, home.tables.get('archive')!))
    for (const id of ids) {
      const job = before.get('jobs', id)!
      const purgeEpochMs = job.state.kind === 'ended' ? job.state.epochMs + 600_000 : 0
      assert.equal(
        [after.get('jobs', id), after.get('timers', `forget/${id}`)],
        [job, purgeEpochMs],
      )
    }
    assert.equal(
      Array.from(after.entries('jobUsage'), ([, one]) => 'summed' in one),
      ids.map(() => false),
    )
  },
)

t("a task's new report fields are removed before 0.3.0 can hash them into a claim", async (ctx) => {
  const { world, host, submit } = scene()
  submit()
  pair.runOpen(world, host)
  const tasks = [...pair.view(host).entries('hostTasks')]
  assert.equal(tasks.length, 1)
  change(host, 'hostTasks', { expected_ms: 1, metrics: {} })
  const { store } = await storeOf(ctx, host)
  await convertRecords(store, times)
  assert.equal(await listOf(resident(store, 'hostTasks')), tasks)
})

t('what 0.3.0 would misread is named, and ordinary jobs are not', async (ctx) => {
  const { world, home, host, submit } = scene()
  const placed = submit()
  const found = async (site: pair.Site, secrets?: object): Promise<string[]> => {
    const { store, directory } = await storeOf(ctx, site)
    mkdirSync(join(directory, 'secrets'))
    if (secrets) writeFileSync(join(directory, 'secrets', placed), JSON.stringify(secrets))
    const items = inspectRecords({ store, directory, name: site.name, nowEpochMs: world.nowMs })
    return (await listOf(items)).map((item) => item.join(': ')).toSorted()
  }
  const term = '"platform: libc=2.28" != ""'
  submit({ hold: 1, place: 'home', requirements: term })
  assert.equal([await found(home), await found(host)], [[], []])

  const { document } = pair.view(home).get('jobNotes', placed)!
  const attribute = submit({ hold: 1, requirements: 'libc >= "2.28"' })
  const platform = submit({ hold: 1, requirements: term })
  change(home, 'homeTranches', { adoption: { tasks: [[1, 1]] } })
  const token = { name: 'portal', active: 1, origin: 'first' }
  pair.commit(home, [
    { table: 'keys', key: 'second', value: { user: 'bob', token, untilEpochMs: times.nowEpochMs } },
    { table: 'usageErasures', key: 'x/1', value: { user: 'eve' } },
  ])
  assert.equal(
    await found(home, { own: [{ kind: 's3', requester_pays: 1 }], inherited: [] }),
    [
      'in_progress: erasure of eve',
      `jobs: ${attribute} of ${document.user} (attribute libc)`,
      `jobs: ${placed} of ${document.user} (Requester Pays)`,
      `outage: ${placed} at ${host.name}`,
      `platform: ${platform}`,
      'tokens: portal of bob',
    ].toSorted(),
  )
  change(host, 'hostJobs', { document: { ...document, roots: {} } })
  assert.equal(await found(host), [
    `guest_jobs: ${placed} of ${home.name} (files outside its directory)`,
  ])
})

async function findings(ctx: Context, site: pair.Site, nowEpochMs: number): Promise<string[]> {
  const items = inspectRecords({ ...(await storeOf(ctx, site)), name: site.name, nowEpochMs })
  return (await listOf(items)).map((item) => item.join(': '))
}

t('a decision, an unapproved member and a grant of a new authority block', async (ctx) => {
  const { world, home, host } = scene()
  const roles = { governors: [host.name], authorities: [host.name] }
  const asked = { verb: 'propose', change: roles, recover: true } as const
  pair.dispatch(world, host, { kind: 'operatorRequested', request: 'r', asked })
  assert.equal(await findings(ctx, host, world.nowMs), ['governance: policy 1'])
  const amount = microcredits(5n)
  const grant = { grantee: home.name, name: 'sky', amount, starts: 0, until: times.nowEpochMs }
  pair.dispatch(world, host, { kind: 'grantRequested', request: 'g', grant })
  const value = { state: 'unapproved', sinceEpochMs: 1 }
  pair.commit(host, [{ table: 'arrivals', key: home.name, value }])
  assert.equal(await findings(ctx, host, world.nowMs), [
    `authorities: ${host.name}`,
    'governance: policy 1',
    `governance: ${home.name}`,
  ])
})

t('an announced downtime or a silent host blocks until the wait ends', async (ctx) => {
  const { world, home, host, submit } = scene()
  const blocked = [`downtime: ${submit()} at ${host.name}`]
  const end = world.nowMs + dayMs
  const at = (...moments: number[]): Promise<string[][]> =>
    Promise.all(moments.map((ms) => findings(ctx, home, ms)))
  change(home, 'homeTranches', { downUntilEpochMs: end })
  assert.equal(await at(world.nowMs, end), [blocked, []])
  const [, { state }] = [...pair.view(home).entries('homeTranches')][0]!
  change(home, 'homeTranches', { downUntilEpochMs: 0, state: { ...state, waitsUntilEpochMs: end } })
  pair.commit(home, [{ table: 'pulsesHeard', key: host.name, value: world.nowMs + 60_000 }])
  assert.equal(await at(world.nowMs, end - 1, end), [[], blocked, []])
})

t('[STAGE-13] a tranche whose tasks share their inputs blocks', async (ctx) => {
  const { world, home, host, submit } = scene()
  const [job, jobsDirectory] = [submit(), ctx.tmp()]
  const site = { ...(await storeOf(ctx, host)), name: host.name, nowEpochMs: world.nowMs }
  const found = () => listOf(inspectRecords({ ...site, jobsDirectory }))
  assert.equal(await found(), [])
  const [id] = [...pair.view(host).entries('hostTranches')][0]!
  await mkdir(`${jobsDirectory}/${treeDirectoryName(id)}`)
  await writeSharedTree(jobsDirectory, id, { path: '/cache/tree' })
  assert.equal(await found(), [['shared_inputs', `${job} of ${home.name}`]])
})

t('an image from a URL, a recall and an assigned machine block', async (ctx) => {
  const { world, home, submit } = scene()
  const id = submit()
  const { document } = pair.view(home).get('jobNotes', id)!
  const { state } = pair.view(home).get('jobs', id)!
  change(home, 'jobNotes', { document: { ...document, data: { image: { unpullable: 'url' } } } })
  change(home, 'jobs', { state: { ...state, assignments: [{ task: 0, user: 'bob' }] } })
  pair.commit(home, [{ table: 'jobOrders', key: id, value: { recalled: [[0, 0]] } }])
  assert.equal(await findings(ctx, home, world.nowMs), [
    `jobs: ${id} of ${document.user} (image from a URL)`,
    `in_progress: recall of tasks of ${id}`,
    `assignments: ${id}`,
  ])
})

t('a lack of disk space blocks', async (ctx) => {
  const site = { ...(await storeOf(ctx)), name: 'a.example', nowEpochMs: 0 }
  await site.store.commit([{ table: 'spoolTotals', key: 'totals', value: { isImported: true } }])
  assert.equal(await listOf(inspectRecords(site)), [])
  await site.store.commit([{ table: 'archivedTables', key: 'jobs', value: { records: 2 ** 42 } }])
  assert.match((await listOf(inspectRecords(site))).join(), /^disk,.*iB more needed$/)
})

t('job defaults that 0.3.0 lacks block', async (ctx) => {
  const site = { ...(await storeOf(ctx)), name: 'a.example', nowEpochMs: 0 }
  for (const [text, ...names] of [
    ['# --no-share\n--time 30 --sites home.example --deadline now+2days --image docker://a'],
    ['\ufeff--no-share\r\n--sites home --nodes=2\r\n', '--no-share', '--sites', '--nodes'],
    ["--image oras://a.example/b --begin 'fri 18:00'", '--image', '--begin'],
    [`--require 'libc >= "2.28"'`, 'attribute libc'],
  ] as const) {
    writeFileSync(join(site.directory, 'job-defaults'), text)
    assert.equal(
      await listOf(inspectRecords(site)),
      names.map((name) => ['job_defaults', name] as const),
    )
  }
})

t('the chunks of an owner with several pages survive a downgrade and an upgrade', async (ctx) => {
  const { store, directory } = await storeOf(ctx)
  const options = {
    directory: join(directory, 'chunks'),
    database: store,
    bytesMax: 2 ** 20,
    graceMs: 0,
  }
  const contents = Array.from({ length: 130 }, (_, at) => Buffer.from(`chunk ${at}`))
  const hashes = contents.map((bytes) => sha256Hex(bytes))
  const first = await openChunkStore(options)
  await first.retain('result-1', hashes)
  for (const bytes of contents) await first.put(sha256Hex(bytes), bytes)
  await first.close()
  await writeSpoolFiles(store, directory)
  await store.commit([remove('spoolTotals', 'totals')])
  await convertRecords(store, times)
  await writeSpoolFiles(store, directory)
  assert.equal(readdirSync(join(options.directory, 'owners')), ['result-1', 'result-1~2'])
  const second = await openChunkStore(options)
  await second.gc()
  assert.equal(await Promise.all(hashes.map((hash) => second.read(hash))), contents)
  await second.close()
})

t('the conversion deletes only the unused invitations that depend on a key', async (ctx) => {
  const { store } = await storeOf(ctx, scene().home)
  const open = { expiresEpochMs: times.nowEpochMs + dayMs, usedBy: '' }
  const issuer = 'ab'.repeat(32)
  const invites = {
    key: { ...open, issuer },
    socket: open,
    used: { ...open, issuer, usedBy: 'b.example' },
  }
  await store.commit(
    Object.entries(invites).map(([key, value]) => ({ table: 'invites', key, value })),
  )
  await convertRecords(store, times)
  const kept = new Map(await listOf(resident(store, 'invites')))
  assert.equal(
    Object.keys(invites).filter((key) => kept.has(key)),
    ['socket', 'used'],
  )
})
