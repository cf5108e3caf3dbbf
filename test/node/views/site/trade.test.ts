// Tests the totals that sites have paid one another in the last 30 days, and the date on which each
// became a member.

import { openTrade } from '../../../../node/views/site/trade.ts'
import { keyPairFromSeed, sha256, sha256Hex } from '../../../../protocol/base/crypto.ts'
import type { FederationId, Sid, SiteName } from '../../../../protocol/base/ids.ts'
import type { Tables } from '../../../../protocol/base/tables.ts'
import type { Microcredits } from '../../../../protocol/base/units.ts'
import { sealStatement, statementSigner } from '../../../../protocol/rules/ledger/statement.ts'
import { entryKey, publicKey } from '../../../../protocol/rules/ledger/tables.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('totals of payments between sites')
const [a, b, c] = ['a', 'b', 'c'] as SiteName[] as [SiteName, SiteName, SiteName]
const dayMs = 86_400_000
const now = 20_000 * dayMs + 5
const hash = (name: string): Sid => sha256Hex(name) as Sid

/** Returns the log of site a, as its database stores it, and records which entries are read. */
function logOfA() {
  const notes: string[] = []
  const numbers = new Map<string, number>()
  const read: string[] = []
  const tables: Tables = new Map([
    ['members', new Map([a, b, c].map((site) => [site, { site }]))],
    ['ledgerHead', new Map([['head', { frontier: { size: 0 } }]])],
    ['ledgerAdmissions', new Map()],
    ['ledgerPublics', new Map()],
  ])
  return {
    tables,
    read,
    store: {
      get: async (table: string, key: string) =>
        table === 'ledgerNumbers' ? numbers.get(key) : notes[Number(key)],
      async *range(_: string, from: string, to: string) {
        read.push(`${Number(from)}-${Number(to)}`)
        for (let at = Number(from); at < Number(to); at++) yield [entryKey(at), notes[at]] as const
      },
    },
    say(from: SiteName, daysAgo: number, input: object): Sid {
      const n = notes.length + 1
      const key = keyPairFromSeed(sha256(from))
      const sealed = sealStatement(
        {
          e: 1,
          fed: hash('fed') as never as FederationId,
          from,
          n,
          prev: hash('before'),
          at: now - daysAgo * dayMs,
          ...input,
        } as never,
        statementSigner(from, 1, key),
      )
      if (!sealed.ok) throw new Error(JSON.stringify(sealed.refusal))
      numbers.set(publicKey(from, 1, n), notes.length)
      notes.push(sealed.value.note)
      tables.get('ledgerHead')!.set('head', { frontier: { size: notes.length } })
      tables.get('ledgerPublics')!.set(publicKey(from, 1, n), { sid: sealed.value.sid })
      return sealed.value.sid
    },
  }
}

const accept = (to: SiteName, hold: string, amount: number, final: 0 | 1 = 1): object => ({
  kind: 'accept',
  to,
  hold: hash(hold),
  usage: hash('usage'),
  final,
  amount: BigInt(amount) as Microcredits,
})

t('sums the payments of the last 30 days, and reads each ledger entry only once', async () => {
  const log = logOfA()
  const trade = openTrade({ ...log, own: a })
  assert.equal(
    (await trade.summarize(now)).rows.map(({ site, earned, spent }) => [site, earned, spent]),
    [
      ['b', '0', '0'],
      ['c', '0', '0'],
    ],
  )
  log.say(a, 30, accept(b, 'old', 1_000))
  log.say(a, 31, accept(b, 'in parts', 100, 0))
  log.say(a, 29, accept(b, 'in parts', 130, 0))
  log.say(a, 3, accept(b, 'in parts', 150))
  log.say(b, 2, accept(a, 'theirs', 7))
  log.say(b, 1, accept(a, 'theirs too', 8))
  const { fromEpochMs, rows } = await trade.summarize(now)
  assert.equal(fromEpochMs, (20_000 - 29) * dayMs)
  assert.equal(rows, [
    { site: b, earned: '15', spent: '50' },
    { site: c, earned: '0', spent: '0' },
  ])
  log.say(c, 0, accept(a, 'new', 1))
  assert.equal((await trade.summarize(now)).rows[1], { site: c, earned: '1', spent: '0' })
  log.say(a, 0, accept(c, 'ours', 5))
  assert.equal(await trade.today(now), { earned: 1n, spent: 5n }, "only today's entries count")
  assert.equal(await trade.today(now + dayMs), { earned: 0n, spent: 0n })
  assert.equal(log.read, ['0-6', '6-7', '7-8'])
  assert.equal((await trade.summarize(now + 28 * dayMs)).rows[0]!.earned, '8', 'days end')
})

t('ledger entries read before a disk error are not counted twice on the retry', async () => {
  const log = logOfA()
  log.say(a, 2, accept(b, 'first', 3))
  log.say(a, 1, accept(b, 'second', 4))
  let isBroken = true
  const trade = openTrade({
    ...log,
    own: a,
    store: {
      ...log.store,
      async *range(...asked: [string, string, string]) {
        for await (const entry of log.store.range(...asked)) {
          yield entry
          if (isBroken) throw new Error('the disk does not answer')
        }
      },
    } as never,
  })
  await assert.rejects(() => trade.summarize(now), /does not answer/)
  isBroken = false
  assert.equal((await trade.summarize(now)).rows[0]!.spent, '7')
})

t('ledger entries older than the 30-day period are not read', async () => {
  const log = logOfA()
  for (let at = 0; at < 40; at++) log.say(a, 100 - at, accept(b, `old ${at}`, 1))
  log.say(a, 1, accept(b, 'new', 5))
  assert.equal((await openTrade({ ...log, own: a }).summarize(now)).rows[0]!.spent, '5')
  assert.equal(log.read, ['40-41'])
})

t("a site's membership date is the date of its admission in the ledger", async () => {
  const log = logOfA()
  log.say(a, 9, accept(b, 'first', 1))
  const policy = log.say(a, 8, {
    kind: 'policy',
    to: '*',
    about: 'admit',
    admit: b,
    root: hash('root'),
    genesis: hash('genesis'),
  })
  log.tables.get('ledgerAdmissions')!.set(b, { site: b, policy })
  log.tables.get('ledgerAdmissions')!.set(c, { site: c, policy: '' })
  const { rows } = await openTrade({ ...log, own: a }).summarize(now)
  assert.equal(
    rows.map(({ sinceEpochMs }) => sinceEpochMs),
    [now - 8 * dayMs, now - 9 * dayMs],
  )
})
