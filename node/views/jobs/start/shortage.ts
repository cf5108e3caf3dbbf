// Determines from the latest offers what a waiting job lacks at its site, and which site could start
// it if --sites allowed that.

import type { StartEstimate } from '../../../../protocol/api/jobs.ts'
import { auctionRequestFor } from '../../../../protocol/machine/home/auction-request.ts'
import { beginPass } from '../../../../protocol/machine/home/queue/pass.ts'
import { siteJudge } from '../../../../protocol/machine/home/shortlist.ts'
import type { Job } from '../../../../protocol/machine/model/home-records.ts'
import { beginTurn } from '../../../../protocol/machine/model/turn.ts'
import type { JobDocument } from '../../../../protocol/rules/jobs/job.ts'
import type { ClusterOffer } from '../../../../protocol/rules/market/offer.ts'
import { viewOf } from '../../../loop/tables.ts'
import type { ForecastSource } from './forecast.ts'

export function withShortage(
  { tables, self }: ForecastSource,
  job: Job,
  start: StartEstimate,
  now: number,
): StartEstimate {
  const turn = beginTurn(self, viewOf(tables), now)
  const request = auctionRequestFor(turn, job)
  const { document } = request
  const site = start.site ?? (document.sites.length === 1 ? document.sites[0] : undefined)
  const hosts = [...beginPass(turn).hosts.values()]
  const offer = hosts.find((host) => host.site === site)?.offer
  const shortage = offer && shortageAt(offer, document)
  if (!shortage) return start
  if (document.sites.length === 0) return { ...start, shortage }
  const judge = siteJudge(turn, { ...request, document: { ...document, sites: [] } })
  const free = hosts.find((host) => {
    if (document.sites.includes(host.site) || shortageAt(host.offer, document)) return false
    const judged = judge(host.stored)
    return judged !== undefined && !judged.why
  })
  return { ...start, shortage, ...(free && { freeSite: free.site }) }
}

function shortageAt(offer: ClusterOffer, document: JobDocument): StartEstimate['shortage'] {
  const resources = [
    ['gpus', document.gpus ?? 0, offer.gpus_free ?? 0, offer.gpus_total ?? 0],
    ['cores', document.cores, offer.cores_idle, offer.cores_total],
    ['memory', document.memory_mib, offer.memory_mib_free, offer.memory_mib_total],
  ] as const
  return resources
    .map(([resource, needed, free, total]) => ({ site: offer.site, resource, needed, free, total }))
    .find(({ needed, free }) => needed > free)
}
