// Combines the peer, offer, account and trade data of each site into one row, and formats its
// fields.

import type { TradeRow } from '../../../../protocol/api/console.ts'
import type { OfferRow, PeerRow } from '../../../../protocol/api/jobs.ts'
import type { LedgerSummary } from '../../../../protocol/api/ledger.ts'
import { age, hundredths, message, plural } from '../shared/format.ts'
import { usedOfOurs, usedOfTheirs, type Used } from '../shared/limits.ts'
import type { MapSite } from './federation-map.ts'

export interface FederationRow extends MapSite {
  readonly peer: PeerRow
  readonly trade: TradeRow | undefined
  /** Free cores. Undefined if the site has no recent offer. */
  readonly coresFree: number | undefined
  /** The site is frozen or drained, or accepts guests only later, so its free cores are unusable. */
  readonly isUnavailable: boolean
  /** Price per core-hour in microcredits; undefined if the site has no recent offer. */
  readonly asks: string | undefined
  /** The more heavily used of the two credit limits; undefined if both limits are zero. */
  readonly limit: LimitUse | undefined
}

interface LimitUse extends Used {
  readonly percent: number
  readonly who: 'we' | 'they'
}

export function federationRows({
  peers,
  offers,
  pairs,
  trade,
}: {
  readonly peers: readonly PeerRow[]
  readonly offers: readonly OfferRow[]
  readonly pairs: LedgerSummary['pairs']
  readonly trade: readonly TradeRow[]
}): readonly FederationRow[] {
  const offerOf = new Map(offers.map((row) => [row.site, row]))
  const pairOf = new Map(pairs.map((row) => [row.site, row]))
  const tradeOf = new Map(trade.map((row) => [row.site, row]))
  return peers
    .filter(({ closed }) => !closed)
    .map((peer) => {
      const { site } = peer
      const offer = peer.state === 'down' ? undefined : offerOf.get(site)
      const paid = tradeOf.get(site)
      const pair = pairOf.get(site)
      return {
        site,
        peer,
        trade: paid,
        traded: BigInt(paid?.earned ?? 0) + BigInt(paid?.spent ?? 0),
        balance: BigInt(peer.balance),
        isLinked: peer.state !== 'down',
        coresFree: offer?.coresFree,
        isUnavailable: offer?.frozen === true || offer?.coresPerTaskMax === 0,
        asks: offer?.askedCoreHour,
        limit: pair && limitUse(pair),
      }
    })
    .toSorted((a, b) => (a.site < b.site ? -1 : 1))
}

/** Returns the usage (owed plus reserved) of the more heavily used credit limit. */
export function limitUse(pair: LedgerSummary['pairs'][number]): LimitUse | undefined {
  const uses = (
    [
      ['we', usedOfOurs(pair)],
      ['they', usedOfTheirs(pair)],
    ] as const
  ).flatMap(([who, { used, limit }]): LimitUse[] =>
    limit > 0n ? [{ who, used, limit, percent: Number((used * 100n) / limit) }] : [],
  )
  return uses.toSorted((a, b) => b.percent - a.percent)[0]
}

/** Describes a site's capacity, such as `104 cores free`, `full` or `not connected`. */
export function capacityText({ isLinked, isUnavailable, coresFree }: FederationRow): string {
  if (!isLinked) return 'not connected'
  if (isUnavailable) return 'unavailable'
  return coresFree === undefined
    ? 'no offer'
    : coresFree === 0
      ? 'full'
      : `${plural(coresFree, 'core')} free`
}

/** Describes the balance, such as `we owe 88.60 cr`; '' if it is zero. */
export function debtText({ balance }: Pick<FederationRow, 'balance'>): string {
  if (balance === 0n) return ''
  return balance < 0n ? `we owe ${hundredths(-balance)} cr` : `owes us ${hundredths(balance)} cr`
}

/** Describes why a site is not connected, or any other problem; '' if there is none. */
export function problemText({ peer }: Pick<FederationRow, 'peer'>): string {
  if (peer.frozen) return 'There is evidence of misbehavior; it receives no new credit.'
  if (peer.problem) return message(peer.problem.text)
  if (peer.state !== 'down') return ''
  if (peer.unreachable) return message(peer.unreachable.text)
  const lastSeen =
    peer.disconnectedSeconds === undefined
      ? "Not connected since this site's daemon started."
      : `Last connected ${age(0, peer.disconnectedSeconds * 1_000)} ago.`
  const port = peer.addresses.map((address) => /\/tcp\/(\d+)/.exec(address)?.[1]).find(Boolean)
  return (
    `${lastSeen} ` +
    `${port === undefined ? 'It has no known address, so it must connect to this site.' : `Check that its daemon is running and its port ${port} is open.`}`
  )
}
