// Tests the comparison of several sites: samples at the same times, and the tariffs that the sites
// have published.

import { marketView } from '../../../../node/views/site/market-view.ts'
import { keyPairFromSeed, sha256, sha256Hex } from '../../../../protocol/base/crypto.ts'
import type { SiteName } from '../../../../protocol/base/ids.ts'
import type { Tables } from '../../../../protocol/base/tables.ts'
import { sealStatement, statementSigner } from '../../../../protocol/rules/ledger/statement.ts'
import { entryKey } from '../../../../protocol/rules/ledger/tables.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('price and load comparison of sites')
const [minuteMs, dayMs] = [60_000, 86_400_000]
const now = 20_000 * dayMs

/** @param minutesAgo the age of each tariff */
function ledger(site: SiteName, minutesAgo: readonly number[]) {
  const notes = new Map<string, string>()
  const tariffs = new Map<string, object>()
  for (const [index, minutes] of minutesAgo.entries()) {
    const sealed = sealStatement(
      {
        e: 1,
        fed: sha256Hex('fed'),
        from: site,
        n: index + 1,
        prev: sha256Hex('before'),
        to: '*',
        at: now - minutes * minuteMs,
        kind: 'tariff',
        task: 0n,
        core_hour: BigInt(index),
        gib_hour: 0n,
        speed_permille: 1_000,
        factor_permille_max: 1_000,
        rounding: 'down',
      } as never,
      statementSigner(site, 1, keyPairFromSeed(sha256(site))),
    )
    if (!sealed.ok) throw new Error(JSON.stringify(sealed.refusal))
    notes.set(entryKey(index), sealed.value.note)
    tariffs.set(sealed.value.sid, { site, index })
  }
  const tables: Tables = new Map([['ledgerTariffs', tariffs]])
  return { tables, store: { get: async (_: string, key: string) => notes.get(key) } }
}

t(
  'samples are averaged per time step, and tariffs published together are shown as one',
  async () => {
    const point = (minutes: number, loadPermille: number) => ({
      epochMs: now - minutes * minuteMs,
      loadPermille,
      coresFree: 1,
      coreHour: '3',
    })
    const own = { callsWon: 1, callsLost: 0, tasksOwn: 2, tasksOfOthers: 0, tasksLost: 0 }
    const history = {
      read: async (site: string) =>
        site === 'a'
          ? { site, stepSeconds: 300, points: [point(20, 100), point(15, 200), point(10, 300)] }
          : undefined,
      readOwn: async () =>
        [20, 15].map((minutes) => ({
          ...own,
          epochMs: now - minutes * minuteMs,
          tasksWaiting: minutes,
        })),
    }
    const parts = { ...ledger('a' as SiteName, [5_000, 12, 11, 5]), history }
    const found = await marketView(parts, { sites: ['a', 'gone'], days: 2 }, now)
    assert.equal(found.stepSeconds, 600)
    assert.equal(found.sites, [
      { site: 'a', points: [point(20, 150), point(10, 300)] },
      { site: 'gone', points: [] },
    ])
    assert.equal(found.own, [
      {
        epochMs: now - 20 * minuteMs,
        tasksWaiting: 20,
        callsWon: 2,
        callsLost: 0,
        tasksOwn: 4,
        tasksOfOthers: 0,
        tasksLost: 0,
      },
    ])
    assert.equal(
      found.tariffs.map(({ index }) => index),
      [2, 3],
      'the oldest tariff was published days ago',
    )
    assert.equal((await marketView(parts, { sites: ['gone'], days: 90 }, now)).tariffs, [])
    const hour = await marketView(parts, { sites: ['a'], days: 2, hours: 1 }, now)
    assert.equal([hour.stepSeconds, hour.sites[0]!.points.length], [300, 3])
  },
)
