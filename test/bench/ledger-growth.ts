// Measures how the ledger's memory, disk space and tools scale with the number of jobs. The ledger
// rules, the archive and the database are the production code. Each job has six statements, the
// jobs are spread over 61 days, the pair reconciles every 1,000 jobs, and snapshots are monthly.
//
//     node --expose-gc test/bench/ledger-growth.ts JOBS

import { spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { dropEntries, examinePrune } from '../../node/ledger/prune.ts'
import { writeSnapshot } from '../../node/ledger/write-snapshot.ts'
import { viewOf } from '../../node/loop/tables.ts'
import { exportLedger } from '../../node/store/ledger-export.ts'
import { openStore } from '../../node/store/level.ts'
import { openSnapshotFiles } from '../../node/store/snapshot-files.ts'
import { releaseArchive } from '../../protocol/base/archive.ts'
import type { Sid } from '../../protocol/base/ids.ts'
import { applyWrites } from '../../protocol/base/tables.ts'
import { archiveFinishedRecords } from '../../protocol/machine/ledger/finished-records.ts'
import { snapshotKey } from '../../protocol/machine/model/log-records.ts'
import { coldTables } from '../../protocol/machine/model/tables.ts'
import type { Turn } from '../../protocol/machine/model/turn.ts'
import { logPlaced } from '../../protocol/rules/ledger/entry.ts'
import { directionOf, pairState } from '../../protocol/rules/ledger/pairs.ts'
import { sealStatement, type StatementInput } from '../../protocol/rules/ledger/statement.ts'
import { directionKey, openHead } from '../../protocol/rules/ledger/tables.ts'
import * as sites from '../protocol/rules/ledger/sites.ts'

const jobs = Number(process.argv[2] ?? 10_000)
const dayMs = 86_400_000
const { must, start } = sites
const { signal } = new AbortController()
const directory = mkdtempSync(join(tmpdir(), 'gridnode-bench-'))
const path = (name: string): string => join(directory, name)
const [home, host] = sites.federation('home.example', 'host.example') as [
  sites.TestSite,
  sites.TestSite,
]
const deal = sites.agreedDeal(home, host, 1_000_000_000_000)
const store = await openStore(path('db'))
await store.commit(
  [...home.tables].flatMap(([table, all]) =>
    [...all].map(([key, value]) => ({ table, key, value })),
  ),
)
const tables = await store.loadAll()
const snapshots = openSnapshotFiles(path('snapshots'))
let [view, at] = [viewOf(tables), start]

function log(from: sites.TestSite, input: StatementInput): Sid {
  const last = directionOf(view, from.name, input.to)
  const position = {
    e: 1,
    fed: openHead(view).federation,
    from: from.name,
    n: last.n + 1,
    prev: last.sid,
  }
  const parsed = must(sealStatement({ ...input, ...position, at } as never, from.signer.statement))
  must(logPlaced(view, parsed, () => true))
  return parsed.sid
}

async function commit(): Promise<void> {
  do {
    const writes = view.writes()
    applyWrites(tables, writes, coldTables)
    await store.commit(writes)
    releaseArchive(tables)
    view = viewOf(tables)
  } while (archiveFinishedRecords({ view, now: at, self: { site: home.name } } as Turn))
}

function runJob(): void {
  const contract = log(home, sites.offerInput(host, deal.tariff))
  log(host, { kind: 'contract', to: home.name, at, side: 'agree', contract })
  const hold = log(home, sites.holdInput({ ...deal, contract }, 1_000))
  log(host, sites.heldInput(deal, hold))
  const usage = log(host, sites.usageInput(deal, hold, { amount: 277, core_s: 1, final: 1 }))
  log(home, sites.acceptInput(deal, hold, { usage, amount: 277, final: 1 }))
}

function reconcile(): void {
  const counted = directionOf(view, home.name, host.name)
  const direction = directionKey(home.name, host.name)
  const state = pairState(view, home.name, host.name, { direction, counted })
  const position = { issued: counted.n, received: directionOf(view, host.name, home.name).n }
  const offer = log(home, {
    kind: 'reconcile',
    to: host.name,
    at,
    side: 'offer',
    state,
    ...position,
  })
  log(host, { kind: 'reconcile', to: home.name, at, side: 'agree', reconcile: offer })
}

async function snapshot(): Promise<void> {
  await commit()
  const { size } = openHead(view).frontier
  const state = await timed('snapshot', () =>
    writeSnapshot({ tables, store, snapshots }, size, signal),
  )
  console.log(`  ${statSync(snapshots.pathOf(size)!).size} bytes`)
  const sid = log(home, { kind: 'snapshot', to: '*', at, size, state })
  view.put('snapshots', snapshotKey(size), { sid, index: size, state, epochMs: at })
}

function heapMib(): string {
  globalThis.gc?.()
  return (process.memoryUsage().heapUsed / 2 ** 20).toFixed(1)
}

async function timed<T>(name: string, work: () => Promise<T>): Promise<T> {
  const before = process.cpuUsage()
  const result = await work()
  const { user, system } = process.cpuUsage(before)
  console.log(
    `${name}: ${((user + system) / 1e6).toFixed(2)} s of CPU, then ${heapMib()} MiB of heap`,
  )
  return result
}

function bytesPerJob(name: string): number {
  const files = readdirSync(path(name), { recursive: true, withFileTypes: true }).filter((one) =>
    one.isFile(),
  )
  return Math.round(
    files.reduce((sum, one) => sum + statSync(join(one.parentPath, one.name)).size, 0) / jobs,
  )
}

/** The limit on the heap makes a command fail if its memory grows with the ledger. */
function command(name: string, ...args: string[]): void {
  const report = 'process.on("exit",()=>console.error(JSON.stringify(process.resourceUsage())))'
  const main = join(import.meta.dirname, '../../cli/main.ts')
  const options = ['--max-old-space-size=160', '--import', `data:text/javascript,${report}`]
  const ran = spawnSync(process.execPath, [...options, main, ...args], {
    encoding: 'utf8',
    stdio: ['ignore', 'ignore', 'pipe'],
  })
  if (ran.status !== 0) throw new Error(`${name} failed: ${ran.stderr}`)
  const used = JSON.parse(ran.stderr.trim().split('\n').at(-1)!) as NodeJS.ResourceUsage
  const seconds = (used.userCPUTime + used.systemCPUTime) / 1e6
  console.log(
    `${name}: ${seconds.toFixed(1)} s of CPU, ${Math.round(used.maxRSS / 1024)} MiB resident`,
  )
}

try {
  for (const half of [0, 1]) {
    await timed(`${jobs / 2} jobs`, async () => {
      for (let job = (half * jobs) / 2 + 1; job <= ((half + 1) * jobs) / 2; job++) {
        at = start + Math.floor((61 * dayMs * job) / jobs)
        runJob()
        if (job % 1_000 === 0) reconcile()
        if (job % 50 === 0) await commit()
      }
    })
    await snapshot()
  }
  await commit()
  await timed('export', () => exportLedger(store, home.log, path('export'), { snapshots }))
  console.log(
    `bytes per job: ${bytesPerJob('db')} in the database, ${bytesPerJob('export/tile')} exported`,
  )
  command('verify', 'verify', path('export'))
  command('invoice, with verify', 'invoice', host.name, '--from', path('export'), '-f', 'csv')
  cpSync(path('export'), path('mirror'), { recursive: true })
  const mirrors = [path('export'), path('mirror')]
  await timed('prune the first half', async () => {
    const options = { below: snapshots.sizes()[0]!, mirrors, retentionMs: 0, nowEpochMs: at }
    await dropEntries(store, (await examinePrune(store, snapshots, options)).below)
  })
  const { size } = openHead(view).frontier
  view.put('pruned', 'own', { below: snapshots.sizes()[0]! & ~255, epochMs: at, isDone: true })
  await commit()
  await exportLedger(store, home.log, path('pruned'), { snapshots })
  command(`verify the rest of ${size} entries`, 'verify', path('pruned'))
} finally {
  await store.close()
  rmSync(directory, { recursive: true, force: true })
}
