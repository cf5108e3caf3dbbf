// Ranks the bids of a closed round, opens contracts with the winners and commits tasks to them.

import { sha256Hex } from '../../base/crypto.ts'
import { contractIdOf, type JobId, type SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import { rangesSize } from '../../base/ranges.ts'
import { zeroMicrocredits, type Microcredits } from '../../base/units.ts'
import {
  allot,
  rankBids,
  withoutLongQueues,
  withoutQueueSlots,
  type RankedBid,
} from '../../rules/market/award.ts'
import { type Bid } from '../../rules/market/bid.ts'
import { termsFor } from '../../rules/market/contract.ts'
import { issue, outboxFull } from '../ledger/delivery.ts'
import { isFrozen } from '../ledger/evidence.ts'
import type { AuctionEntry, HomeContract, Job } from '../model/home-records.ts'
import { change, count, type Turn } from '../model/turn.ts'
import { inTimeFirst, withinConstraints } from './constraints.ts'
import { queuesAtHome } from './copies/home-first.ts'
import { withoutRefusers } from './failures/refusers.ts'
import { completePlan, wantsPlan } from './job-plan.ts'
import { lateBids, slowTransfer } from './locality/late-starters.ts'
import { contractPrices } from './prices/contract-prices.ts'
import { ownPrice } from './prices/local-price.ts'
import { backlogExclusion, hasTurn, withinOrder } from './queue/rounds.ts'
import {
  atOnceLeft,
  budgetLeft,
  changeJob,
  closeContract,
  documentOf,
  openContracts,
  payableAt,
} from './records.ts'
import { rankOf } from './shortlist.ts'
import { withinSiteLimit } from './site-limit.ts'
import { commitTasks } from './tranches.ts'

/** Maximum number of open contracts of one job with one host. */
const contractsPerHostMax = 4

export function setEntry(turn: Turn, key: string, site: SiteName, entry: AuctionEntry): void {
  const auction = turn.view.get('auctions', key)
  if (!auction) return
  change(turn, 'auctions', key, { entries: { ...auction.entries, [site]: entry } })
}

/** [AWARD-4] Awards the tasks that a winner declined to the next best bid that is still valid. */
export function awardNext(turn: Turn, contract: HomeContract, reason: string): void {
  const key = turn.view.get('auctionKeys', contract.auction)
  const auction = key === undefined ? undefined : turn.view.get('auctions', key)
  const job = turn.view.get('jobs', contract.job)
  if (!key || !auction || !job) return
  setEntry(turn, key, contract.host, { kind: 'withdrew', reason })
  if (job.state.kind !== 'open' || auction.told || job.rental) return
  if (hasTurn(turn, job)) award(turn, key, job)
}

/** Returns the number of tasks awarded. */
export function award(turn: Turn, key: string, job: Job): number {
  const auction = turn.view.get('auctions', key)!
  const bids: RankedBid[] = []
  const offered = new Map<string, Bid>()
  for (const [site, entry] of Object.entries(auction.entries)) {
    if (entry.kind !== 'bid' || entry.awarded > 0 || entry.expiresEpochMs <= turn.now) continue
    if (entry.copies) continue
    const allowed = withinConstraints(turn, job.id, entry)
    offered.set(site, allowed.bid)
    const bid = wantsPlan(turn, job) ? allowed.bid : withinOrder(turn, job, allowed.bid)
    const leftOut = allowed.leftOut ?? (bid.slots + bid.queue_slots === 0 && backlogExclusion)
    if (leftOut) setEntry(turn, key, site as SiteName, { ...entry, leftOut })
    if (leftOut || isFrozen(turn.view, bid.host)) continue
    bids.push(rankedBid(turn, job.id, { ...entry, bid }))
  }
  const able = withoutRefusers(turn, job, bids, ({ bid }) => bid.host)
  const document = documentOf(turn, job.id)
  const all = inTimeFirst(turn, document, rankBids(document.policy, able))
  const tasks = Math.min(rangesSize(job.waiting), atOnceLeft(turn, job))
  const plan = wantsPlan(turn, job)
    ? completePlan(turn, job, turn.view.get('auctions', key)!.entries)
    : undefined
  const allowed = plan ? all : withinSiteLimit(turn, job, all)
  const late = plan ? [] : lateBids(turn, job, allowed)
  const ranked = allowed.filter((one) => !late.includes(one))
  const isPatient =
    document.policy === 'cheapest' || ranked.some(({ taskCap }) => taskCap > budgetLeft(turn, job))
  const usable = auction.hasMoreSites
    ? ranked.map(withoutQueueSlots)
    : isPatient
      ? ranked
      : withoutLongQueues(ranked)
  const shares = plan ?? allot(usable, tasks, budgetLeft(turn, job), document.policy)
  const winner = ranked.find(({ bid }) => bid.host === shares[0]?.host)
  const allotments = new Map(
    winner && queuesAtHome(turn, job, ranked, winner)
      ? [[turn.self.site, 1]]
      : shares.map((one) => [one.host, one.tasks]),
  )
  let placed = 0
  ranked.forEach((entry, at) => {
    const { host } = entry.bid
    const wanted = allotments.get(host) ?? 0
    // The contract has all slots of the bid, since the job's place in the order may improve.
    const whole = { ...entry, bid: offered.get(host)! }
    const contract =
      wanted > 0 ? openContractWith(turn, job.id, whole, plan && { planned: wanted }) : undefined
    const slots = plan ? entry.bid.slots || entry.bid.queue_slots : wanted
    const awarded = contract ? commitTasks(turn, contract.id, Math.min(wanted, slots)) : 0
    placed += awarded
    const old = turn.view.get('auctions', key)!.entries[host]
    if (old?.kind !== 'bid') return
    const { leftOut: _, ...bid } = old
    setEntry(turn, key, host, { ...bid, rank: at + 1, awarded })
  })
  for (const excluded of all.filter((one) => !ranked.includes(one))) {
    const { host } = excluded.bid
    const old = turn.view.get('auctions', key)!.entries[host]
    const detail = `the job's site limit (${document.sites_max}) is reached`
    const leftOut = late.includes(excluded)
      ? slowTransfer
      : ({ reason: 'too_many_sites', detail } as const)
    if (old?.kind === 'bid') setEntry(turn, key, host, { ...old, leftOut })
  }
  return placed
}

export function rankedBid(
  turn: Turn,
  id: JobId,
  { bid, transfer, note, taskCap, completionSeconds }: Omit<RankedBid, 'rank' | 'affordable'>,
): RankedBid {
  const affordable = affordableTasks(turn, id, { host: bid.host, taskCap })
  const offer = turn.view.get('offers', bid.host)?.offer
  const rank = offer ? rankOf(turn, documentOf(turn, id), offer) : 0n
  return { bid, transfer, note, rank, taskCap, completionSeconds, affordable }
}

function affordableTasks(
  turn: Turn,
  id: JobId,
  { host, taskCap }: { host: SiteName; taskCap: Microcredits },
): number {
  if (host === turn.self.site || taskCap === 0n) return limits.tasksPerJob
  const tasks = payableAt(turn, id, host) / taskCap
  return tasks > BigInt(limits.tasksPerJob) ? limits.tasksPerJob : Number(tasks)
}

/** Issues the home's side of the contract before the award. Local work needs no statement. */
export function openContractWith(
  turn: Turn,
  id: JobId,
  { bid, transfer, note, taskCap }: RankedBid,
  purpose?: Pick<HomeContract, 'planned' | 'hasOnlyCopies'>,
): HomeContract | undefined {
  const { view, self } = turn
  const job = view.get('jobs', id)!
  const local = bid.host === self.site
  // [PROTOCOL-1] One of the two sites may have upgraded since the bid.
  if (outboxFull(turn, bid.host) || view.get('otherProtocols', bid.host)) return undefined
  const own =
    local && taskCap > 0n ? ownPrice(turn, documentOf(turn, id), bid.allocated) : undefined
  // The local price is not known yet, for example just after startup. The next round retries.
  if (local && taskCap > 0n && !own) return undefined
  let sid: HomeContract['sid'] = ''
  if (!local) {
    const terms = termsFor({
      job: documentOf(turn, id),
      jobSid: job.sid,
      bid,
      bidNote: note,
      tasksMax: limits.tasksPerJob,
      leaseSeconds: self.market.leaseSeconds,
      acceptSeconds: self.market.acceptSeconds,
      interimSeconds: self.market.interimSeconds,
      exposurePermille: self.market.exposurePermille,
      autoPermille: self.market.autoPermille,
      arbiter: self.market.arbiter,
    })
    const issued = issue(turn, { kind: 'contract', to: bid.host, ...terms })
    if (!issued.ok) {
      count(turn, `contract_refused_${issued.refusal.reason}`)
      return undefined
    }
    sid = issued.value.sid
  }
  const named = sid === '' ? sha256Hex('gridnode/v1/own\n', `${bid.auction} ${self.site}`) : sid
  const prices = contractPrices(turn, documentOf(turn, id), bid, own)
  const contract: HomeContract = {
    id: contractIdOf(named),
    sid,
    job: id,
    host: bid.host,
    auction: bid.auction,
    slots: bid.slots,
    queueSlots: bid.queue_slots,
    queueSeconds: bid.queue_seconds,
    ...(bid.notice_s !== undefined && { noticeSeconds: bid.notice_s }),
    ...(transfer?.seconds ? { stagedEpochMs: turn.now + transfer.seconds * 1_000 } : {}),
    speedPermille: bid.speed_permille,
    taskCap,
    ...(bid.allocated && { allocated: bid.allocated }),
    ...(own && { ownPrice: own }),
    ...(prices && { prices }),
    ran: { tasks: 0, ms: 0 },
    ...purpose,
    outstanding: 0,
    open: true,
    committed: 0,
    tranches: [],
    accepted: zeroMicrocredits,
  }
  const others = openContracts(turn, job).filter(({ host }) => host === bid.host)
  const bySize = others.toSorted((a, b) => b.slots + b.queueSlots - a.slots - a.queueSlots)
  for (const smallest of bySize.slice(contractsPerHostMax - 1)) closeContract(turn, smallest)
  view.put('homeContracts', contract.id, contract)
  changeJob(turn, id, { contracts: [...job.contracts, contract.id] })
  return contract
}
