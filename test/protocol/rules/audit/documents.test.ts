// Tests private documents against commitments. Each kind opens the commitment that contains its
// hash, and its content must match the statement.

import { sha256Hex } from '../../../../protocol/base/crypto.ts'
import {
  formatDocument,
  openDocuments,
  readDocument,
  type PrivateDocument,
} from '../../../../protocol/rules/audit/documents.ts'
import { openReplay } from '../../../../protocol/rules/audit/replay.ts'
import { meterCommitment, unstartedTask } from '../../../../protocol/rules/jobs/run.ts'
import { checkNow } from '../../../../protocol/rules/ledger/entry.ts'
import { trancheCommitment } from '../../../../protocol/rules/market/contract.ts'
import { assert, suite } from '../../../harness.ts'
import {
  agreedDeal,
  federation,
  heldInput,
  holdInput,
  must,
  offerInput,
  say,
  tell,
  usageInput,
  view,
  type TestSite,
} from '../ledger/sites.ts'

const t = suite('audit of off-ledger records')

const salt = '11'.repeat(16)
const report = (task: number, core_s: number) =>
  ({ ...unstartedTask, task, state: 'ended', how: 'exited', started_ms: 1, core_s }) as const

function audited(at: TestSite, documents: readonly PrivateDocument[]) {
  const read = documents.map((one) => must(readDocument(formatDocument(one))))
  const replay = openReplay(at.name, checkNow, { documents: openDocuments(read) })
  const findings = [...view(at).entries('ledgerEntries')].flatMap(([, note]) =>
    replay.leaf(Buffer.from(note)),
  )
  return {
    findings: findings.map(({ index, rule, detail }) => `${index} ${rule} ${detail}`),
    opened: read.map(({ hash }) => replay.summary()?.opened.has(hash)),
  }
}

function world(tasks: string, meterCoreSeconds: number) {
  const [home, host] = federation('home.example', 'host.example') as [TestSite, TestSite]
  const deal = agreedDeal(home, host)
  const tranche = { kind: 'tranche', salt, tasks } as const
  const doc = trancheCommitment({ salt, tasks })
  const hold = tell(home, host, holdInput(deal, 1_000, { tasks: 2, doc })).sid
  tell(host, home, heldInput(deal, hold))
  const meter = { kind: 'meter', salt, reports: [report(1, meterCoreSeconds)] } as const
  say(host, {
    ...usageInput(deal, hold, { amount: 277, core_s: 1, final: 1 }),
    meter: meterCommitment(salt, meter.reports),
  } as Parameters<typeof say>[1])
  return { home, host, deal, tranche, meter }
}

t('task lists, usage records and bids are matched to their hashes in the ledger', () => {
  const { host, home, deal, tranche, meter } = world('1-2', 1)
  const bid = { kind: 'bid', note: 'a bid\n' } as const
  tell(home, host, offerInput(host, deal.tariff, { bid: sha256Hex(bid.note) }))
  assert.equal(audited(host, [tranche, meter, bid]), { findings: [], opened: [true, true, true] })
})

t('a record with a different salt or content matches no hash in the ledger', () => {
  const { host, tranche, meter } = world('1-2', 1)
  const others = [
    { ...tranche, salt: '22'.repeat(16) },
    { ...tranche, tasks: '1-3' },
    { ...meter, salt: '22'.repeat(16) },
  ]
  assert.equal(audited(host, others), { findings: [], opened: [false, false, false] })
})

t('a record that contradicts its ledger statement is reported', () => {
  const { host, tranche, meter } = world('1-3', 0)
  const entries = [...view(host).entries('ledgerEntries')].map(([, note]) => note)
  const at = (kind: string): number =>
    entries.findIndex((note) => note.startsWith(`gridnode/v1/${kind}\n`))
  assert.equal(audited(host, [tranche, meter]).findings, [
    `${at('hold')} I13 its tranche document does not match: the hold is ` +
      `for 2 tasks, but the document ` +
      'lists 1-3',
    `${at('usage')} I13 its meter document does not match: claimed core_s ` +
      `is 1, but the reports total 0`,
  ])
})

t('an input line that is not a valid job, bid, task list or usage record is rejected', () => {
  for (const [line, said] of [
    ['', /not JSON/],
    ['{"kind":"other"}', /expected one of job, bid, tranche, meter/],
    [`{"kind":"tranche","salt":"${salt}","tasks":"1", "x":1}`, /not canonical/],
    ['{"kind":"job","note":"x"}', /invalid job: no empty line/],
    [`{"kind":"tranche","salt":"11","tasks":"1"}`, /16 bytes in hexadecimal/],
  ] as const) {
    const read = readDocument(line)
    assert.ok(!read.ok)
    assert.match(read.refusal.detail, said)
  }
})
