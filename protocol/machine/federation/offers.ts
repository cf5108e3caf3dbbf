// Publishes this site's offer when it changes, and caches the newest offer of every other site
// until it expires. Gossip is best effort: the exchange of summaries is what keeps the directory
// correct [DIRECTORY-1].

import { sha256Hex } from '../../base/crypto.ts'
import { exceedsBytes } from '../../base/encoding.ts'
import { limits } from '../../base/limits.ts'
import { unshape } from '../../base/shape.ts'
import type { View } from '../../base/tables.ts'
import { largestMax, type LargestTask } from '../../rules/jobs/needs.ts'
import type { OfferedPlatform, OwnPlatform } from '../../rules/jobs/platform/site-platform.ts'
import { readAddresses } from '../../rules/ledger/membership.ts'
import { guestSpan, guestWalltime } from '../../rules/market/guests.ts'
import {
  considerOffer,
  sealOffer,
  type ClusterOffer,
  type ForeignOffer,
  type OfferContext,
  type OfferHeader,
  type OfferRefusal,
  type StoredOffer,
} from '../../rules/market/offer.ts'
import { offeredFacts } from '../../rules/market/offered-facts.ts'
import { offeredList, priceEnds, smallTask } from '../../rules/market/prices.ts'
import { ownProtocol, statedProtocol } from '../../rules/market/protocol-number.ts'
import { dataAbilities, offeredData } from '../../rules/market/site-data.ts'
import { offeredFactor, programFactor, queryOfferPrice } from '../host/bidder.ts'
import { committed, coresLeft, gpusLeft, leftByOthers, memoryLeft } from '../host/capacity.ts'
import { offersInterruptible, preemptibleCores } from '../host/preemptible.ts'
import { postedPrices, pricesNow, publicPrices } from '../host/prices.ts'
import { isDraining } from '../host/refusals.ts'
import { offeredUnits } from '../host/routing/units.ts'
import { isCutOff } from '../ledger/credit-limits.ts'
import { namesOn, offerSequenceOf, rosterOf, verifierOf, type Page } from '../links/directory.ts'
import { prefetchModules } from '../links/module-lists.ts'
import { noteProtocol } from '../links/protocols.ts'
import { isQuarantined } from '../links/quarantine.ts'
import { isMesh } from '../links/reach.ts'
import { offeredRoutes, rememberRoutes } from '../links/routes.ts'
import type {
  CapacityRecord,
  LocalCapacity,
  QueueCapacityRecord,
} from '../model/capacity-records.ts'
import { whyUnisolated } from '../model/isolation.ts'
import type { CoreTables, Pace, Self } from '../model/tables.ts'
import { change, count, setTimer, type Turn } from '../model/turn.ts'

/** [DIRECTORY-3] Minimum interval between two offers of a site: absolute, and per member. */
const offerGapMs = 500
const offerGapMsPerMember = 20
const loadGapMsPerMember = 100
const loadGapMsMax = 5_000
const heartbeatMsPerMember = 500
/** The interval grows faster at first: each offer wakes every daemon of a full mesh. */
const heartbeatRamp = { fromMembers: 10, msPerMember: 4_000, msMax: 120_000 } as const
const heartbeatMsMax = 3_600_000
/** Number of heartbeat intervals for which an offer stays valid. */
const heartbeatsValid = 4

export function offerContext(view: View<CoreTables>, self: Self, nowEpochMs: number): OfferContext {
  return {
    federation: self.federation,
    verifierOf: (site) => verifierOf(view, site),
    protocol: ownProtocol(self),
    knownSequence: (site) => offerSequenceOf(view, site),
    nowEpochMs,
  }
}

/** Publishes the local offer if it is due. Call it after anything that may have changed it. */
export function refreshOffer(turn: Turn): void {
  const { view, now } = turn
  if (isQuarantined(turn)) return
  queryOfferPrice(turn)
  const drafted = draftOffer(turn)
  if (!drafted) return
  const last = view.get('offerState', 'own')
  const digest = sha256Hex(JSON.stringify(unshape(drafted)))
  const hourMs = nextHourlyChange(turn)
  storeLocalCapacity(turn)
  const due = Math.min(hourMs, (last?.publishedEpochMs ?? 0) + (last?.pace.heartbeatMs ?? 0))
  if (last && last.digest === digest && now < due) return setTimer(turn, 'offer/own', due)
  // Changes are batched, so that a busy site does not flood the federation.
  const earliest = last ? last.publishedEpochMs + gapBefore(turn, drafted, last.pace) : now
  if (now < earliest) return setTimer(turn, 'offer/own', earliest)
  const pace = paceOf(turn)
  const sequence = Math.max((view.get('offerSequence', 'own') ?? 0) + 1, now)
  const valid_seconds = Math.max(drafted.valid_seconds, pace.validSeconds)
  // [DATA-12] Every eviction changes this time, so it is not in the digest and triggers no offer.
  const kept_since_ms = view.get('capacity', 'own')?.data?.keptSinceEpochMs
  const offer = {
    ...drafted,
    ...(kept_since_ms !== undefined && { kept_since_ms }),
    valid_seconds,
    sequence,
    at: now,
  }
  const note = noteOf(turn, offer)
  view.put('offerSequence', 'own', sequence)
  view.put('offerState', 'own', { publishedEpochMs: now, digest, pace })
  storeOffer(turn, note)
  turn.effects.push({ kind: 'publishOffer', note, isFlooded: offer.flooded === 1 })
  setTimer(turn, 'offer/own', Math.min(hourMs, now + pace.heartbeatMs))
}

/**
 * [DIRECTORY-3] Returns the minimum interval between the last offer and `next`. Jobs wait for free
 * capacity and for new terms, but not for other changes of the load.
 */
function gapBefore({ view, self }: Turn, next: ClusterOffer, pace: Pace): number {
  const last = view.get('offers', self.site)?.offer
  if (!last || pace.loadGapMs === pace.gapMs) return pace.gapMs
  const hasMoreFree =
    next.cores_free > last.cores_free ||
    next.cores_idle > last.cores_idle ||
    next.memory_mib_free > last.memory_mib_free ||
    (next.gpus_free ?? 0) > (last.gpus_free ?? 0)
  return hasMoreFree || termsOf(next) !== termsOf(last) ? pace.gapMs : pace.loadGapMs
}

/** Returns the fields whose change makes a site eligible or ineligible for jobs, as a string. */
function termsOf(offer: ClusterOffer): string {
  const { cores_total, cores_per_task_max, walltime_seconds_max, tariff, addresses } = offer
  return [cores_total, cores_per_task_max, walltime_seconds_max, tariff, ...addresses].join()
}

/** [PRICE-5] [GUEST-4] Returns when time-of-day rules next change the offer. */
function nextHourlyChange({ self, view, now }: Turn): number {
  const list = pricesNow({ self, view })
  const prices = priceEnds(list, smallTask, now) ?? Infinity
  const max = view.get('capacity', 'own')?.walltimeSecondsMax ?? 0
  const guests = self.guests && guestWalltime(self.guests, max, now).untilEpochMs
  return Math.min(prices, offeredList(list, now).untilMs, guests ?? Infinity)
}

/** Signs the offer, omitting the price list if the note would otherwise exceed its size limit. */
function noteOf({ self }: Turn, offer: ClusterOffer): string {
  const note = sealOffer(offer, self.signer.statement)
  if (!exceedsBytes(note, limits.offerBytes)) return note
  const { prices: _, ...plain } = offer
  return sealOffer(plain, self.signer.statement)
}

/**
 * [DIRECTORY-3] Returns the publishing intervals. They grow with the number of members, because
 * every site receives every offer.
 */
function paceOf({ view, self }: Turn): Pace {
  const members = rosterOf(view).length
  const { heartbeatMs: configured, validSeconds } = self.offers
  const { fromMembers, msPerMember, msMax } = heartbeatRamp
  const ramp = Math.min((members - fromMembers) * msPerMember, msMax)
  const shared = Math.min(Math.max(ramp, members * heartbeatMsPerMember), heartbeatMsMax)
  const heartbeatMs = Math.max(configured, shared)
  const gapMs = Math.max(offerGapMs, members * offerGapMsPerMember)
  return {
    gapMs,
    loadGapMs: Math.max(gapMs, Math.min(members * loadGapMsPerMember, loadGapMsMax, heartbeatMs)),
    heartbeatMs,
    validSeconds:
      heartbeatMs > configured
        ? Math.max(validSeconds, Math.ceil((heartbeatsValid * heartbeatMs) / 1_000))
        : validSeconds,
  }
}

function draftOffer(turn: Turn): ClusterOffer | undefined {
  const { view, self } = turn
  const capacity = view.get('capacity', 'own')
  const tariff = postedPrices(turn)
  if (!capacity || !tariff) return undefined
  // Without its scheduler, a site withdraws its free cores and then lets the offer expire.
  if (!capacity.reachable && !view.get('offers', self.site)?.offer.cores_free) return undefined
  const { queues = [], resultsMibMax = self.resultsMibMax } = capacity
  const siteAbilities = [
    ...(self.accounts && self.accounts.map.length > 0 ? ['accounts' as const] : []),
    ...dataAbilities(capacity.data),
    ...(self.rentals ? ['rentals' as const] : []),
    ...(offersInterruptible({ self }) ? ['interruptible' as const] : []),
  ]
  return {
    protocol: ownProtocol(self),
    version: self.version,
    fed: self.federation,
    site: self.site,
    sequence: 1,
    at: 0,
    valid_seconds: self.offers.validSeconds,
    ...(isMesh(turn) && { flooded: 1 }),
    addresses: view.get('addresses', 'own') ?? [],
    ...offeredRoutes(turn),
    scheduler: self.scheduler,
    memory_mib_total: capacity.memoryMibTotal,
    memory_mib_free: Math.max(0, memoryLeft(turn)),
    cores_idle: Math.max(capacity.coresFree, ...queues.map(({ coresFree }) => coresFree)),
    cores_other: capacity.coresTotal - leftByOthers(turn).cores,
    ...(capacity.gates === 'all' && { copies: 1 }),
    tasks_queued: capacity.tasksQueued,
    tasks_running: capacity.tasksRunning,
    ...guestCapacity(turn, capacity),
    ...(!capacity.reachable && { cores_free: 0, cores_idle: 0 }),
    speed_permille: tariff.speed_permille,
    tariff: tariff.sid,
    rate_task: tariff.task,
    rate_core_hour: tariff.core_hour,
    rate_gib_hour: tariff.gib_hour,
    ...(!isMesh(turn) && self.credit.defaultLimit > 0n && { credit: self.credit.defaultLimit }),
    factor_permille: offeredFactor(turn, tariff.factor_permille_max),
    ...(programFactor(turn) !== undefined && { factor_by_program: 1 }),
    ...offeredRentals(turn, capacity),
    prices: publicPrices(turn),
    ...offeredFacts(attributesOf(turn, capacity)),
    results_mib_max: resultsMibMax,
    ...(siteAbilities.length > 0 && { abilities: siteAbilities }),
    ...(capacity.data && { data: offeredData(self.data, capacity.data) }),
    ...(capacity.platform && { platform: offeredPlatform(capacity.platform) }),
    ...largestOf(capacity),
    units: offeredUnits(capacity),
    ...(capacity.more && {
      abilities: [...capacity.more.abilities, ...siteAbilities],
      nodes_total: capacity.more.nodesTotal,
      gpus_total: Math.max(capacity.more.gpusTotal, ...queues.map(({ gpusTotal }) => gpusTotal)),
      gpus_free: Math.max(0, gpusLeft(turn), ...queues.map(({ name }) => gpusLeft(turn, name))),
      licences: capacity.more.licences,
      queues: capacity.more.queues,
    }),
  }
}

function offeredPlatform({ software: _, modules, ...machine }: OwnPlatform): OfferedPlatform {
  return { ...machine, ...(modules && { modules: modules.digest }) }
}

function offeredRentals(turn: Turn, capacity: CapacityRecord): Pick<ClusterOffer, 'rentals'> {
  const { rentals, guests } = turn.self
  if (!rentals) return {}
  const { cores, soonestSeconds, aheadSeconds, bookedCoreHoursMax } = rentals
  const always = guests && withQueues(localCapacity(turn, capacity), capacity)
  return {
    rentals: {
      cores,
      soonest_s: soonestSeconds,
      ahead_s: aheadSeconds,
      ...(bookedCoreHoursMax > 0 && { booked_core_hours_max: bookedCoreHoursMax }),
      ...(always && {
        cores_per_task_max: always.cores_per_task_max,
        walltime_seconds_max: always.walltime_seconds_max,
      }),
    },
  }
}

/** Returns the capacity available to local jobs. */
function localCapacity(turn: Turn, capacity: CapacityRecord): LocalCapacity {
  return {
    cores_total: capacity.coresTotal,
    cores_free: Math.max(0, coresLeft(turn)),
    cores_per_task_max: isDraining(turn) ? 0 : capacity.coresPerTaskMax,
    memory_mib_per_task_max: capacity.memoryMibPerTaskMax,
    walltime_seconds_max: capacity.walltimeSecondsMax,
  }
}

/** Adds the queues that the price list reserves for guest jobs. */
function withQueues(own: LocalCapacity, { queues = [] }: CapacityRecord): LocalCapacity {
  const max = (value: number, of: (queue: QueueCapacityRecord) => number): number =>
    Math.max(value, ...queues.map(of))
  return {
    cores_total: max(own.cores_total, (queue) => queue.coresTotal),
    cores_free: own.cores_free,
    cores_per_task_max:
      own.cores_per_task_max === 0
        ? 0
        : max(own.cores_per_task_max, (queue) => queue.coresPerTaskMax),
    memory_mib_per_task_max: max(own.memory_mib_per_task_max, (queue) => queue.memoryMibPerTaskMax),
    walltime_seconds_max: max(own.walltime_seconds_max, (queue) => queue.walltimeSecondsMax),
  }
}

/** [GUEST-4] Returns the capacity available to guest jobs. */
function guestCapacity(
  turn: Turn,
  capacity: CapacityRecord,
): LocalCapacity & Pick<ClusterOffer, 'guests'> {
  const own = withQueues(localCapacity(turn, capacity), capacity)
  const {
    self: { guests: rules },
    now,
  } = turn
  if (!rules) return own
  const { seconds } = guestWalltime(rules, own.walltime_seconds_max, now)
  const { fromEpochMs: from_ms, untilEpochMs: until_ms } = guestSpan(rules, now)
  const { cores } = rules
  const left =
    cores === 0 ? Infinity : cores - committed(turn, ({ home }) => home !== turn.self.site).cores
  return {
    ...own,
    // Homes that are waiting for cores retry when this value increases.
    cores_free: seconds === 0 ? 0 : Math.max(0, Math.min(own.cores_free, left)),
    cores_per_task_max: seconds === 0 ? 0 : Math.min(own.cores_per_task_max, cores || Infinity),
    walltime_seconds_max: seconds || own.walltime_seconds_max,
    guests: { from_ms, ...(until_ms !== undefined && { until_ms }), ...(cores > 0 && { cores }) },
  }
}

/** Stores the capacity for local jobs if it differs from the offer. */
function storeLocalCapacity(turn: Turn): void {
  const { view, self } = turn
  const capacity = view.get('capacity', 'own')
  const before = view.get('ownFigures', 'own')
  const isForAll = !self.guests && capacity?.queues === undefined && !offersInterruptible(turn)
  if (isForAll && before) view.remove('ownFigures', 'own')
  if (isForAll || !capacity) return
  const coresFree = Math.min(capacity.coresTotal, coresLeft(turn) + preemptibleCores(turn))
  const local = { ...localCapacity(turn, capacity), cores_free: Math.max(0, coresFree) }
  view.put('ownFigures', 'own', local)
}

/** Lists the largest task sizes when no single queue has the highest limit for every resource. */
function largestOf(own: CapacityRecord): Pick<ClusterOffer, 'largest'> {
  const { largest, queues = [] } = own
  if (queues.length === 0) return largest ? { largest } : {}
  const all = [own, ...queues].flatMap(
    (one) =>
      one.largest ?? [
        {
          cores: one.coresPerTaskMax,
          memory_mib: one.memoryMibPerTaskMax,
          walltime_seconds: one.walltimeSecondsMax,
        },
      ],
  )
  const leading = all.filter(
    (one, at) =>
      Math.min(...Object.values(one)) > 0 &&
      !all.some((other, index) => isWithin(one, other) && (index < at || !isWithin(other, one))),
  )
  return leading.length > 1 ? { largest: leading.slice(0, largestMax) } : {}
}

function isWithin(one: LargestTask, other: LargestTask): boolean {
  return (
    one.cores <= other.cores &&
    one.memory_mib <= other.memory_mib &&
    one.walltime_seconds <= other.walltime_seconds
  )
}

function attributesOf(
  turn: Turn,
  { more, data, platform }: CapacityRecord,
): Map<string, string | number> {
  // The capacity is still advertised, so that homes call and receive the reason.
  const closed = turn.self.accounts?.ownSites?.length
    ? [{ name: 'no_guests', value: 'personal site' }]
    : whyUnisolated(turn, 'guest') === undefined
      ? []
      : [{ name: 'no_guests', value: 'neither job accounts nor a sandbox' }]
  const software = (data?.programs ?? []).map(({ name, version }) => ({
    name: `software_${name}`,
    value: version,
  }))
  const attributes = [...closed, ...software, ...(more?.attributes ?? []), ...turn.self.attributes]
  const byName = new Map(attributes.map((one) => [one.name, one.value]))
  for (const one of platform?.software ?? []) {
    if (byName.size < limits.attributesPerOffer && !byName.has(one.name))
      byName.set(one.name, one.value)
  }
  return byName
}

/** Stores an offer if it is authentic and newer, and otherwise increments a counter. */
export function storeOffer(turn: Turn, note: string): void {
  const considered = considerOffer(note, offerContext(turn.view, turn.self, turn.now))
  if (considered.ok) return storeVerifiedOffer(turn, considered.value)
  count(turn, `offer_${considered.refusal.reason}`)
}

/**
 * Like `storeOffer`, but for an offer that is already verified, as gossip is before it is
 * forwarded. Offers are not persisted.
 */
export function storeVerifiedOffer(turn: Turn, cached: StoredOffer | ForeignOffer): void {
  const { offer } = cached
  const known = turn.view.get('offers', offer.site)
  if ((offerSequenceOf(turn.view, offer.site) ?? 0) >= offer.sequence) {
    const reason: OfferRefusal['reason'] = 'not_newer'
    return count(turn, `offer_${reason}`)
  }
  const { version, sequence } = offer
  noteProtocol(turn, offer.site, { protocol: statedProtocol(offer), version, sequence })
  const isSecondhand = offer.site !== turn.self.site && !turn.view.get('links', offer.site)
  // Other members may still relay the offers of a site whose capacity this one cannot use.
  if (!('isForeign' in cached) && !isCutOff(turn.view, offer.site)) {
    turn.view.put('offers', offer.site, isSecondhand ? { ...cached, isSecondhand } : cached)
    prefetchModules(turn, offer.site)
  }
  const moved = !known || known.offer.addresses.join() !== offer.addresses.join()
  if (moved && offer.site !== turn.self.site) rememberAddresses(turn, offer)
  if (offer.site !== turn.self.site && rememberRoutes(turn, offer)) {
    turn.effects.push({ kind: 'connectMembers' })
  }
}

function rememberAddresses(turn: Turn, offer: OfferHeader): void {
  const member = turn.view.get('members', offer.site)
  // Joining sites receive these addresses and reject malformed ones.
  const addresses = readAddresses(offer.addresses)
  if (!member || member.addresses.join() === addresses.join()) return
  change(turn, 'members', offer.site, { addresses })
  turn.effects.push({ kind: 'connectMembers' })
}

/** Evicts the expired offers of one page. This only frees memory: expired offers are never used. */
export function evictOffers({ view, now }: Turn, page: Page): void {
  for (const site of namesOn(view, page)) {
    const cached = view.get('offers', site)
    if (!cached || cached.expiresEpochMs > now) continue
    view.remove('offers', site)
    if (view.get('moduleLists', site)) view.remove('moduleLists', site)
  }
}
