// Computes the cost of a task at the sites where it could run with more credit [SLICE-1].

import type { JobId, SiteName } from '../../../base/ids.ts'
import type { JobDocument } from '../../../rules/jobs/job.ts'
import { checkResources, needsOf } from '../../../rules/jobs/needs.ts'
import { currentPriceOf, offerResources, type ClusterOffer } from '../../../rules/market/offer.ts'
import { pricedTask } from '../../../rules/market/prices.ts'
import { documentNow } from '../../model/current-job.ts'
import type { Job } from '../../model/home-records.ts'
import { auctionKey } from '../../model/tables.ts'
import type { Turn } from '../../model/turn.ts'
import { taskCapOf } from './task-cap.ts'

interface Reader {
  readonly view: Pick<Turn['view'], 'get' | 'entries'>
  readonly self: Pick<Turn['self'], 'site'>
  readonly now: number
}

/**
 * Returns the offers of sites that the last round excluded only for lack of credit, and of sites
 * with an open contract for the job.
 */
export function offersUnpaid({ view, self }: Reader, job: Job): readonly ClusterOffer[] {
  const { entries = {}, unnamed = {} } = view.get('auctions', auctionKey(job.id, job.round)) ?? {}
  const hosts = new Set<SiteName>()
  for (const id of job.contracts) {
    const contract = view.get('homeContracts', id)
    if (contract?.open && contract.host !== self.site) hosts.add(contract.host)
  }
  for (const [site, entry] of Object.entries(entries)) {
    if (entry.kind === 'unfit' && entry.reason === 'credit') hosts.add(site as SiteName)
  }
  if (!('credit' in unnamed)) {
    return [...hosts].flatMap((site) => view.get('offers', site)?.offer ?? [])
  }
  // With very many sites, the round records only a count and not their names.
  const document = documentNow(view, job.id)!
  return [...view.entries('offers')]
    .map(([, { offer }]) => offer)
    .filter(
      (offer) =>
        hosts.has(offer.site) ||
        (offer.site !== self.site && !entries[offer.site] && couldRun(offer, document)),
    )
}

/** Returns the lowest nonzero task cost among these offers, or 0 if there is none. */
export function cheapestTask(
  { view, self, now }: Reader,
  id: JobId,
  offers: readonly ClusterOffer[],
): bigint {
  const document = documentNow(view, id)!
  const caps = offers
    .map((offer) => {
      const { rates, factorPermille } = currentPriceOf(offer, pricedTask(self.site, document), now)
      return taskCapOf(document, rates, factorPermille)
    })
    .filter((cap) => cap > 0n)
  const [first = 0n, ...others] = caps
  return others.reduce<bigint>((least, cap) => (cap < least ? cap : least), first)
}

function couldRun(offer: ClusterOffer, document: JobDocument): boolean {
  const { cores, memory_mib, sites, walltime_seconds: walltime } = document
  return (
    (sites.length === 0 || sites.includes(offer.site)) &&
    walltime <= offer.walltime_seconds_max &&
    checkResources({ cores, memory_mib, needs: needsOf(document) }, offerResources(offer)).ok
  )
}
