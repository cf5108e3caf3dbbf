// Tests the federation view of the console: what a site shows about its peers, and their positions
// in the diagram.

import { federationMap, type MapSite } from '../../../node/console/page/sites/federation-map.ts'
import {
  capacityText,
  debtText,
  federationRows,
  limitUse,
  problemText,
} from '../../../node/console/page/sites/federation-rows.ts'
import type { OfferRow, PeerRow } from '../../../protocol/api/jobs.ts'
import type { LedgerSummary } from '../../../protocol/api/ledger.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('federation view of the console')

const peer = (site: string, more: Partial<PeerRow> = {}): PeerRow => ({
  site,
  state: 'up',
  addresses: [`/dns/${site}.example/tcp/7700`],
  admittedBy: 'a',
  creditGiven: '0',
  creditReceived: '0',
  balance: '0',
  undelivered: 0,
  ...more,
})
const pair: LedgerSummary['pairs'][number] = {
  site: 'b',
  balance: '0',
  weOweLimit: '100000000',
  theyOweLimit: '50000000',
  heldByUs: '0',
  heldByThem: '0',
  claimedByThem: '0',
  claimedByUs: '0',
}

t("each site's row shows its connection state, free cores, price, debt and traded amount", () => {
  const rows = federationRows({
    peers: [
      peer('c', { state: 'down', disconnectedSeconds: 7_275 }),
      peer('gone', { closed: true }),
      peer('b', { balance: '-88600000' }),
    ],
    offers: ['b', 'c'].map(
      (site) => ({ site, coresFree: 1_104, askedCoreHour: '2400000' }) as OfferRow,
    ),
    pairs: [{ ...pair, balance: '-88600000', heldByThem: '2000000' }],
    trade: [{ site: 'b', earned: '1', spent: '2' }],
  })
  assert.equal(
    rows.map(({ site, traded, coresFree, asks }) => ({ site, traded, coresFree, asks })),
    [
      { site: 'b', traded: 3n, coresFree: 1_104, asks: '2400000' },
      // The offer of a site that went down is ignored.
      { site: 'c', traded: 0n, coresFree: undefined, asks: undefined },
    ],
  )
  assert.equal(rows.map(capacityText), ['1,104 cores free', 'not connected'])
  assert.equal(rows.map(debtText), ['we owe 88.60 cr', ''])
  assert.equal(rows.map(problemText), [
    '',
    'Last connected 2h1m ago. Check that its daemon is running and its port 7700 is open.',
  ])
  // Other members pass on offers, so an offer's age says nothing about a connection.
  assert.match(
    problemText({ peer: peer('d', { state: 'down', offerAgeSeconds: 5 }) }),
    "Not connected since this site's daemon started.",
  )
  assert.equal(rows[0]!.limit, { who: 'we', percent: 90, used: 90_600_000n, limit: 100_000_000n })
})

t(
  "used credit is a site's net debt plus its reserved credit, shown as a percentage of its limit",
  () => {
    assert.equal(limitUse({ ...pair, balance: '20000000', heldByUs: '5000000' }), {
      who: 'they',
      percent: 50,
      used: 25_000_000n,
      limit: 50_000_000n,
    })
    assert.equal(limitUse({ ...pair, balance: '20000000', heldByThem: '5000000' })!.who, 'they')
    assert.equal(limitUse({ ...pair, weOweLimit: '0', theyOweLimit: '0' }), undefined)
  },
)

const site = (at: number, more: Partial<MapSite> = {}): MapSite => ({
  site: `site-${String(at).padStart(2, '0')}`,
  traded: BigInt(at),
  balance: 0n,
  isLinked: true,
  ...more,
})

t(
  'the diagram shows the 24 largest sites in name order, and the remaining sites only as a count',
  () => {
    const sites = Array.from({ length: 55 }, (_, at) => site(at))
    for (const isNarrow of [false, true]) {
      const { width, height, places, others } = federationMap('a', sites, isNarrow)
      assert.equal(
        places.map(({ row }) => row.site),
        sites.slice(31).map((one) => one.site),
      )
      assert.equal(others?.count, 31)
      const spots = [...places, others!].map(({ x, y }) => `${x} ${y}`)
      assert.equal(new Set(spots).size, 25, 'each site has a distinct position')
      assert.ok(
        [...places, others!].every(({ x, y }) => x > 0 && x < width && y >= 22 && y <= height - 22),
        'nothing is clipped',
      )
    }
    assert.equal(federationMap('a', sites.slice(0, 24), false).others, undefined)
  },
)

t(
  'in the diagram, a line is wider the more two sites traded, and its arrow points to the creditor',
  () => {
    const rows = [site(1, { balance: -1n }), site(0), site(10, { balance: 1n })]
    const [none, ...paid] = federationMap('a', rows, true).places
    assert.equal([none!.width, ...paid.map(({ width }) => width)], [1.5, 2.55, 12])
    assert.equal(none!.arrow, '')
    const pointsRight = paid.map(({ arrow }) => /l(-?)\d/.exec(arrow)?.[1] === '')
    assert.equal(pointsRight, [true, false])
    assert.ok(federationMap('a', [site(0)], false).places.every(({ width }) => width === 1.5))
  },
)
