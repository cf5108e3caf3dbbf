// Builds the user-facing view of price lists: this site's own, and those in other sites' offers.

import type { PriceRowResponse, PricesResponse } from '../../../protocol/api/prices.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { mulDivDown, type Microcredits } from '../../../protocol/base/units.ts'
import { offsetAt } from '../../../protocol/rules/jobs/hours.ts'
import {
  currentPriceOf,
  pricesOf,
  type ClusterOffer,
} from '../../../protocol/rules/market/offer.ts'
import {
  smallTask,
  zoneOf,
  type PriceList,
  type PriceRow,
} from '../../../protocol/rules/market/prices.ts'
import { get } from '../../loop/tables.ts'

/** Returns undefined if no offer from the site is known. */
export function pricesResponse(
  tables: Tables,
  own: SiteName,
  site: string,
  epochMs: number,
): PricesResponse | undefined {
  const offer = get(tables, 'offers', site)?.offer
  if (!offer) return undefined
  const { row, factorPermille } = currentPrice(offer, own, epochMs)
  const { reasons = [] } = (site === own && get(tables, 'capacity', 'own')) || {}
  return {
    site,
    own: site === own,
    epochMs,
    ...(offer.prices && zoneFields(offer.prices, epochMs)),
    now: {
      row: row.name,
      coreHour: String(row.core_hour),
      askedCoreHour: askedCoreHour(offer, own, epochMs),
      factorPermille,
      ...(isByProgram(offer, factorPermille) && { factorByProgram: true }),
    },
    ...(offer.guests && { guests: guestFields(offer.guests) }),
    ...rentalFields(offer),
    ...(reasons.length > 0 && { reasons }),
    rows: priceRows(offer),
  }
}

function zoneFields(
  list: PriceList,
  epochMs: number,
): Pick<PricesResponse, 'offsetMinutes' | 'timeZone' | 'offsetChanges'> {
  const { time_zone: timeZone, offset_changes: changes } = list
  return {
    offsetMinutes: offsetAt(zoneOf(list), epochMs).minutes,
    ...(timeZone !== undefined && { timeZone }),
    ...(changes && { offsetChanges: changes.filter(({ at_ms }) => at_ms > epochMs) }),
  }
}

function isByProgram(offer: ClusterOffer, factorPermille: number): boolean {
  return offer.factor_by_program === 1 && factorPermille === offer.factor_permille
}

export function rentalFields({ rentals }: ClusterOffer): Pick<PricesResponse, 'rentals'> {
  if (!rentals) return {}
  const { cores, soonest_s, ahead_s, booked_core_hours_max: max } = rentals
  const times = { soonestSeconds: soonest_s, aheadSeconds: ahead_s }
  return { rentals: { cores, ...times, ...(max !== undefined && { bookedCoreHoursMax: max }) } }
}

function guestFields({
  from_ms,
  until_ms,
  cores,
}: NonNullable<ClusterOffer['guests']>): NonNullable<PricesResponse['guests']> {
  return {
    fromEpochMs: from_ms,
    ...(until_ms !== undefined && { untilEpochMs: until_ms }),
    ...(cores !== undefined && { cores }),
  }
}

/**
 * Returns the core-hour price that this site would pay there now. For its own offer, returns what
 * other sites pay.
 */
export function askedCoreHour(offer: ClusterOffer, own: SiteName, epochMs: number): string {
  const { row, factorPermille } = currentPrice(offer, own, epochMs)
  return String(times(row.core_hour, factorPermille))
}

function currentPrice(
  offer: ClusterOffer,
  own: SiteName,
  epochMs: number,
): ReturnType<typeof currentPriceOf> {
  return currentPriceOf(offer, { ...smallTask, home: offer.site === own ? '' : own }, epochMs)
}

function times(rate: Microcredits, factorPermille: number): bigint {
  return mulDivDown(rate, BigInt(factorPermille), 1_000n)
}

export function priceRows(offer: ClusterOffer): PriceRowResponse[] {
  return pricesOf(offer).rows.map(rowResponse)
}

function rowResponse(row: PriceRow): PriceRowResponse {
  const sizes = {
    memoryMibMin: row.memory_mib_min,
    memoryMibMax: row.memory_mib_max,
    coresMin: row.cores_min,
    coresMax: row.cores_max,
    bytesMin: row.bytes_min,
    walltimeSecondsMax: row.walltime_seconds_max,
  }
  const defined = Object.entries(sizes).filter(([, size]) => size !== undefined)
  return {
    name: row.name,
    ...(row.for !== undefined && { for: row.for }),
    ...(row.notice_s !== undefined && { noticeSeconds: row.notice_s }),
    hours: row.hours ?? [],
    homes: row.homes ?? [],
    ...(row.gpus !== undefined && { gpus: row.gpus === 1 }),
    ...(row.gpu_model !== undefined && { gpuModel: row.gpu_model }),
    ...Object.fromEntries(defined),
    ...(row.whole_walltime && { wholeWalltime: true }),
    task: String(row.task),
    coreHour: String(row.core_hour),
    gibHour: String(row.gib_hour),
    gpuHour: String(row.gpu_hour),
    factorPermilleMax: row.factor_permille_max,
  }
}
