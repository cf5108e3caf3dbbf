// Publishes this site's offer when it changes, and keeps the newest offer of every other site until
// it expires. Gossip is only a hint: the exchange of summaries makes the directory correct
// [DIRECTORY-1].

import { sha256Hex } from '../../base/crypto.ts'
import { exceedsBytes } from '../../base/encoding.ts'
import { limits } from '../../base/limits.ts'
import { unshape } from '../../base/shape.ts'
import type { View } from '../../base/tables.ts'
import { largestMax, type LargestTask } from '../../rules/jobs/needs.ts'
import { readAddresses } from '../../rules/ledger/membership.ts'
import { guestSpan, guestWalltime } from '../../rules/market/guests.ts'
import {
  considerOffer,
  sealOffer,
  type ClusterOffer,
  type KeptOffer,
  type OfferContext,
  type OfferRefusal,
} from '../../rules/market/offer.ts'
import { offeredList, priceEnds, smallTask } from '../../rules/market/prices.ts'
import { askForOffer, offeredFactor, programFactor } from '../host/bidder.ts'
import { committed, coresLeft, gpusLeft, isDraining, memoryLeft } from '../host/capacity.ts'
import { postedPrices, pricesNow, publicPrices } from '../host/prices.ts'
import { namesOn, rosterOf, verifierOf, type Page } from '../links/directory.ts'
import { isQuarantined } from '../links/quarantine.ts'
import { isMesh } from '../links/reach.ts'
import { whyUnisolated } from '../model/isolation.ts'
import type {
  CapacityRecord,
  CoreTables,
  OwnFigures,
  Pace,
  QueueFigures,
  Self,
} from '../model/tables.ts'
import { change, count, setTimer, type Turn } from '../model/turn.ts'

/** [DIRECTORY-3] The least time between two offers of a site, at least and for each member. */
const offerGapMs = 500
const offerGapMsPerMember = 20
const heartbeatMsPerMember = 500
const heartbeatMsMax = 3_600_000
/** So many heartbeats may be lost before the offer expires. */
const heartbeatsValid = 4

export function offerContext(view: View<CoreTables>, self: Self, nowEpochMs: number): OfferContext {
  return {
    federation: self.federation,
    verifierOf: (site) => verifierOf(view, site),
    known: (site) => view.get('offers', site),
    nowEpochMs,
  }
}

/**
 * Publishes our offer if it is due. Called after everything that may have changed it. True when the
 * site has more room than before.
 */
export function refreshOffer(turn: Turn): boolean {
  const { view, now } = turn
  if (isQuarantined(turn)) return false
  askForOffer(turn)
  const drafted = draftOffer(turn)
  if (!drafted) return false
  const last = view.get('offerState', 'own')
  const digest = sha256Hex(JSON.stringify(unshape(drafted)))
  const hourMs = hourChanges(turn)
  const grows = keepOwnFigures(turn)
  const due = Math.min(hourMs, (last?.publishedEpochMs ?? 0) + (last?.pace.heartbeatMs ?? 0))
  if (last && last.digest === digest && now < due) {
    setTimer(turn, 'offer/own', due)
    return grows
  }
  // Changes are gathered, so that a busy site does not flood the federation.
  if (last && now < last.publishedEpochMs + last.pace.gapMs) {
    setTimer(turn, 'offer/own', last.publishedEpochMs + last.pace.gapMs)
    return grows
  }
  const pace = paceOf(turn)
  const sequence = Math.max((view.get('offerSequence', 'own') ?? 0) + 1, now)
  const valid_seconds = Math.max(drafted.valid_seconds, pace.validSeconds)
  const offer = { ...drafted, valid_seconds, sequence, at: now }
  const note = noteOf(turn, offer)
  view.put('offerSequence', 'own', sequence)
  view.put('offerState', 'own', { publishedEpochMs: now, digest, pace })
  const moreRoom = keepOffer(turn, note)
  turn.effects.push({ kind: 'publishOffer', note })
  setTimer(turn, 'offer/own', Math.min(hourMs, now + pace.heartbeatMs))
  return moreRoom || grows
}

/** [PRICE-5] [GUEST-4] When the hour changes what the offer says. */
function hourChanges({ self, view, now }: Turn): number {
  const list = pricesNow({ self, view })
  const prices = priceEnds(list, smallTask, now) ?? Infinity
  const most = view.get('capacity', 'own')?.walltimeSecondsMax ?? 0
  const guests = self.guests && guestWalltime(self.guests, most, now).untilEpochMs
  return Math.min(prices, offeredList(list, now).untilMs, guests ?? Infinity)
}

/** Beside very many attributes there may be no room for the price list. */
function noteOf({ self }: Turn, offer: ClusterOffer): string {
  const note = sealOffer(offer, self.signer.statement)
  if (!exceedsBytes(note, limits.offerBytes)) return note
  const { prices: _, ...plain } = offer
  return sealOffer(plain, self.signer.statement)
}

/**
 * [DIRECTORY-3] The more members there are, the less often each publishes: every site receives all
 * offers.
 */
function paceOf({ view, self }: Turn): Pace {
  const members = rosterOf(view).length
  const { heartbeatMs: configured, validSeconds } = self.offers
  const shared = Math.min(members * heartbeatMsPerMember, heartbeatMsMax)
  const heartbeatMs = Math.max(configured, shared)
  return {
    gapMs: Math.max(offerGapMs, members * offerGapMsPerMember),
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
  if (!capacity || !tariff || !capacity.reachable) return undefined
  const { queues = [] } = capacity
  return {
    fed: self.federation,
    site: self.site,
    sequence: 1,
    at: 0,
    valid_seconds: self.offers.validSeconds,
    addresses: view.get('addresses', 'own') ?? [],
    scheduler: self.scheduler,
    memory_mib_total: capacity.memoryMibTotal,
    memory_mib_free: Math.max(0, memoryLeft(turn)),
    tasks_queued: capacity.tasksQueued,
    tasks_running: capacity.tasksRunning,
    ...figuresFor(turn, capacity),
    speed_permille: tariff.speed_permille,
    tariff: tariff.sid,
    rate_task: tariff.task,
    rate_core_hour: tariff.core_hour,
    rate_gib_hour: tariff.gib_hour,
    ...(!isMesh(turn) && self.credit.defaultLimit > 0n && { credit: self.credit.defaultLimit }),
    factor_permille: offeredFactor(turn, tariff.factor_permille_max),
    ...(programFactor(turn) !== undefined && { factor_by_program: 1 }),
    prices: publicPrices(turn),
    attributes: attributesOf(turn, capacity),
    ...(self.resultsMibMax !== undefined && { results_mib_max: self.resultsMibMax }),
    ...(self.accounts && self.accounts.map.length > 0 && { abilities: ['accounts' as const] }),
    ...largestOf(capacity),
    ...(capacity.more && {
      abilities: [
        ...capacity.more.abilities,
        ...(self.accounts && self.accounts.map.length > 0 ? ['accounts' as const] : []),
      ],
      nodes_total: capacity.more.nodesTotal,
      gpus_total: Math.max(capacity.more.gpusTotal, ...queues.map(({ gpusTotal }) => gpusTotal)),
      gpus_free: Math.max(0, gpusLeft(turn), ...queues.map(({ name }) => gpusLeft(turn, name))),
      licences: capacity.more.licences,
      queues: capacity.more.queues,
    }),
  }
}

/** What the site can do for its own jobs. */
function ownFigures(turn: Turn, capacity: CapacityRecord): OwnFigures {
  return {
    cores_total: capacity.coresTotal,
    cores_free: Math.max(0, coresLeft(turn)),
    cores_per_task_max: isDraining(turn) ? 0 : capacity.coresPerTaskMax,
    memory_mib_per_task_max: capacity.memoryMibPerTaskMax,
    walltime_seconds_max: capacity.walltimeSecondsMax,
  }
}

/** The same with the queues that the price list keeps for jobs of other sites. */
function withQueues(own: OwnFigures, { queues = [] }: CapacityRecord): OwnFigures {
  const most = (figure: number, of: (queue: QueueFigures) => number): number =>
    Math.max(figure, ...queues.map(of))
  return {
    cores_total: most(own.cores_total, (queue) => queue.coresTotal),
    cores_free: own.cores_free,
    cores_per_task_max:
      own.cores_per_task_max === 0
        ? 0
        : most(own.cores_per_task_max, (queue) => queue.coresPerTaskMax),
    memory_mib_per_task_max: most(
      own.memory_mib_per_task_max,
      (queue) => queue.memoryMibPerTaskMax,
    ),
    walltime_seconds_max: most(own.walltime_seconds_max, (queue) => queue.walltimeSecondsMax),
  }
}

/** [GUEST-4] The same for jobs of other sites, in words that older ones know, too. */
function figuresFor(
  turn: Turn,
  capacity: CapacityRecord,
): OwnFigures & Pick<ClusterOffer, 'guests'> {
  const own = withQueues(ownFigures(turn, capacity), capacity)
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
    // Homes that wait for a core try again when there are more.
    cores_free: seconds === 0 ? 0 : Math.max(0, Math.min(own.cores_free, left)),
    cores_per_task_max: seconds === 0 ? 0 : Math.min(own.cores_per_task_max, cores || Infinity),
    walltime_seconds_max: seconds || own.walltime_seconds_max,
    guests: { from_ms, ...(until_ms !== undefined && { until_ms }), ...(cores > 0 && { cores }) },
  }
}

/** Keeps what our own jobs go by, where the offer is for guests. True if there is more room. */
function keepOwnFigures(turn: Turn): boolean {
  const { view, self } = turn
  const capacity = view.get('capacity', 'own')
  const before = view.get('ownFigures', 'own')
  const isForAll = !self.guests && capacity?.queues === undefined
  if (isForAll && before) view.remove('ownFigures', 'own')
  if (isForAll || !capacity) return false
  const figures = ownFigures(turn, capacity)
  view.put('ownFigures', 'own', figures)
  return figures.cores_free > (before?.cores_free ?? 0)
}

/** What a task can have together, where no queue has the largest of each. */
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
      !all.some((other, place) => isWithin(one, other) && (place < at || !isWithin(other, one))),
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

function attributesOf(turn: Turn, { more }: CapacityRecord): ClusterOffer['attributes'] {
  // The figures stay as they are, so that homes of all versions ask and receive the reason.
  const closed =
    whyUnisolated(turn, 'guest') === undefined
      ? []
      : [{ name: 'no_guests', value: 'neither job accounts nor a sandbox' }]
  const said = [...closed, ...(more?.attributes ?? []), ...turn.self.attributes]
  return [...new Map(said.map((one) => [one.name, one])).values()].map(({ name, value }) =>
    typeof value === 'string' ? { kind: 'text', name, value } : { kind: 'number', name, value },
  )
}

/**
 * Keeps an offer if it is newer and genuine; otherwise only counts it. True if it has more free
 * cores.
 */
export function keepOffer(turn: Turn, note: string): boolean {
  const considered = considerOffer(note, offerContext(turn.view, turn.self, turn.now))
  if (considered.ok) return keepJudged(turn, considered.value)
  count(turn, `offer_${considered.refusal.reason}`)
  return false
}

/**
 * As `keepOffer`, for an offer that was checked just now: gossip is checked before it is passed on.
 * Offers are not stored on the disk.
 */
export function keepJudged(turn: Turn, kept: KeptOffer): boolean {
  const { offer } = kept
  const known = turn.view.get('offers', offer.site)
  if (known && known.offer.sequence >= offer.sequence) {
    const reason: OfferRefusal['reason'] = 'not_newer'
    count(turn, `offer_${reason}`)
    return false
  }
  turn.view.put('offers', offer.site, kept)
  const moved = !known || known.offer.addresses.join() !== offer.addresses.join()
  if (moved && offer.site !== turn.self.site) rememberAddresses(turn, offer)
  return offer.cores_free > (known?.offer.cores_free ?? 0)
}

function rememberAddresses(turn: Turn, offer: ClusterOffer): void {
  const member = turn.view.get('members', offer.site)
  // Newcomers get these addresses, and refuse malformed ones.
  const addresses = readAddresses(offer.addresses)
  if (!member || member.addresses.join() === addresses.join()) return
  change(turn, 'members', offer.site, { addresses })
  turn.effects.push({ kind: 'connectMembers' })
}

/** Frees memory, page by page. Nobody uses an expired offer anyway. */
export function forgetOffers({ view, now }: Turn, page: Page): void {
  for (const site of namesOn(view, page)) {
    const kept = view.get('offers', site)
    if (kept && kept.expiresEpochMs <= now) view.remove('offers', site)
  }
}
