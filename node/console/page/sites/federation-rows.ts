// What this site sees of another one, put together from the answers about links, offers, accounts
// and payments; and its words.

import { formatDuration } from '../../../../protocol/base/units.ts'
import type { TradeRow } from '../../../http/api/console.ts'
import type { OfferRow, PeerRow } from '../../../http/api/jobs.ts'
import type { LedgerSummary } from '../../../http/api/ledger.ts'
import { grouped, hundredths, sentence } from '../shared/format.ts'
import { usedOfOurs, usedOfTheirs, type Used } from '../shared/limits.ts'
import type { MapSite } from './federation-map.ts'

export interface FederationRow extends MapSite {
  readonly peer: PeerRow
  readonly trade: TradeRow | undefined
  /** Undefined: it has offered nothing lately. */
  readonly coresFree: number | undefined
  /** Microcredits for a core-hour; undefined as above. */
  readonly asks: string | undefined
  /** The fuller one of both limits; undefined: neither may owe the other anything. */
  readonly limit: LimitUse | undefined
}

export interface LimitUse extends Used {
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
        asks: offer?.askedCoreHour,
        limit: pair && limitUse(pair),
      }
    })
    .toSorted((a, b) => (a.site < b.site ? -1 : 1))
}

/** What is owed and held, of what may be owed. */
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

/** `104 free`, `full`, `no link` */
export function roomText({ isLinked, coresFree }: FederationRow): string {
  if (!isLinked) return 'no link'
  return coresFree === undefined
    ? 'offers nothing'
    : coresFree === 0
      ? 'full'
      : `${grouped(coresFree)} free`
}

/** `we owe 88.60`; '' when nobody owes anything. */
export function debtText({ balance }: Pick<FederationRow, 'balance'>): string {
  if (balance === 0n) return ''
  return balance < 0n
    ? `we owe ${hundredths(String(-balance))}`
    : `owes us ${hundredths(String(balance))}`
}

/** Why there is no link, or what else is wrong; '' when all is well. */
export function troubleText({ peer }: Pick<FederationRow, 'peer'>): string {
  if (peer.frozen) return 'There is proof that it lied; it gets no new credit.'
  if (peer.problem) return sentence(peer.problem.text)
  if (peer.state !== 'down') return ''
  const heard =
    peer.offerAgeSeconds === undefined
      ? 'Not heard since this node has started.'
      : `Not heard for ${formatDuration(minutes(peer.offerAgeSeconds))}.`
  const port = peer.addresses.map((address) => /\/tcp\/(\d+)/.exec(address)?.[1]).find(Boolean)
  return `${heard} ${
    port === undefined
      ? 'It has told no address: it has to call this site.'
      : `Does its node run, and is its port ${port} open?`
  }`
}

/** They do not jump while one reads. */
const minutes = (seconds: number): number => (seconds < 60 ? seconds : seconds - (seconds % 60))
