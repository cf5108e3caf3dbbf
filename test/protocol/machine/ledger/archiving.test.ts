// Tests that finished ledger records are moved out of memory without changing the ledger's state.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { chargedJobs, jobUsageFor } from '../../../../node/api/ledger/job-usage-records.ts'
import { snapshot } from '../../../../node/api/ledger/ledger-maintenance.ts'
import { openSpill } from '../../../../node/ledger/spilled-records.ts'
import { writeSnapshot } from '../../../../node/ledger/write-snapshot.ts'
import type { LoopEvent } from '../../../../node/loop/loop.ts'
import { openWatchers } from '../../../../node/loop/watchers.ts'
import { openStore } from '../../../../node/store/level.ts'
import { openSnapshotFiles } from '../../../../node/store/snapshot-files.ts'
import { spentDays } from '../../../../node/views/site/daily-spending.ts'
import type { Sid } from '../../../../protocol/base/ids.ts'
import { microcredits } from '../../../../protocol/base/units.ts'
import { archiveJobUsage, eraseUsage } from '../../../../protocol/machine/ledger/job-usage.ts'
import { archiveDocuments } from '../../../../protocol/machine/ledger/retained-documents.ts'
import type { CoreTables } from '../../../../protocol/machine/model/tables.ts'
import { settle } from '../../../../protocol/machine/operator/pairs.ts'
import { refund } from '../../../../protocol/machine/operator/refunds.ts'
import { conflict } from '../../../../protocol/machine/operator/responses.ts'
import { openReplay } from '../../../../protocol/rules/audit/replay.ts'
import { holdOf } from '../../../../protocol/rules/ledger/retention.ts'
import { stateOf } from '../../../../protocol/rules/ledger/snapshot.ts'
import { entryKey, openHead } from '../../../../protocol/rules/ledger/tables.ts'
import { assert, suite } from '../../../harness.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import { bookLines } from '../../../sim/checks/book-lines.ts'
import {
  capacity,
  carry,
  commit,
  federation,
  dispatch,
  hostTranches,
  pass,
  restart,
  meet,
  runOpen,
  submitJob,
  takeAll,
  untilHeardMs,
  view,
  within,
  type Site,
  type World,
} from '../pair.ts'

const t = suite('archiving of ledger records')

const dayMs = 86_400_000
let submitted = 0

function pair(ledgerResident = 2): [World, Site, Site] {
  return federation(2, [{ ledgerResident }, { ledgerResident }]) as [World, Site, Site]
}

function submit(world: World, home: Site, host: Site): void {
  dispatch(world, host, {
    kind: 'capacityObserved',
    capacity: capacity({ observedEpochMs: world.nowMs }),
  })
  carry(world)
  const name = `job${submitted++}`
  submitJob(world, home, jobWith({ place: 'remote', inputs: '', inputs_bytes: 0, name }))
}

function runJobs(world: World, home: Site, host: Site, count: number): void {
  for (let done = 0; done < count; done++) {
    submit(world, home, host)
    runOpen(world, host)
    takeAll(world, home)
    for (let batch = 0; batch < 4; batch++) pass(world, 10)
  }
}

/** Returns the numbers of resident and of archived records. */
function stored(site: Site, table: keyof CoreTables): [number, number] {
  return [site.tables.get(table)?.size ?? 0, view(site).get('archivedTables', table)?.records ?? 0]
}

function linesOf(site: Site): string[] {
  return bookLines(view(site), site.tables.get('archive') ?? [])
}

/** Issues a snapshot, and checks it with replays in memory and on disk. */
function checkSnapshot(world: World, site: Site): void {
  const effects = dispatch(world, site, { kind: 'snapshotRequested', request: 's' })
  if (effects.some(({ kind }) => kind === 'writeSnapshot')) {
    dispatch(world, site, { kind: 'snapshotWritten', state: stateOf(linesOf(site)), detail: '' })
  }
  const { size } = openHead(view(site)).frontier
  assert.ok([...view(site).entries('snapshots')].some(([, { index }]) => index === size - 1))
  const spill = openSpill({ recordsMax: 4 })
  for (const options of [{}, { recordsOf: spill.recordsOf.bind(spill) }]) {
    const replay = openReplay(site.name, () => true, options)
    for (let index = 0; index < size; index++) {
      const note =
        site.cold.get(`ledgerEntries/${entryKey(index)}`) ??
        site.tables.get('ledgerEntries')?.get(entryKey(index))
      assert.equal(replay.leaf(Buffer.from(note as string)), [])
    }
  }
  spill.close()
}

function reconcile(world: World, home: Site, host: Site): void {
  const before = view(home).get('counters', 'reconciled')
  const limit = BigInt(world.nowMs) as never
  dispatch(world, host, { kind: 'creditRequested', request: 'r', site: home.name, limit })
  pass(world, 100_000)
  assert.ok(view(home).get('counters', 'reconciled') !== before)
}

t('contracts and credit holds are archived, included in snapshots, and later purged', () => {
  const [world, home, host] = pair()
  pass(world, untilHeardMs)
  runJobs(world, home, host, 9)
  for (const site of [home, host]) {
    assert.equal(stored(site, 'ledgerHolds'), [3, 6])
    assert.equal(stored(site, 'ledgerContracts'), [3, 6])
    checkSnapshot(world, site)
  }
  reconcile(world, home, host)
  assert.equal(
    [stored(home, 'ledgerHolds'), stored(home, 'ledgerContracts')],
    [
      [0, 0],
      [3, 6],
    ],
  )
  checkSnapshot(world, home)
  world.nowMs += 31 * dayMs
  pass(world, 1_000)
  for (const site of [home, host]) {
    dispatch(world, site, { kind: 'snapshotWritten', state: stateOf(linesOf(site)), detail: '' })
  }
  reconcile(world, home, host)
  for (const site of [home, host]) {
    assert.equal(stored(site, 'ledgerContracts'), [0, 0])
    checkSnapshot(world, site)
  }
})

t(
  'a purged credit hold is absent from lookups and snapshots even before its record is deleted',
  () => {
    const [world, home, host] = pair()
    pass(world, untilHeardMs)
    runJobs(world, home, host, 4)
    const [name] = [...home.tables.get('archive')!.keys()].filter((key) =>
      key.startsWith('ledgerHolds/'),
    )
    const sid = name!.slice('ledgerHolds/'.length) as Sid
    assert.equal(holdOf(view(home), sid)?.state, 'done')
    // A pending timer defers the deletion.
    const deferred = { table: 'timers', key: 'ledger/own', value: world.nowMs + dayMs }
    commit(home, [deferred])
    reconcile(world, home, host)
    assert.equal([stored(home, 'ledgerHolds'), holdOf(view(home), sid)], [[0, 2], undefined])
    checkSnapshot(world, home)
  },
)

t('records beyond a lowered limit are archived in batches after startup', () => {
  const [world, home, host] = pair(1_000)
  runJobs(world, home, host, 9)
  const before = linesOf(home)
  home.self = { ...home.self, ledgerResident: 2 }
  restart(world, home)
  assert.equal(stored(home, 'ledgerHolds'), [7, 2])
  meet(world, home, host)
  for (let step = 0; step < 20; step++) pass(world, 10)
  assert.equal(
    [stored(home, 'ledgerHolds'), stored(home, 'ledgerContracts')],
    [
      [3, 6],
      [3, 6],
    ],
  )
  assert.equal(linesOf(home), before)
})

t('[DAY-3] the ledger pauses while a snapshot is written, and resumes afterwards', async (ctx) => {
  const [world, home, host] = pair()
  pass(world, untilHeardMs)
  runJobs(world, home, host, 5)
  submit(world, home, host)
  dispatch(world, home, { kind: 'snapshotRequested', request: 's' })
  const { size } = openHead(view(home)).frontier
  runOpen(world, host)
  takeAll(world, home)
  submit(world, home, host)
  pass(world, 10_000)
  assert.equal(openHead(view(home)).frontier.size, size)

  const store = await openStore(join(ctx.tmp(), 'db'))
  const archived = [...home.tables.get('archive')!]
  await store.commit(archived.map(([key, value]) => ({ table: 'archive', key, value })))
  const snapshots = openSnapshotFiles(join(ctx.tmp(), 'snapshots'))
  const parts = { tables: home.tables, store, snapshots }
  const { signal } = new AbortController()
  await assert.rejects(writeSnapshot(parts, size - 1, signal), /has changed/)
  const state = await writeSnapshot(parts, size, signal)
  await store.close()
  assert.equal(snapshots.sizes(), [size])
  assert.equal(readFileSync(snapshots.pathOf(size)!, 'utf8'), `${linesOf(home).join('\n')}\n`)

  const effects = dispatch(world, home, { kind: 'snapshotWritten', state, detail: '' })
  assert.ok(effects.some((one) => one.kind === 'answer' && one.answer.kind === 'snapshot'))
  pass(world, 10_000)
  assert.equal(hostTranches(host).filter(({ open }) => open > 0).length, 1)
  runOpen(world, host)
  takeAll(world, home)
  assert.equal(
    [...view(home).entries('ledgerAccounts')].map(([, { held }]) => held),
    [0n],
  )
  checkSnapshot(world, home)
})

t(
  '[DAY-3] if a snapshot cannot be written, an error is reported and the paused ledger resumes',
  () => {
    const [world, home, host] = pair()
    pass(world, untilHeardMs)
    runJobs(world, home, host, 5)
    dispatch(world, home, { kind: 'snapshotRequested', request: 's' })
    const effects = dispatch(world, home, { kind: 'snapshotWritten', detail: 'the disk is full' })
    const detail = 'cannot write the snapshot: the disk is full'
    assert.equal(
      effects.flatMap((one) => (one.kind === 'answer' ? [one.answer] : [])),
      [{ kind: 'refused', code: 'not_written', detail }],
    )
    runJobs(world, home, host, 1)
    assert.equal(stored(home, 'ledgerHolds'), [2, 4])
  },
)

t('[DAY-3] an administrator is notified that a snapshot is still being written', async () => {
  const [world, home, host] = pair()
  pass(world, untilHeardMs)
  runJobs(world, home, host, 5)
  const loop = { push: (event: LoopEvent): void => void dispatch(world, host, event) }
  const late = await snapshot({ watchers: openWatchers(), loop }, 0)
  assert.match(late.ok ? '' : JSON.stringify(late.refusal), /still being written/)
  const payment = { site: home.name, amount: microcredits(1n), reference: 'r' }
  assert.equal(
    within(world, host, (turn) => settle(turn, { verb: 'settle', payer: 'them', ...payment })),
    conflict('the ledger is paused while a snapshot is written; try again later'),
  )
})

t(
  '[RECONCILE-3] ledger reconciliation is retried every 30 s while new statements keep invalidating it',
  () => {
    const [world, home, host] = pair()
    runJobs(world, home, host, 5)
    const stream = (seconds: number, crosses: boolean): void => {
      for (let second = 0; second < seconds; second += 5) {
        world.nowMs += 5_000
        const limit = BigInt(world.nowMs) as never
        dispatch(world, host, { kind: 'creditRequested', request: 'r', site: home.name, limit })
        if (!crosses) carry(world)
        for (const site of [home, host]) dispatch(world, site, { kind: 'woken' })
        carry(world)
      }
    }
    const counted = (name: string): number => view(home).get('counters', name) ?? 0
    stream(600, true)
    assert.equal([counted('reconcile_offered'), counted('reconciled')], [20, 0])
    stream(30, false)
    assert.equal(counted('reconciled'), 1)
  },
)

t('archived job usage can still be reported, refunded, anonymized and purged', async () => {
  const [world, home, host] = pair()
  runJobs(world, home, host, 7)
  assert.equal(stored(home, 'jobUsage'), [3, 4])
  const query = { us: home.name, scope: 'own', from: '2025-01', until: '2025-12' } as const
  const recordsOf = (user?: string) => jobUsageFor(home.tables, { ...query, only: { user } })
  const records = await recordsOf()
  const { user } = records[0]!
  const total = records.reduce((sum, { amount }) => sum + amount, 0n)
  const spent = (): string | undefined =>
    spentDays(home.tables, { user, now: world.nowMs }).days.at(-1)?.amount
  assert.equal([records.length, total > 0n, spent()], [7, true, String(total)])
  assert.equal(await recordsOf('other'), [])

  const { job, amount } = records.find(({ summed }) => summed)!
  assert.equal(await chargedJobs(home.tables, job.slice(0, 8)), [job])
  const refundJob = () => within(world, home, (turn) => refund(turn, { verb: 'refund', job }))
  assert.equal(assert.accepted(refundJob()).amount, String(amount))
  assert.equal([refundJob().ok, spent()], [false, String(total)])

  within(world, home, (turn) => eraseUsage(turn, { user, pseudonym: 'erased-1' }))
  for (let batch = 0; batch < 8; batch++) pass(world, 10)
  assert.equal([await recordsOf(user), spent()], [[], '0'])
  assert.equal(
    (await recordsOf('erased-1')).map(({ name }) => name),
    Array.from(records, () => '-'),
  )

  const purge = (retained: number): void => {
    while (within(world, home, (turn) => archiveJobUsage(turn, retained)));
  }
  purge(0)
  assert.equal((await recordsOf()).length, 7)
  world.nowMs += 401 * dayMs
  purge(7)
  assert.equal((await recordsOf()).length, 7)
  purge(0)
  assert.equal([stored(home, 'jobUsage')[1], stored(home, 'jobUsageKeys')], [0, [0, 0]])
})

t(
  "the records that support a host's final payment claims are retained for 90 days, then deleted",
  () => {
    const [world, home, host] = pair()
    runJobs(world, home, host, 7)
    const retainedAfter = (days: number): number => {
      world.nowMs += days * dayMs
      while (within(world, host, archiveDocuments));
      return [...host.cold].filter(([key, lines]) => key.startsWith('documentLines/') && lines)
        .length
    }
    assert.equal([retainedAfter(89), stored(host, 'documentsKept')], [7, [3, 4]])
    assert.equal([retainedAfter(2), stored(host, 'documentsKept')], [0, [0, 0]])
  },
)
