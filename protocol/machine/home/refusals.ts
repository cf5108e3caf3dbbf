// Remembers the hosts that gave tasks of a job back, and leaves them out of its next rounds while
// other sites take the job. So one site that is set up wrongly fails no job.

import { clip } from '../../base/clip.ts'
import type { SiteName } from '../../base/ids.ts'
import type { Ranges } from '../../base/ranges.ts'
import { refusalMeaning } from '../../rules/jobs/run.ts'
import type { HomeTranche, Job } from '../model/home-records.ts'
import { taskKey } from '../model/tables.ts'
import type { Turn } from '../model/turn.ts'
import { changeJob, closeContract, openContracts, placeAgain } from './records.ts'

const leftOutMs = 10 * 60_000
const sitesMax = 64

/** [ANNOUNCE-18] Leaves out hosts that returned tasks lately, if the job has any other host. */
export function withoutRefusers<T>(
  turn: Turn,
  job: Job,
  all: readonly T[],
  siteOf: (one: T) => SiteName,
): readonly T[] {
  const others = all.filter((one) => !gaveBack(turn, job, siteOf(one)))
  return others.length > 0 || openContracts(turn, job).length > 0 ? others : all
}

function gaveBack({ now }: Turn, { refusedBy = [] }: Job, host: SiteName): boolean {
  return refusedBy.some(({ site, epochMs }) => site === host && epochMs + leftOutMs > now)
}

/**
 * [RUN-9] Places tasks again that a host returned unstarted. After a refusal that means "not now"
 * the host itself bids less. Any other refusal counts as an attempt only where no other site has
 * bid.
 */
export function placeRefused(
  turn: Turn,
  tranche: HomeTranche,
  tasks: Ranges,
  detail: string,
): void {
  const { view } = turn
  const { host, job: id } = tranche
  const job = view.get('jobs', id)
  const first = tasks[0]?.[0]
  if (!job || first === undefined) return
  // The host does not take now what it has bid for.
  const contract = view.get('homeContracts', tranche.contract)
  if (contract) closeContract(turn, contract)
  const isLater = refusalMeaning(detail) === 'later'
  const isAttempt = !isLater && !othersBid(turn, job, tranche)
  if (!isLater) {
    noteGivenBack(turn, job, host, detail)
    const attempts = view.get('homeTasks', taskKey(id, first))?.attempts ?? 1
    // A job with no other site to ask asks again after growing pauses.
    if (isAttempt) changeJob(turn, id, { idleRounds: attempts })
  }
  placeAgain(turn, id, tasks, `${host} did not start it: ${detail}`, { isAttempt })
}

/** [ANNOUNCE-18] */
export function noteGivenBack(turn: Turn, job: Job, host: SiteName, words: string): void {
  const others = (job.refusedBy ?? []).filter(({ site }) => site !== host)
  const last = { site: host, epochMs: turn.now, words: clip(words, 500) }
  changeJob(turn, job.id, { refusedBy: [...others, last].slice(-sitesMax) })
}

function othersBid(turn: Turn, job: Job, { contract: id, host }: HomeTranche): boolean {
  const named = turn.view.get('homeContracts', id)?.auction
  const key = named === undefined ? undefined : turn.view.get('auctionKeys', named)
  const entries = key === undefined ? {} : (turn.view.get('auctions', key)?.entries ?? {})
  return Object.entries(entries).some(
    ([site, { kind }]) => kind === 'bid' && site !== host && !gaveBack(turn, job, site as SiteName),
  )
}
