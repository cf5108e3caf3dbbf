// Tests the series of quotes for a rental against scripted rounds.

import { searchRentals, type RentalSearch } from '../../../node/api/rental-quotes.ts'
import type { QuotedSite } from '../../../protocol/api/quotes.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('search for rental start times')

const now = Date.UTC(2030, 0, 18, 12, 0, 20)
const at = (minute: number): number => now - 20_000 + minute * 60_000

interface Round {
  /** The cost of each plan, by its sites. */
  readonly plans?: Readonly<Record<string, number>>
  readonly sites: readonly QuotedSite[]
}

const bid = (site: string, next?: number): QuotedSite => ({
  site,
  verdict: 'bid',
  ...(next !== undefined && { nextEpochMs: at(next) }),
})

async function search(
  from: number,
  until: number,
  roundAt: (minute: number) => Round,
  machines: RentalSearch['machines'] = [],
) {
  const rounds: [minute: number, sites: readonly string[] | undefined][] = []
  const result = await searchRentals(
    {
      now: () => now,
      sleep: async () => {},
      async round(start, called) {
        const minute = Math.floor((start - at(0)) / 60_000)
        rounds.push([minute, called])
        const { plans = {}, sites } = roundAt(minute)
        const rows = Object.entries(plans).map(([names, cost], index) => ({
          number: index + 1,
          sites: names.split('+').map((site) => ({ site, tasks: 1 })),
          startsEpochMs: start,
          doneEpochMs: start + 3_600_000,
          atMost: String(cost),
        }))
        const rest = { key: '', madeEpochMs: now, tasks: 2, budget: '999', shown: 0, all: 0 }
        return ok({ ...rest, plans: rows, sites })
      },
    },
    { earliestEpochMs: at(from), latestEpochMs: at(until), machines },
  )
  const quote = assert.accepted(result)
  const lines = quote.plans.map(
    ({ number, sites, startEpochMs, atMost }) =>
      `${number} ${sites.map(({ site }) => site).join('+')} ${(startEpochMs - at(0)) / 60_000} ${atMost}`,
  )
  return { quote, rounds, lines, minutes: rounds.map(([minute]) => minute) }
}

t(
  '[RENT-5] each round tries the next start that any site offers; only earlier or cheaper plans are listed',
  async () => {
    const script: Record<number, Round> = {
      10: { plans: { 'b+c': 320 }, sites: [bid('b', 120), bid('c', 30)] },
      30: { plans: { 'b+c': 320, c: 400 }, sites: [bid('b', 120), bid('c')] },
      120: { plans: { b: 128, c: 400 }, sites: [bid('b', 601), bid('c')] },
    }
    const { lines, minutes, quote } = await search(10, 600, (minute) => script[minute]!)
    assert.equal(minutes, [10, 30, 120])
    assert.equal(lines, ['1 b+c 10 320', '2 c 30 400', '3 b 120 128'])
    assert.equal(quote.resumeEpochMs, undefined)
  },
)

t('[RENT-5] stops 16 rounds after the first plan, and reports how far it searched', async () => {
  const { minutes, quote, lines } = await search(10, 600, (minute) => ({
    ...(minute >= 74 && { plans: { b: 5 } }),
    sites: [bid('b', minute + 1)],
  }))
  assert.equal(lines, ['1 b 74 5'])
  assert.equal([minutes.length, quote.lastStartEpochMs, quote.resumeEpochMs], [80, at(89), at(90)])
  const endless = await search(10, 600, (minute) => ({ sites: [bid('b', minute + 1)] }))
  assert.equal([endless.minutes.length, endless.quote.resumeEpochMs], [256, at(266)])
  const stuck = await search(10, 600, () => ({ sites: [bid('b', 10)] }))
  assert.equal(stuck.minutes, [10])
})

t('the earliest start offered leaves the user at least a minute to book it', async () => {
  const round = (): Round => ({ plans: { b: 5 }, sites: [bid('b')] })
  assert.equal((await search(0, 600, round)).lines, ['1 b 2 5'])
  assert.equal((await search(0, 1, round)).minutes, [0])
})

t('an unresponsive site is queried only in the first round, and is still reported', async () => {
  const silent: QuotedSite = { site: 'c', verdict: 'silent' }
  const excluded: QuotedSite = { site: 'c', verdict: 'unfit', reason: 'placement' }
  const { rounds, quote } = await search(10, 600, (minute) => ({
    sites: minute === 10 ? [bid('b', 20), silent] : [bid('b'), excluded],
  }))
  assert.equal(rounds, [
    [10, undefined],
    [20, ['b']],
  ])
  assert.equal(quote.sites, [bid('b'), silent])
})

t('[RENT-5] a search for a common start skips to the named site that is free last', async () => {
  const machines = ['b', 'c'].map((site) => ({ site: site as SiteName, count: 1 }))
  const round = (minute: number): Round =>
    minute < 500
      ? { sites: [bid('b', minute + 1), bid('c', 500)] }
      : { plans: { 'b+c': 5 }, sites: [bid('b'), bid('c')] }
  assert.equal((await search(10, 600, round, machines)).minutes, [10, 500])
})

t('[RENT-16] repeats a round while a host reads its calendar, but not forever', async () => {
  const reading: Round = {
    sites: [{ ...bid('b', 11), verdict: 'refused', reason: 'scheduler_unknown' }],
  }
  const script = [reading, reading, { plans: { b: 5 }, sites: [bid('b')] }]
  assert.equal((await search(10, 10, () => script.shift()!)).lines, ['1 b 10 5'])
  assert.equal((await search(10, 10, () => reading)).minutes.length, 21)
})
