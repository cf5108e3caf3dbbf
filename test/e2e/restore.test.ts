// Tests a database that was restored from a backup, with real processes. It is rejected at startup,
// recovered by the command and synchronized with the peer, and the site is then paid for new work.
// The same is tested for a lost database that is rebuilt from the peer's export, and for a copy of
// a running site that starts in another location. Every ledger verifies.

import { cpSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { PeerRow } from '../../protocol/api/jobs.ts'
import type { ExportResponse, LedgerEntryRow } from '../../protocol/api/ledger.ts'
import type { ReportResponse } from '../../protocol/api/report.ts'
import { assert, eventually, suite } from '../harness.ts'
import { gridnode } from './command.ts'
import {
  verifyLedgers,
  ended,
  entriesOf,
  waitForLinks,
  ledgerOf,
  openFederation,
  settled,
  type Federation,
} from './federation.ts'
import { submit } from './jobs.ts'
import { siteAt, type Site } from './site.ts'

const t = suite('restore of a site from backup')

let federation: Federation
let folder = ''
t.before(async (ctx) => {
  folder = ctx.tmp()
  const told = join(folder, 'told')
  writeFileSync(join(folder, 'tell'), `#!/bin/sh\ncat >>${told}\n`, { mode: 0o755 })
  federation = await openFederation(ctx, {
    sites: [
      { name: 'a.example', cores: 1, set: { 'notify.program': `"${join(folder, 'tell')}"` } },
      { name: 'b.example', cores: 2, set: { 'ledger.usage_records': 'true' } },
    ],
  })
})

const home = () => federation.site('a.example')
const host = () => federation.site('b.example')

/** Runs a job at the other site, and waits until it is done and paid. */
async function paidWork(): Promise<void> {
  const before = await balance(host())
  const job = await submit(home(), {
    tasks: '1-2',
    script: '#!/bin/sh\nsleep 1\n',
    options: { place: 'remote' },
  })
  const detail = await ended(home(), job)
  assert.equal([detail.state, detail.tasks.done], ['done', 2], detail.note)
  await settled(federation)
  await eventually(async () => (await balance(host())) > before, { what: 'the host is paid' })
}

async function balance(site: Site): Promise<bigint> {
  const [pair] = (await ledgerOf(site)).pairs
  return BigInt(pair?.balance ?? 0)
}

/** Waits until both logs agree on the pair's balance, and both sites may issue statements. */
async function together(): Promise<void> {
  await waitForLinks(federation)
  await eventually(
    async () => {
      const [ours, theirs] = [await balance(home()), await balance(host())]
      const peers = await home().client.get<PeerRow[]>('/v1/peers')
      const rows = await host().client.get<PeerRow[]>('/v1/peers')
      return (
        ours === -theirs &&
        [...peers, ...rows].every((row) => row.trouble === undefined) &&
        (await closes(home())).length + (await closes(host())).length > 0
      )
    },
    { what: 'the ledgers are brought together' },
  )
}

async function closes(site: Site): Promise<LedgerEntryRow[]> {
  return (await entriesOf(site)).filter(
    ({ kind, body }) => kind === 'reconcile' && body['side'] === 'close',
  )
}

t('owners are notified when their jobs end, and usage records are exported', async () => {
  const ran = await gridnode(
    'submit',
    '--notify',
    'end',
    '--place',
    'home',
    '--dir',
    home().directory,
    '--',
    'true',
  )
  assert.equal([ran.code, ran.err], [0, ''])
  await paidWork()
  const told = join(folder, 'told')
  const { kind, state } = await eventually(
    () => JSON.parse(readFileSync(told, 'utf8')) as Record<string, string>,
    { what: 'the program of the site has a message' },
  )
  assert.equal([kind, state], ['end', 'done'])
  const invoice = await gridnode('invoice', 'a.example', '-f', 'ur', '--dir', host().directory)
  const records = invoice.out.match(/<urf:UsageRecord>[^]*?<\/urf:UsageRecord>/g) ?? []
  assert.ok(records.length > 0)
  const usage = join(host().directory, 'usage')
  await eventually(
    () => readdirSync(usage).filter((name) => !name.startsWith('.')).length === records.length,
    { what: 'a file for each record' },
  )
  const files = readdirSync(usage).map((name) => readFileSync(join(usage, name), 'utf8'))
  const ids = (text: string): string => /<urf:RecordId>(.*)<\/urf:RecordId>/.exec(text)![1]!
  assert.equal(files.map(ids).toSorted(), records.map(ids).toSorted())
  // Only the host knows the status; the ledger does not record it.
  for (const file of files) assert.match(file, '<urf:Status>completed</urf:Status>')
  const plain = files.map((file) => file.replace(/ *<urf:Status>.*\n/, ''))
  for (const record of records)
    assert.ok(
      plain.some((file) => file.includes(record)),
      record,
    )
})

t(
  'a daemon with a restored database starts only after ledger recover, and its balance is preserved',
  async () => {
    await host().stop()
    const backup = join(folder, 'backup')
    cpSync(join(host().directory, 'db'), backup, { recursive: true })
    await host().start()
    await waitForLinks(federation)
    await paidWork()
    const owed = await balance(host())
    await host().kill()
    rmSync(join(host().directory, 'db'), { recursive: true })
    cpSync(backup, join(host().directory, 'db'), { recursive: true })
    const refused = host().launch()
    assert.ok((await refused.ended) !== 0, 'the daemon does not start')
    assert.match(refused.output(), /restored from a backup[^]*gridnode billing ledger recover/)
    const recovered = await gridnode('ledger', 'recover', '--dir', host().directory)
    assert.equal(recovered.code, 0, recovered.err)
    assert.match(recovered.out, /b\.example is now in epoch 2/)
    await host().start()
    await together()
    await eventually(async () => (await balance(host())) === owed, {
      what: 'nothing that both agreed on is lost',
    })
    await paidWork()
    await verifyLedgers(federation)
  },
)

t("a lost database is rebuilt from the peer's export", async () => {
  const owed = await balance(host())
  const directory = join(folder, 'export-of-a')
  await home().client.post<ExportResponse>('/v1/ledger/export', { directory })
  await host().kill()
  for (const name of ['db', 'db.commits', 'ledger.mark']) {
    rmSync(join(host().directory, name), { recursive: true, force: true })
  }
  const recovered = await gridnode(
    'ledger',
    'recover',
    '--from',
    directory,
    '--dir',
    host().directory,
  )
  assert.equal(recovered.code, 0, recovered.err)
  assert.match(recovered.out, /now in epoch 3/)
  await host().start()
  await together()
  await eventually(async () => (await balance(host())) === owed, { what: 'the balance is back' })
  await paidWork()
  await verifyLedgers(federation)
})

t(
  'after stolen keys are replaced, earlier statements stay valid and new work is paid',
  async () => {
    await host().stop()
    const rotated = await gridnode('ledger', 'rotate', '--dir', host().directory)
    assert.equal(rotated.code, 0, rotated.err)
    assert.match(rotated.out, /keys\/e3\.1/)
    await host().start()
    await waitForLinks(federation)
    await paidWork()
    await verifyLedgers(federation)
    // The report is recomputed from the ledger after all the losses and recoveries.
    const { total } = await host().client.get<ReportResponse>('/v1/report', {
      from: '1970-01',
      until: '9999-12',
      by: 'month',
      scope: 'others',
    })
    assert.equal(BigInt(total.amount), await balance(host()))
  },
)

t('a backup of a running site starts in another directory after ledger recover', async (ctx) => {
  const [copy, moved] = [join(folder, 'copy'), join(folder, 'moved')]
  const work = paidWork()
  const copied = await gridnode('backup', copy, '--dir', host().directory)
  assert.equal([copied.code, copied.err], [0, ''])
  const again = await gridnode('backup', copy, '--dir', host().directory)
  assert.match(again.err, /copy is not empty/)
  await work
  // The copy lacks at least this work.
  await paidWork()
  const owed = await balance(host())
  await host().kill()
  cpSync(copy, moved, { recursive: true })
  const site = siteAt(ctx, 'b.example', moved)
  const early = site.launch()
  assert.ok((await early.ended) !== 0, 'the daemon does not start without recovery')
  assert.match(early.output(), /gridnode billing ledger recover/)
  assert.ok(!existsSync(join(moved, 'keys', 'root.key')), 'the copy does not contain the root key')
  cpSync(join(host().directory, 'keys', 'root.key'), join(moved, 'keys', 'root.key'))
  const recovered = await gridnode('ledger', 'recover', '--dir', moved)
  assert.equal(recovered.code, 0, recovered.err)
  assert.match(recovered.out, /retrieved\s+from\s+the\s+peers\s+\(a\.example\)\s+once/)
  await site.start()
  await eventually(async () => (await balance(site)) === owed, { what: 'the balance is back' })
  await eventually(() =>
    /requesting missing ledger entries from other sites.*a\.example/.test(site.log()),
  )
})
