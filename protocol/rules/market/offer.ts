// Defines a site's offer: its resources, prices and addresses. The site signs the offer and
// publishes it by gossip. Each daemon stores the newest offer of every site; together they form the
// directory.
//
// Refusals in order of precedence: malformed [OFFER-1], wrong_federation [OFFER-2], not_newer
// [OFFER-3], wrong_author [OFFER-4], bad_signature [OFFER-5], expired [OFFER-6]. A known offer is
// dropped before the cost of verifying its signature is incurred. Of an offer with another protocol
// number, only the header is read [PROTOCOL-2].

import { assert } from '../../base/assert.ts'
import { parseSealed, seal, verifySealed, type Sealed } from '../../base/envelope.ts'
import type { FederationId, SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import type { Signer, Verifier } from '../../base/note.ts'
import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import {
  amount,
  hash,
  integer,
  knownOf,
  list,
  opened,
  openRecord,
  optional,
  shaped,
  siteName,
  text,
  unshape,
  type Shaped,
} from '../../base/shape.ts'
import { mulDivDown, zeroMicrocredits, type Microcredits } from '../../base/units.ts'
import {
  abilityNames,
  largestMax,
  largestShape,
  licenseShape,
  type SiteResources,
} from '../jobs/needs.ts'
import { traitsOf } from '../jobs/platform/scheduler-traits.ts'
import { offeredPlatformShape } from '../jobs/platform/site-platform.ts'
import type { Attributes } from '../jobs/requirements.ts'
import type { Rates } from '../ledger/tariff.ts'
import { unitLimits, unitShape } from './allocation-unit.ts'
import { factFields, namedAttributes } from './offered-facts.ts'
import {
  defaultRowName,
  loadFactorOf,
  priceListShape,
  ratesFor,
  rowFor,
  smallTask,
  type PricedTask,
  type PriceList,
  type PriceRow,
} from './prices.ts'
import { protocolField, statedProtocol } from './protocol-number.ts'
import { offeredDataShape } from './site-data.ts'

const count = (): ReturnType<typeof integer> => integer({ min: 0, max: Number.MAX_SAFE_INTEGER })

/** [RELAY-5] The number of relays that an offer names. */
export const viaMax = 2

/** [PROTOCOL-2] These fields are the same under every protocol number. */
const headerFields = {
  protocol: protocolField,
  /** The version of the site's daemon. It is only displayed. */
  version: optional(text({ bytesMax: 64 })),
  fed: hash(),
  site: siteName(),
  /** Increases with every offer of the site, including across restarts. */
  sequence: integer({ min: 1, max: Number.MAX_SAFE_INTEGER }),
  at: count(),
  valid_seconds: integer({ min: 1, max: 86_400 }),
  /** [GOSSIP-3] 1 if the site sends the offer to every member itself, so it is not forwarded. */
  flooded: optional(integer({ min: 0, max: 1 })),
  addresses: list(text({ bytesMax: 256 }), { max: 16 }),
  /** [RELAY-5] The site's tunnel, 1 if it relays, and the relays to which it stays linked. */
  url: optional(text({ bytesMax: 1_024 })),
  relay: optional(integer({ min: 0, max: 1 })),
  via: optional(list(siteName(), { max: viaMax })),
}
const headerShape = openRecord(headerFields)

export const offerShape = openRecord({
  ...headerFields,
  protocol: integer({ min: 1, max: 1_000_000 }),
  version: text({ bytesMax: 64 }),
  scheduler: text({ bytesMax: 32 }),
  cores_total: count(),
  cores_free: count(),
  /** Cores that run no task, even if they are reserved or a queued task waits for them. */
  cores_idle: count(),
  /** Cores that other workloads than gridnode's use. */
  cores_other: count(),
  /** [COPY-1] 1: the site accepts siblings of tasks that are queued elsewhere. */
  copies: optional(integer({ min: 0, max: 1 })),
  memory_mib_total: count(),
  memory_mib_free: count(),
  tasks_queued: count(),
  tasks_running: count(),
  /** Limits for a task that runs on a single node. */
  cores_per_task_max: count(),
  memory_mib_per_task_max: count(),
  walltime_seconds_max: count(),
  /** Core speed, where 1000 is the reference core. */
  speed_permille: integer({ min: 1, max: 1_000_000 }),
  tariff: hash(),
  rate_task: amount(),
  rate_core_hour: amount(),
  rate_gib_hour: amount(),
  /**
   * Default credit limit for members without an individual limit; absent if there is none.
   * Published in federations of more than 256 sites.
   */
  credit: optional(amount()),
  /** The current factor on the site's posted prices. */
  factor_permille: integer({ min: 1, max: 1_000_000 }),
  /** 1 if the site's bidding program set the factor; absent if it derives from the load. */
  factor_by_program: optional(integer({ min: 0, max: 1 })),
  ...factFields,
  /** [GUEST-4] When and on how many cores guest jobs may run. Default: no limit. */
  guests: optional(
    openRecord({
      /** The current or next interval of guest hours; unbounded if `until_ms` is absent. */
      from_ms: count(),
      until_ms: optional(count()),
      cores: optional(count()),
    }),
  ),
  /** [RENT-2] The site's `[rentals]` settings. Present with the ability `rentals`. */
  rentals: optional(
    openRecord({
      cores: count(),
      soonest_s: count(),
      ahead_s: count(),
      booked_core_hours_max: optional(count()),
      /** With guest hours: the limits above, as they are when the hours do not reduce them. */
      cores_per_task_max: optional(count()),
      walltime_seconds_max: optional(count()),
    }),
  ),
  /** [PRICE-5] The complete price list. Absent if the offer would otherwise exceed its size limit. */
  prices: optional(priceListShape),
  /** Optional capabilities of the scheduler. Default: none. */
  abilities: optional(knownOf(abilityNames, { max: 64 })),
  /** [RUN-13] Size limit for the new and changed files of one task. */
  results_mib_max: count(),
  /** [DATA-3] Origins, data sets and cache size. Present with the ability `data`. */
  data: optional(offeredDataShape),
  /** [DATA-12] Every input that was used after this time is still in the cache or the spool. */
  kept_since_ms: optional(count()),
  /** [PLATFORM-2] Absent until the site has detected it, and at a gateway site. */
  platform: optional(offeredPlatformShape),
  /** [UNIT-2] The units in which the site's queues allocate. */
  units: list(unitShape, { max: 4 * unitLimits.units }),
  nodes_total: optional(count()),
  gpus_total: optional(count()),
  gpus_free: optional(count()),
  licences: optional(list(opened(licenseShape), { max: 64 })),
  queues: optional(list(text({ bytesMax: 64 }), { max: 64 })),
  /** The largest resource combinations, if no task can have all the maximums together. */
  largest: optional(list(opened(largestShape), { max: largestMax })),
})

export type ClusterOffer = Shaped<typeof offerShape>
export type OfferHeader = Shaped<typeof headerShape>

/** [BUY-1] Returns whether a site only submits jobs. Accepts an offer or the site's settings. */
export function isBuyerOnly(site: { readonly scheduler: string } | undefined): boolean {
  return site !== undefined && traitsOf(site.scheduler).tasksRun === 'nowhere'
}

/** [RENT-4] Returns an offer as it applies to rentals, whose start is not in the current hours. */
export function offerForRentals(offer: ClusterOffer): ClusterOffer {
  const { guests: _, ...rest } = offer
  return {
    ...rest,
    cores_per_task_max: offer.rentals?.cores_per_task_max ?? offer.cores_per_task_max,
    walltime_seconds_max: offer.rentals?.walltime_seconds_max ?? offer.walltime_seconds_max,
  }
}

/** Extracts the resources that needs.ts checks from an offer. */
export function offerResources(offer: ClusterOffer): SiteResources {
  return {
    coresTotal: offer.cores_total,
    coresPerTaskMax: offer.cores_per_task_max,
    memoryMibPerTaskMax: offer.memory_mib_per_task_max,
    nodesTotal: offer.nodes_total ?? 1,
    gpusTotal: offer.gpus_total ?? 0,
    abilities: offer.abilities ?? [],
    licences: offer.licences ?? [],
    ...(offer.largest && { largest: offer.largest }),
    ...(offer.data && {
      data: { ...offer.data, arch: offer.machine.arch },
    }),
  }
}

/** An offer and its note, as stored in the directory. `expiresEpochMs` is by the local clock. */
export interface StoredOffer {
  readonly offer: ClusterOffer
  readonly note: string
  readonly receivedEpochMs: number
  readonly expiresEpochMs: number
  /** The offer arrived through other members, and the site has not been linked since. */
  readonly isSecondhand?: boolean
}

/** An authentic offer of a site with another protocol number. */
export interface ForeignOffer {
  readonly offer: OfferHeader
  readonly isForeign: true
}

export interface OfferRefusal {
  readonly reason:
    | 'malformed'
    | 'wrong_federation'
    | 'wrong_author'
    | 'bad_signature'
    | 'expired'
    | 'not_newer'
  readonly detail: string
}

/** Maximum clock skew between two sites before a fresh offer is considered expired. */
export const offerClockSkewMsMax = 10 * 60_000

export function sealOffer(offer: ClusterOffer, signer: Signer): string {
  return seal('offer', unshape(offer), signer).note
}

export interface OfferContext {
  readonly federation: FederationId
  /** Returns the author's statement key, if the author is a member. */
  readonly verifierOf: (site: SiteName) => Verifier | undefined
  readonly protocol: number
  /** Returns the sequence number of the site's latest known offer. */
  readonly knownSequence: (site: SiteName) => number | undefined
  readonly nowEpochMs: number
}

/**
 * Validates an offer and decides whether it replaces the known one. A stale offer is dropped before
 * its signature is verified.
 */
export function considerOffer(
  note: string,
  context: OfferContext,
): Outcome<StoredOffer | ForeignOffer, OfferRefusal> {
  const sealed = parseSealed(note, { bytesMax: limits.offerBytes })
  if (!sealed.ok) return refuse({ reason: 'malformed', detail: sealed.refusal.detail })
  const offer = readOffer(sealed.value, context.protocol)
  if (!offer.ok) return offer
  const { fed, site, sequence, at, valid_seconds } = offer.value.offer
  if (fed !== context.federation) {
    return refuse({ reason: 'wrong_federation', detail: `the offer belongs to federation ${fed}` })
  }
  const known = context.knownSequence(site)
  if (known !== undefined && known >= sequence) {
    return refuse({
      reason: 'not_newer',
      detail:
        `offer ${known} of ${site} is already known; this offer is not newer ` + 'and is ignored',
    })
  }
  const verifier = context.verifierOf(site)
  if (!verifier) return refuse({ reason: 'wrong_author', detail: `${site} is not a member` })
  if (!verifySealed(sealed.value, verifier)) {
    return refuse({ reason: 'bad_signature', detail: `not signed by ${site}` })
  }
  const now = context.nowEpochMs
  const expiresByAuthor = at + valid_seconds * 1000
  if (expiresByAuthor + offerClockSkewMsMax < now) {
    return refuse({
      reason: 'expired',
      detail: `expired at ${expiresByAuthor}; the current time is ${now}`,
    })
  }
  if ('isForeign' in offer.value) return ok(offer.value)
  const expiresEpochMs = now + valid_seconds * 1000
  return ok({ ...offer.value, note, receivedEpochMs: now, expiresEpochMs })
}

function readOffer(
  sealed: Sealed,
  protocol: number,
): Outcome<Pick<StoredOffer, 'offer'> | ForeignOffer, OfferRefusal> {
  if (sealed.kind !== 'offer') {
    return refuse({ reason: 'malformed', detail: `expected an offer, got ${sealed.kind}` })
  }
  const whole = shaped(offerShape, sealed.body)
  if (whole.ok && whole.value.protocol === protocol) return ok({ offer: whole.value })
  const header = shaped(headerShape, sealed.body)
  if (header.ok && statedProtocol(header.value) !== protocol) {
    return ok({ offer: header.value, isForeign: true })
  }
  assert(!whole.ok, 'a complete offer has a header')
  return refuse({ reason: 'malformed', detail: whole.refusal.detail })
}

/** Returns the values that expressions can read: an offer's fields and named attributes. */
export function offerAttributes(offer: ClusterOffer): Attributes {
  if (!attributesByOffer.has(offer)) attributesByOffer.set(offer, deriveAttributes(offer))
  return attributesByOffer.get(offer)!
}

/** Every pass of the dispatcher evaluates each offer for each class of pending jobs. */
const attributesByOffer = new WeakMap<ClusterOffer, Attributes>()

function deriveAttributes(offer: ClusterOffer): Attributes {
  const { libc, distribution, cpu_features, programs } = offer.platform ?? {}
  return {
    ...namedAttributes(offer),
    ...(libc !== undefined && { libc }),
    ...(distribution !== undefined && { distribution }),
    ...(cpu_features && { cpu_features }),
    ...(programs && { programs }),
    site: offer.site,
    scheduler: offer.scheduler,
    cores_total: offer.cores_total,
    cores_free: offer.cores_free,
    memory_mib_total: offer.memory_mib_total,
    memory_mib_free: offer.memory_mib_free,
    tasks_queued: offer.tasks_queued,
    tasks_running: offer.tasks_running,
    cores_per_task_max: offer.cores_per_task_max,
    memory_mib_per_task_max: offer.memory_mib_per_task_max,
    walltime_seconds_max: offer.walltime_seconds_max,
    speed_permille: offer.speed_permille,
    rate_task: Number(offer.rate_task),
    rate_core_hour: Number(offer.rate_core_hour),
    rate_gib_hour: Number(offer.rate_gib_hour),
    factor_permille: offer.factor_permille,
    results_mib_max: offer.results_mib_max,
    nodes_total: offer.nodes_total ?? 1,
    gpus_total: offer.gpus_total ?? 0,
    gpus_free: offer.gpus_free ?? 0,
    licences: Object.fromEntries((offer.licences ?? []).map(({ name, count: has }) => [name, has])),
    queues: offer.queues ?? [],
    abilities: offer.abilities ?? [],
    datasets: Object.fromEntries(
      (offer.data?.datasets ?? []).map(({ name, version }) => [name, version]),
    ),
  }
}

/** Returns the site's price list. If the offer omits it, the flat rates are the estimate. */
export function pricesOf(offer: ClusterOffer): PriceList {
  const { rate_task: task, rate_core_hour: core_hour, rate_gib_hour: gib_hour } = offer
  return (
    offer.prices ?? {
      offset_minutes: 0,
      rows: [
        {
          name: defaultRowName,
          task,
          core_hour,
          gib_hour,
          gpu_hour: zeroMicrocredits,
          factor_permille_max: offer.factor_permille,
        },
      ],
    }
  )
}

interface CurrentPrice {
  readonly row: PriceRow
  readonly rates: Rates
  /** The factor that applies to the rates. */
  readonly factorPermille: number
}

/** [PRICE-6] Returns a site's current price for such a task, according to its offer. */
export function currentPriceOf(offer: ClusterOffer, task: PricedTask, nowMs: number): CurrentPrice {
  const prices = pricesOf(offer)
  // [SPARE-1] A site does not preempt its own jobs, so they never get the lower price.
  const priced = offer.site === task.home ? { ...task, interruptible: false } : task
  const row = rowFor(prices, priced, nowMs)
  const max = row.factor_permille_max
  const isPlain = max === rowFor(prices, smallTask, nowMs).factor_permille_max
  const load = { coresTotal: offer.cores_total, coresFree: offer.cores_free }
  // The factor in the offer belongs to the row for small tasks.
  const byLoad = isPlain ? offer.factor_permille : loadFactorOf(max, load)
  // [RENT-4] Today's load does not affect the price of a rental.
  const factorPermille = task.startEpochMs === undefined ? byLoad : 1_000
  return { row, rates: ratesFor(row, task), factorPermille }
}

/**
 * Returns the current prices as attributes for expressions, in microcredits. `ownPermille` is the
 * share that a site charges its own users [ALLOW-4].
 */
export function priceAttributes(
  offer: ClusterOffer,
  task: PricedTask,
  nowMs: number,
  ownPermille = 0,
): Attributes {
  const { row, factorPermille } = currentPriceOf(offer, task, nowMs)
  const factor = BigInt(offer.site === task.home ? ownPermille : factorPermille)
  const scaled = (rate: Microcredits): number => Number(mulDivDown(rate, factor, 1_000n))
  return {
    price_task: scaled(row.task),
    price_core_hour: scaled(row.core_hour),
    price_gib_hour: scaled(row.gib_hour),
    price_gpu_hour: scaled(row.gpu_hour),
  }
}
