// Determines from the offers, without a call, whether a round could place a task of a class.

import type { JobId, SiteName } from '../../../base/ids.ts'
import type { HomeContract } from '../../model/home-records.ts'
import type { SiteLimit } from '../../model/queue-records.ts'
import { documentOf, openContracts } from '../records.ts'
import { queueRoom } from './backlog.ts'
import { placesAtHome } from './home-place.ts'
import { hasRefused } from './parking.ts'
import { blockerAt, freeSlotsAt, isEligible, type Contender, type Host, type Pass } from './pass.ts'
import { hasQueuedTasks } from './refill.ts'

export interface Prospects {
  /**
   * `call`: a round may place a task. `later`: it may, once the open rounds have closed. `busy`:
   * eligible sites exist, but have no capacity for the job. `none`: no site is known to be usable.
   */
  readonly kind: 'call' | 'later' | 'busy' | 'none'
  /** For `busy` and `later`: a job with more points that is entitled to a site's queue. */
  readonly blocker?: JobId | undefined
  readonly preferred: readonly SiteName[]
  readonly skipped: readonly SiteName[]
  readonly limits: Readonly<Record<string, SiteLimit>>
}

/**
 * How much of what is remembered applies. `parked`: all of it. `new`: only that sites are busy.
 * `retry`: nothing. Only a `parked` class is never reported as `busy`, which needs evaluations.
 */
export type Occasion = 'parked' | 'new' | 'retry'

export function prospectsOf(pass: Pass, contender: Contender, occasion: Occasion): Prospects {
  const { turn } = pass
  const { jobClass, job } = contender
  const contracts = Map.groupBy(openContracts(turn, job), ({ host }) => host)
  const [preferred, skipped]: [SiteName[], SiteName[]] = [[], []]
  const limits: Record<string, SiteLimit> = {}
  let [hasSlot, isContested, isLater, isBusy] = [false, false, false, false]
  let firstBlocker: JobId | undefined
  pass.cost += pass.hosts.size
  for (const host of pass.hosts.values()) {
    const { site, state } = host
    const own = contracts.get(site)
    if (own && !needsAnotherContract(pass, contender, host, own)) {
      skipped.push(site)
      isBusy = true
      continue
    }
    const refused = (scope: string): boolean =>
      occasion !== 'retry' && hasRefused(state, scope, jobClass)
    const isFree = freeSlotsAt(host, jobClass) > 0 && !refused('slot')
    const { room, isAssured, isOutOfTurn } = queueAccess(pass, contender, host, occasion)
    if (occasion === 'parked' && ((!isFree && room === 0) || refused(jobClass.family))) {
      if (pass.contenders.length + host.calls > 0) skipped.push(site)
      continue
    }
    const entitled = blockerAt(pass, host, jobClass)
    // Jobs that are about to call the home take their places first.
    const blocker = isOutOfTurn && !host.hasActiveContender ? undefined : entitled
    const isClaimed = host.calls > 0 || host.hasActiveContender
    const slots = isFree ? freeSlotsAt(host, jobClass, host.claimedCores) : 0
    if (blocker !== undefined || host.hasActiveContender || isAssured) {
      limits[site] = {
        ...(host.hasActiveContender && { slots }),
        mayQueue: blocker === undefined,
        ...(isAssured && blocker === undefined && { isAssured }),
      }
    }
    const isPossible = isFree || (room > 0 && blocker === undefined)
    if ((!isPossible && occasion === 'parked') || !isEligible(pass, contender, host)) continue
    firstBlocker ??= blocker
    if (!isPossible) isBusy = true
    else if (!isClaimed || slots > 0 || (!isFree && room > host.calls)) {
      preferred.push(site)
      hasSlot ||= isFree
    } else {
      skipped.push(site)
      isLater = true
      isContested ||= isFree
    }
  }
  // A task is not queued while it is open who gets the free slots of another site.
  const mayCall = hasSlot || (preferred.length > 0 && !isContested)
  const kind = mayCall ? 'call' : isLater ? 'later' : isBusy ? 'busy' : 'none'
  return { kind, blocker: firstBlocker, preferred, skipped, limits }
}

interface QueueAccess {
  /** Number of tasks that the class may queue at the site. */
  readonly room: number
  /** Set if that number does not depend on the user's share of the queue. */
  readonly isAssured?: boolean
  /** Set if the claims of earlier jobs do not apply either. */
  readonly isOutOfTurn?: boolean
}

/** [QUEUE-11] [QUEUE-13] [QUEUE-14] A job beyond its allowance gets only its user's share. */
function queueAccess(
  pass: Pass,
  contender: Contender,
  host: Host,
  occasion: Occasion,
): QueueAccess {
  const { jobClass, rank } = contender
  if (occasion !== 'retry' && hasRefused(host.state, 'queue', jobClass)) return { room: 0 }
  const places = rank.tier < 0 ? 0 : placesAtHome(pass, contender, host)
  if (places > 0) return { room: places, isAssured: true, isOutOfTurn: true }
  if (occasion === 'parked' && jobClass.awaits === 'freeSlot') return { room: 0 }
  if (rank.isStarving && rank.tier >= 0) return { room: 1, isAssured: true }
  return { room: queueRoom(pass.turn, host.offer, jobClass).tasks }
}

/**
 * The slots of a contract are those that were free at its bid. An array that has filled them, and
 * has no task left in the host's queue, therefore calls the host again.
 */
function needsAnotherContract(
  { turn }: Pass,
  { job, jobClass }: Contender,
  { offer }: Host,
  contracts: readonly HomeContract[],
): boolean {
  const isFull = (one: HomeContract): boolean =>
    one.outstanding >= one.slots + one.queueSlots && !hasQueuedTasks(turn, one)
  // A queue slot reserves no cores, so those of its task are free before the result arrives.
  const hasFreeCores = offer.cores_free >= jobClass.cores
  const slots = contracts.reduce(
    (sum, one) => sum + one.slots + (hasFreeCores ? 0 : one.queueSlots),
    0,
  )
  return (
    (slots + 1) * jobClass.cores <= offer.cores_total &&
    contracts.every(isFull) &&
    !documentOf(turn, job.id).sites_max
  )
}
