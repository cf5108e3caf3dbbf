// Tests the log's periodic statements (heads, local work and snapshots), and when entries may be
// pruned.

import { toHex } from '../../../../protocol/base/crypto.ts'
import { append, emptyFrontier, root } from '../../../../protocol/base/merkle.ts'
import { dayMs } from '../../../../protocol/base/units.ts'
import { digestRetentionDays } from '../../../../protocol/machine/ledger/archiving.ts'
import { historyFor } from '../../../../protocol/machine/ledger/history.ts'
import type { Effect } from '../../../../protocol/machine/model/effects.ts'
import { dayKey, snapshotKey } from '../../../../protocol/machine/model/log-records.ts'
import { dayOf, digestSalt, readDigestRecord } from '../../../../protocol/rules/ledger/digest.ts'
import { loadLedger } from '../../../../protocol/rules/ledger/snapshot.ts'
import { parseStatement, type Statement } from '../../../../protocol/rules/ledger/statement.ts'
import { openHead } from '../../../../protocol/rules/ledger/tables.ts'
import { assert, suite } from '../../../harness.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import { readNow } from '../../../sim/checks/read-now.ts'
import {
  federation,
  dispatch,
  hostTranches,
  meet,
  pass,
  restart,
  runAll,
  submitJob,
  takeAll,
  untilHeardMs,
  view,
  type Site,
  type World,
} from '../pair.ts'

const t = suite('daily ledger statements')

function said<K extends Statement['kind']>(
  site: Site,
  kind: K,
): Extract<Statement, { readonly kind: K }>[] {
  return [...site.cold]
    .filter(([key]) => key.startsWith('ledgerEntries/'))
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .flatMap(([, note]) => {
      const parsed = parseStatement(note as string)
      const { statement } = parsed.ok ? parsed.value : { statement: undefined }
      const isIt = statement?.kind === kind && 'from' in statement && statement.from === site.name
      return isIt ? [statement as Extract<Statement, { readonly kind: K }>] : []
    })
}

/** Advances to shortly after the next midnight, past the site's own scheduled minute. */
function nextDay(world: World, site: Site): void {
  world.nowMs = (dayOf(world.nowMs) + 1) * dayMs + 1_800_000
  dispatch(world, site, { kind: 'woken' })
  site.out.length = 0
}

function runHere(world: World, home: Site, name: string): void {
  submitJob(world, home, jobWith({ place: 'home', inputs: '', inputs_bytes: 0, name }))
  pass(world, 2_000)
  assert.ok(hostTranches(home).length > 0, 'the job runs at its home')
  runAll(world, home)
  takeAll(world, home)
}

function records(site: Site): string[] {
  return [...site.cold]
    .filter(([key]) => key.startsWith('digestRecords/'))
    .filter(([, line]) => line !== undefined)
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .map(([, line]) => line as string)
}

t("a site publishes the usage records of a day's local jobs as one salted Merkle root", () => {
  const [world, home] = federation(2) as [World, Site]
  const today = dayOf(world.nowMs)
  runHere(world, home, 'local')
  const lines = records(home)
  assert.equal(lines.length, 1)
  const one = assert.accepted(readDigestRecord(lines[0]!))
  const [tranche] = hostTranches(home)
  assert.equal([one.user, one.task], ['ada', 0])
  assert.ok(one.ended_ms > one.started_ms)
  if (tranche) assert.equal(one.salt, digestSalt(tranche.salt, 0))
  assert.equal(said(home, 'digest'), [])
  nextDay(world, home)
  const [digest] = said(home, 'digest')
  let frontier = emptyFrontier
  for (const line of lines) frontier = append(frontier, Buffer.from(line)).frontier
  assert.equal([digest?.day, digest?.count, digest?.root], [today, 1, toHex(root(frontier))])
  assert.equal(view(home).get('digestDay', dayKey(today)), undefined)
  nextDay(world, home)
  assert.equal(said(home, 'digest').length, 1, 'a day without local work has no digest')
})

t('work for other sites is left out of the daily digest of local work', () => {
  const [world, home, host] = federation(2) as [World, Site, Site]
  submitJob(world, home, jobWith({ place: 'remote', inputs: '', inputs_bytes: 0 }))
  pass(world, 2_000)
  runAll(world, host)
  takeAll(world, home)
  assert.equal([records(home), records(host)], [[], []])
})

t('the records behind a daily digest are deleted after their retention period', () => {
  const [world, home] = federation(2) as [World, Site]
  runHere(world, home, 'local')
  nextDay(world, home)
  world.nowMs += (digestRetentionDays - 3) * dayMs
  nextDay(world, home)
  assert.equal(records(home).length, 1)
  world.nowMs += 4 * dayMs
  nextDay(world, home)
  assert.equal([records(home), [...view(home).entries('digests')]], [[], []])
})

t('a site publishes the ledger checkpoints that it has stored for other sites once a day', () => {
  const [world, a, b] = federation(2) as [World, Site, Site]
  const origin = `${b.name}/gridnode/${a.self.federation.slice(0, 16)}/e1`
  const head = { origin, size: 3, root: 'ab'.repeat(32) as never }
  a.tables.set(
    'heads',
    new Map([
      [
        origin,
        {
          ...head,
          site: b.name,
          note: '',
          seenEpochMs: world.nowMs,
        },
      ],
    ]),
  )
  nextDay(world, a)
  assert.equal(
    said(a, 'heads').map(({ heads }) => heads),
    [[head]],
  )
  dispatch(world, a, { kind: 'started', addresses: [] })
  pass(world, 180_000, () => true)
  assert.equal(said(a, 'heads').length, 1)
})

t('300 checkpoints of other sites are published over two days, in four statements a day', () => {
  const [world, a] = federation(2) as [World, Site]
  const heads = new Map(
    Array.from({ length: 300 }, (_, at) => {
      const origin = `s${String(at).padStart(3, '0')}.example/gridnode/${'0'.repeat(16)}/e1`
      return [
        origin,
        {
          origin,
          site: a.name,
          size: at + 1,
          root: 'ab'.repeat(32),
          note: '',
          seenEpochMs: 0,
        },
      ]
    }),
  )
  const seen = new Set<string>()
  for (const days of [1, 2]) {
    a.tables.set('heads', new Map(heads))
    nextDay(world, a)
    const all = said(a, 'heads')
    assert.equal(all.length, 4 * days)
    for (const { heads: some } of all) for (const { origin } of some) seen.add(origin)
  }
  assert.equal(seen.size, 300)
})

t(
  '[DAY-1] a restarted site defers daily statements until peers report their sequence numbers',
  () => {
    const [world, a, b] = federation(2) as [World, Site, Site]
    runHere(world, a, 'local')
    restart(world, a)
    nextDay(world, a)
    assert.equal(said(a, 'digest'), [])
    dispatch(world, a, { kind: 'snapshotRequested', request: 'r' })
    assert.ok(a.effects.some((one) => one.kind === 'answer' && one.answer.kind === 'refused'))
    meet(world, a, b)
    pass(world, 61_000)
    assert.equal(said(a, 'digest').length, 1)
  },
)

t('a peer that requests pruned ledger entries is notified that they were pruned', () => {
  const [world, a, b] = federation(2) as [World, Site, Site]
  const asked = {
    kind: 'sendHistory',
    to: b.name,
    issued: { e: 1, n: 0 },
    received: { e: 1, n: 0 },
    cursor: '',
  } as const
  const told = () =>
    readNow(historyFor(view(a), asked), ({ table, key }) => a.cold.get(`${table}/${key}`))
  const before = told()
  assert.equal([before.pruned, before.issued_end, before.received_end], [0, 1, 1])
  assert.ok(before.received.length > 0)
  for (const key of a.cold.keys()) if (key.startsWith('ledgerEntries/')) a.cold.delete(key)
  const after = told()
  assert.equal([after.pruned, after.issued, after.received], [1, [], []])
  // New contracts still refer to the site's own tariff.
  assert.equal(
    after.publics,
    before.publics.filter((note) => note.startsWith('gridnode/v1/tariff') && note.includes(a.name)),
  )
  assert.equal([after.issued_end, after.received_end], [0, 0])
  assert.ok(world)
})

function snapshotted(world: World, site: Site): { size: number; text: string } {
  pass(world, untilHeardMs)
  const effects = dispatch(world, site, { kind: 'snapshotRequested', request: 's' })
  const stored = effects.find((one) => one.kind === 'storeSnapshot')
  assert.ok(stored)
  return stored as Extract<Effect, { kind: 'storeSnapshot' }>
}

t(
  '[LEDGER-15] a snapshot statement records the ledger state immediately before that statement',
  () => {
    const [world, a] = federation(2) as [World, Site]
    const { frontier } = openHead(view(a))
    const { size, text } = snapshotted(world, a)
    assert.equal(size, frontier.size)
    const [statement] = said(a, 'snapshot')
    assert.equal(
      [statement?.size, statement?.state],
      [size, assert.accepted(loadLedger(text)).state],
    )
    assert.equal(view(a).get('snapshots', snapshotKey(size))?.state, statement?.state)
  },
)

t('[DAY-2] only entries that precede both a snapshot and a reconciliation can be pruned', () => {
  const [world, a, b] = federation(2) as [World, Site, Site]
  const ask = (below: number, snapshot: number): Effect | undefined =>
    dispatch(world, a, {
      kind: 'pruneRequested',
      request: 'p',
      below,
      snapshot,
      sites: [b.name],
    }).find((one) => one.kind === 'answer')
  const detail = (effect: Effect | undefined): string =>
    effect?.kind === 'answer' && 'detail' in effect.answer ? effect.answer.detail : ''
  assert.match(detail(ask(2, 5)), /no snapshot/)
  const { size } = snapshotted(world, a)
  assert.match(detail(ask(size + 1, size)), /no snapshot/)
  assert.match(detail(ask(2, size)), /never reconciled/)
  const key = [a.name, b.name].sort().join('+')
  const reconciled = { sid: 'ab'.repeat(32), index: 1, state: 'cd'.repeat(32), atEpochMs: 1 }
  a.tables.set('ledgerReconciled', new Map([[key, reconciled]]))
  assert.match(detail(ask(2, size)), /last reconciled at entry 1/)
  a.tables.set('ledgerReconciled', new Map([[key, { ...reconciled, index: 2 }]]))
  assert.equal(detail(ask(2, size)), '2')
  assert.equal(view(a).get('pruned', 'own')?.isDone, false)
  // After a crash that precedes the deletion, the entries are deleted at the next start.
  const effects = dispatch(world, a, { kind: 'started', addresses: [] })
  assert.ok(effects.some((one) => one.kind === 'dropEntries' && one.below === 2))
  dispatch(world, a, { kind: 'entriesDropped', below: 2 })
  assert.equal(view(a).get('pruned', 'own')?.isDone, true)
  assert.ok(
    !dispatch(world, a, { kind: 'started', addresses: [] }).some(
      (one) => one.kind === 'dropEntries',
    ),
  )
})

t('[DAY-2] a site whose only partner is retired takes a snapshot and prunes', () => {
  const [world, a, b] = federation(2) as [World, Site, Site]
  const begun = { epochMs: world.nowMs - 60_000, isNew: false, heardEpochMs: 0 }
  a.tables.set('begun', new Map([['own', begun]]))
  dispatch(world, a, { kind: 'snapshotRequested', request: 's' })
  assert.equal(said(a, 'snapshot'), [])
  a.tables.set('departed', new Map([[b.name, { kind: 'retired', sinceEpochMs: world.nowMs }]]))
  dispatch(world, a, { kind: 'snapshotRequested', request: 's' })
  const snapshot = said(a, 'snapshot')[0]!.size
  dispatch(world, a, { kind: 'pruneRequested', request: 'p', below: 2, snapshot, sites: [b.name] })
  assert.equal(view(a).get('pruned', 'own')?.below, 2)
})
