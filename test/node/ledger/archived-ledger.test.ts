// Runs jobs between two real daemons that archive all but their newest ledger records, and checks
// the snapshot, the export and the report by job.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { directoryFiles } from '../../../cli/verify/log-files.ts'
import { verifyLogs } from '../../../cli/verify/verify.ts'
import { PoolKeeper } from '../../../node/host/accounts/pool-keeper.ts'
import { get } from '../../../node/loop/tables.ts'
import { init, join as joinFederation } from '../../../node/site/enroll.ts'
import { start } from '../../../node/start.ts'
import { createLogger } from '../../../node/system/logger.ts'
import type { OfferRow, SubmitResponse } from '../../../protocol/api/jobs.ts'
import type { SnapshotResponse } from '../../../protocol/api/ledger.ts'
import type { ReportResponse } from '../../../protocol/api/report.ts'
import type { InviteResponse } from '../../../protocol/api/site.ts'
import { monthOf } from '../../../protocol/base/months.ts'
import { loadLedger } from '../../../protocol/rules/ledger/snapshot.ts'
import { prepare } from '../../e2e/jobs.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import { openRawClient } from '../../raw-client.ts'
import { freePort } from '../../real/free-ports.ts'
import { servicesOf } from '../../scale/fill-site.ts'

const t = suite('archived ledger in a daemon')

/** Founds a federation, or joins one with the token. */
async function openDaemon(ctx: Context, site: string, token?: string) {
  const directory = join(ctx.tmp(), site)
  await init({
    directory,
    site,
    ...(token === undefined && { found: 'testers' }),
    cores: 4,
    memoryBytes: 2 ** 32,
    listen: [`/ip4/127.0.0.1/tcp/${await freePort()}`],
    set: {
      'accounts.shared': 'true',
      'scheduler.sandbox': '"none"',
      'credit.default_limit': '"10000 cr"',
    },
  })
  if (token !== undefined) await joinFederation({ directory, token })
  const sink = process.stderr
  const logger = createLogger({ sink, level: 'error', readable: true, linesPerSecondMax: 10 })
  const daemon = await start({ directory, logger })
  ctx.after(() => daemon.stop())
  const node = await servicesOf(() => ({ socketPath: join(directory, 'node.sock') }))
  node.loop.configure({ ...node.self, ledgerResident: 1 })
  const archived = (table: string): number =>
    get(node.tables, 'archivedTables', table)?.records ?? 0
  return { client: openRawClient(directory), archived, tables: node.tables }
}

t('snapshots, exports and the report by job include archived records', async (ctx) => {
  const from = monthOf(Date.now())
  const home = await openDaemon(ctx, 'a.example')
  const { token } = await home.client.post<InviteResponse>('/v1/invites', { valid_seconds: 600 })
  const host = await openDaemon(ctx, 'b.example', token)
  await eventually(async () =>
    (await home.client.get<OfferRow[]>('/v1/offers')).some(
      ({ site, up }) => site === 'b.example' && up,
    ),
  )
  const jobs: string[] = []
  while (jobs.length < 3) {
    const { note } = await prepare({ script: '#!/bin/sh\ntrue\n', options: { place: 'remote' } })
    jobs.push((await home.client.post<SubmitResponse>('/v1/jobs', note)).job)
  }
  await eventually(() => home.archived('jobUsage') >= 2)

  for (const { client, archived } of [home, host]) {
    await eventually(() => archived('ledgerContracts') >= 2)
    // A snapshot is refused if the other site's statements arrive during each attempt.
    const { size, state } = await eventually(() =>
      client.post<SnapshotResponse>('/v1/ledger/snapshot', {}),
    )
    const exported = join(ctx.tmp(), 'export')
    await client.post('/v1/ledger/export', { directory: exported })
    const text = readFileSync(join(exported, 'snapshot', String(size)), 'utf8')
    const book = assert.accepted(loadLedger(text))
    const contracts = book.records.filter(({ table }) => table === 'ledgerContracts')
    assert.equal([book.state, contracts.length >= jobs.length], [state, true])
    const { verdict, findings } = await verifyLogs([directoryFiles(exported)])
    assert.equal([verdict, findings], ['holds', []])
  }

  const query = { from, until: monthOf(Date.now()), by: 'job' }
  const { rows } = await home.client.get<ReportResponse>('/v1/report', query)
  assert.equal(rows.map(({ of }) => of[0]!).toSorted(), jobs.toSorted())
})

t('[DELIVER-8] a site that is contacted while it starts can issue a snapshot', async (ctx) => {
  const home = await openDaemon(ctx, 'a.example')
  const { token } = await home.client.post<InviteResponse>('/v1/invites', { valid_seconds: 600 })
  // The pool starts after the network has opened.
  const real = Object.getOwnPropertyDescriptors(PoolKeeper.prototype)
  ctx.after(() => void Object.defineProperties(PoolKeeper.prototype, real))
  PoolKeeper.prototype.start = async function (this: PoolKeeper) {
    await eventually(() => get(home.tables, 'links', 'b.example'))
    // These writes take longer than the messages that the home has just sent.
    for (let count = 0; count < 3; count++)
      await home.client.post('/v1/invites', { valid_seconds: 600 })
    await real.start.value!.call(this)
  }
  const host = await openDaemon(ctx, 'b.example', token)
  await eventually(() => get(host.tables, 'heardPeers', 'a.example'))
  const { size } = await host.client.post<SnapshotResponse>('/v1/ledger/snapshot', {})
  assert.ok(size > 0)
})
