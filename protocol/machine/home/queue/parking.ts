// Remembers which sites are of no use to which classes, and forgets it when something changes that
// could alter the outcome [QUEUE-10]. A class is parked while this rules out every site.

import type { SiteName } from '../../../base/ids.ts'
import { rangesSize } from '../../../base/ranges.ts'
import type { ClusterOffer } from '../../../rules/market/offer.ts'
import type {
  Dispatcher,
  JobClass,
  RememberedRefusal,
  SiteState,
  TaskSize,
} from '../../model/queue-records.ts'
import { change, type Turn } from '../../model/turn.ts'
import { endPauses } from '../failures/declines.ts'

const firstDispatcher: Dispatcher = {
  version: 0,
  fundsVersion: 0,
  rulesVersion: 0,
  notBeforeEpochMs: 0,
  retriesUntilEpochMs: 0,
}
const firstState: SiteState = { version: 0, termsVersion: 0, refusals: {} }
const refusalsPerScopeMax = 64
const scopesMax = 1_024

/** Reasons that neither free capacity nor released funds can change. */
const lastingReasons: ReadonlySet<string> = new Set([
  'placement',
  'frozen',
  'account',
  'ability',
  'cores',
  'memory',
  'nodes',
  'gpus',
  'licences',
  'walltime',
])

export function isLastingReason(reason: string): boolean {
  return lastingReasons.has(reason)
}

export function dispatcherOf({ view }: Pick<Turn, 'view'>): Dispatcher {
  return view.get('dispatcher', 'own') ?? firstDispatcher
}

export function changeDispatcher(turn: Turn, fields: Partial<Dispatcher>): void {
  turn.view.put('dispatcher', 'own', { ...dispatcherOf(turn), ...fields })
}

export function siteStateOf({ view }: Turn, site: SiteName): SiteState {
  return view.get('siteStates', site) ?? firstState
}

function isAtMost(one: TaskSize, other: TaskSize): boolean {
  return (
    one.cores <= other.cores &&
    one.memoryMib <= other.memoryMib &&
    one.walltimeSeconds <= other.walltimeSeconds &&
    // Tasks with GPUs usually run in other partitions than those without.
    (other.gpus === 0 ? one.gpus === 0 : one.gpus > 0 && one.gpus <= other.gpus)
  )
}

/** Returns whether the site has refused a task that is no larger. */
export function hasRefused({ refusals }: SiteState, scope: string, size: TaskSize): boolean {
  return refusals[scope]?.some((refused) => isAtMost(refused, size)) ?? false
}

/** @param version the dispatcher's version when the call was sent; a later change voids the refusal */
export function rememberRefusal(
  turn: Turn,
  site: SiteName,
  { scope, version }: { readonly scope: string; readonly version: number },
  { cores, memoryMib, walltimeSeconds, gpus, isLasting }: RememberedRefusal,
): void {
  const state = siteStateOf(turn, site)
  const refusal = { cores, memoryMib, walltimeSeconds, gpus, isLasting }
  const changedAt = isLasting ? state.termsVersion : state.version
  if (changedAt > version || hasRefused(state, scope, refusal)) return
  const others = (state.refusals[scope] ?? []).filter((known) => !isAtMost(refusal, known))
  const scopes = Object.entries(state.refusals).filter(([name]) => name !== scope)
  const refusals = {
    ...Object.fromEntries(scopes.slice(1 - scopesMax)),
    [scope]: [...others, refusal].slice(-refusalsPerScopeMax),
  }
  turn.view.put('siteStates', site, { ...state, refusals })
}

/** Returns whether the site was of no use to the class, and nothing has changed since. */
export function isExcluded(turn: Turn, { excluded }: JobClass, site: SiteName): boolean {
  const exclusion = excluded?.[site]
  if (!exclusion) return false
  const { fundsVersion, rulesVersion } = dispatcherOf(turn)
  const { version, termsVersion } = siteStateOf(turn, site)
  const changedAt = exclusion.isLasting ? termsVersion : Math.max(version, fundsVersion)
  return Math.max(changedAt, rulesVersion) <= exclusion.version
}

/** @param reasons by site, why it is of no use to the class */
export function exclude(
  turn: Turn,
  key: string,
  reasons: ReadonlyMap<SiteName, string>,
  version = dispatcherOf(turn).version,
): void {
  if (reasons.size === 0) return
  const excluded = { ...turn.view.get('jobClasses', key)?.excluded }
  for (const [site, reason] of reasons) {
    excluded[site] = { version, isLasting: isLastingReason(reason) }
  }
  change(turn, 'jobClasses', key, { excluded })
}

function nextVersion(turn: Turn): number {
  const version = dispatcherOf(turn).version + 1
  changeDispatcher(turn, { version })
  return version
}

/**
 * With `idleBefore`, more cores wait for a wide task. Tasks that fitted into the idle cores before were refused
 * for their walltime, and the time until the wide task starts does not grow.
 */
type Change = 'terms' | 'capacity' | { readonly idleBefore: number }

function wakeAt(turn: Turn, site: string, changed: Change): void {
  const idleCores = typeof changed === 'string' ? 0 : changed.idleBefore
  const stays = (scope: string, { isLasting, cores }: RememberedRefusal): boolean =>
    isLasting || (scope === 'slot' && cores <= idleCores)
  const version = nextVersion(turn)
  const state = siteStateOf(turn, site as SiteName)
  const lasting = Object.entries(changed === 'terms' ? {} : state.refusals)
    .map(([scope, all]) => [scope, all.filter((one) => stays(scope, one))] as const)
    .filter(([, all]) => all.length > 0)
  turn.view.put('siteStates', site, {
    version,
    termsVersion: changed === 'terms' ? version : state.termsVersion,
    refusals: Object.fromEntries(lasting),
  })
}

/** Has the class evaluated in its next turn. A deferred retry includes that evaluation. */
export function markDue(turn: Turn, { key }: JobClass): void {
  const isDeferred = turn.view.get('jobClasses', key)?.state === 'deferred'
  change(turn, 'jobClasses', key, { state: isDeferred ? 'deferred' : 'due' })
}

export function wakeClass(turn: Turn, jobClass: JobClass, notBeforeEpochMs = 0): void {
  markDue(turn, jobClass)
  change(turn, 'jobClasses', jobClass.key, { notBeforeEpochMs })
}

/** A pricing program also refuses as `busy`, and no event shows when it would accept. */
export function wasRefusedAsBusy(turn: Turn, size: TaskSize): boolean {
  return wasRefused(turn, 'queue', size)
}

/** Returns whether any site has refused a task that is no larger. */
export function wasRefused({ view }: Turn, scope: string, size: TaskSize): boolean {
  return [...view.entries('siteStates')].some(([, state]) => hasRefused(state, scope, size))
}

/** Forgets that these sites had no free slot. */
export function doubtRefusals(turn: Turn, sites: readonly SiteName[]): void {
  for (const site of sites) wakeAt(turn, site, 'capacity')
}

/** Wakes every class, after a change of the site's own rules or of its users' funds. */
export function wakeAll(turn: Turn): void {
  changeDispatcher(turn, { rulesVersion: nextVersion(turn) })
  for (const [site] of Array.from(turn.view.entries('siteStates'))) wakeAt(turn, site, 'terms')
}

/** Wakes the classes for which the changes of this step may have made room. */
export function wakeByChanges(turn: Turn): void {
  const { view, self } = turn
  for (const [site, before, after] of view.changes('offers')) {
    const changed = after && offerChange(before?.offer, after.offer)
    // An offer that had expired was ignored, whatever it stated.
    const isRenewed = after && before && before.expiresEpochMs <= turn.now
    if (changed || isRenewed) wakeAt(turn, site, changed ?? 'terms')
  }
  for (const [, before, after] of view.changes('ownFigures')) {
    const isFreer = (after?.cores_free ?? 0) > (before?.cores_free ?? 0)
    if (before?.cores_per_task_max !== after?.cores_per_task_max) wakeAt(turn, self.site, 'terms')
    else if (isFreer) wakeAt(turn, self.site, 'capacity')
  }
  for (const [site, before, after] of view.changes('links')) {
    if (after && before?.heard !== after.heard) wakeAt(turn, site, 'terms')
  }
  for (const site of endPauses(turn)) wakeAt(turn, site, 'terms')
  for (const [site, before, after] of view.changes('moduleLists')) {
    if (before?.modules !== after?.modules) wakeAt(turn, site, 'terms')
  }
  for (const [pair] of view.changes('ledgerCredits')) {
    const [creditor = '', debtor] = pair.split('>')
    if (debtor === self.site) wakeAt(turn, creditor, 'terms')
  }
  if (hasLostSite(turn)) retryParked(turn)
  const hosts = new Set<SiteName>()
  let hasFunds = view.changes('ledgerGrants').length + view.changes('projects').length > 0
  for (const [, before, after] of view.changes('homeTranches')) {
    if (!before || !after) continue
    const isSettled = after.state.kind === 'settled' && before.state.kind !== 'settled'
    if (isSettled || rangesSize(after.open) < rangesSize(before.open)) hosts.add(after.host)
    hasFunds ||= isSettled
  }
  for (const host of hosts) {
    const offer = view.get('offers', host)?.offer
    wakeAt(
      turn,
      host,
      offer && awaitsWideTask(offer) ? { idleBefore: offer.cores_idle } : 'capacity',
    )
  }
  if (hasFunds) changeDispatcher(turn, { fundsVersion: nextVersion(turn) })
}

function hasLostSite({ view }: Turn): boolean {
  return (
    view.changes('links').some(([, before, after]) => before && !after) ||
    view
      .changes('offers')
      .some(
        ([, before, after]) => before?.offer.cores_per_task_max && !after?.offer.cores_per_task_max,
      )
  )
}

/** The classes that wait for their turn may now wait for another reason. */
function retryParked(turn: Turn): void {
  for (const [key, { awaits }] of Array.from(turn.view.entries('jobClasses'))) {
    if (awaits === 'turn') change(turn, 'jobClasses', key, { retryEpochMs: turn.now })
  }
}

function offerChange(before: ClusterOffer | undefined, after: ClusterOffer): Change | undefined {
  if (!before || termsOf(before) !== termsOf(after)) return 'terms'
  const hasMore = (['cores_free', 'cores_idle', 'memory_mib_free', 'gpus_free'] as const).some(
    (field) => (after[field] ?? 0) > (before[field] ?? 0),
  )
  const hasLess = (['tasks_queued', 'tasks_running', 'factor_permille'] as const).some(
    (field) => after[field] < before[field],
  )
  if (!hasMore && !hasLess) return undefined
  const isSameWait =
    awaitsWideTask(before) && awaitsWideTask(after) && after.tasks_queued >= before.tasks_queued
  return isSameWait ? { idleBefore: before.cores_idle } : 'capacity'
}

/** Returns whether cores are idle only because a queued task waits for more of them. */
function awaitsWideTask({ cores_free, cores_idle, tasks_queued }: ClusterOffer): boolean {
  return cores_free === 0 && cores_idle > 0 && tasks_queued > 0
}

function termsOf(offer: ClusterOffer): string {
  return JSON.stringify([
    offer.cores_total,
    offer.cores_per_task_max,
    offer.memory_mib_per_task_max,
    offer.walltime_seconds_max,
    offer.gpus_total,
    offer.nodes_total,
    offer.tariff,
    offer.abilities,
    offer.version,
    offer.machine,
    offer.software,
    offer.attributes,
    offer.licences,
    offer.platform,
  ])
}
