// Finds the prices that this host asks for a task, by its list, and says them on its ledger: a bid
// names the tariff that has exactly these rates.
//
// Invariant: the same rates are never said twice. Statements stay for ever, so what members can
// have this site say is bounded [PRICE-3].

import type { Sid, SiteName } from '../../base/ids.ts'
import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import { formatDuration, zeroMicrocredits } from '../../base/units.ts'
import { issueStatement } from '../../rules/ledger/ledger.ts'
import type { TariffFields } from '../../rules/ledger/statement.ts'
import type { KnownTariff } from '../../rules/ledger/tables.ts'
import type { BidRefusalReason } from '../../rules/market/bid.ts'
import {
  fits,
  isRowOpen,
  loadFactorOf,
  offeredList,
  otherwiseName,
  priceEnds,
  ratesFor,
  rowFor,
  smallTask,
  type HostPriceRow,
  type HostPrices,
  type PricedTask,
  type PriceList,
  type PriceRow,
} from '../../rules/market/prices.ts'
import { whyNoUrgentStatements } from '../links/readiness.ts'
import type { HostContract } from '../model/host-records.ts'
import type { Self } from '../model/tables.ts'
import type { Turn } from '../model/turn.ts'
import { capacityIn, coresLeft } from './capacity.ts'

export type TariffRates = Omit<TariffFields, 'rounding'>

export interface AskedPrice {
  readonly row: HostPriceRow
  readonly rates: TariffRates
  /** The tariff on our ledger that has these rates; absent: none yet. */
  readonly sid?: Sid
}

/** The rows of the config, then its tariff for all else. */
export function priceListOf({
  prices,
  tariff,
}: { readonly prices?: HostPrices | undefined } & Pick<Self, 'tariff'>): HostPrices {
  const otherwise: HostPriceRow = {
    name: otherwiseName,
    task: tariff.task,
    core_hour: tariff.coreHour,
    gib_hour: tariff.gibHour,
    gpu_hour: tariff.gpuHour ?? zeroMicrocredits,
    factor_permille_max: tariff.loadFactorMaxPermille,
  }
  return { offset_minutes: 0, ...prices, rows: [...(prices?.rows ?? []), otherwise] }
}

/**
 * The same as it counts now: a row whose tasks run in a queue of their own is for what that queue
 * can take, and left out while the scheduler does not show it.
 */
export function pricesNow({ self, view }: Pick<Turn, 'self' | 'view'>): HostPrices {
  const list = priceListOf(self)
  const rows = list.rows.flatMap((row): readonly HostPriceRow[] => {
    if (row.queue === undefined) return [row]
    const queue = capacityIn({ view }, row.queue)
    return queue
      ? [
          {
            ...row,
            memory_mib_max: queue.memoryMibPerTaskMax,
            cores_max: queue.coresPerTaskMax,
            walltime_seconds_max: Math.min(
              row.walltime_seconds_max ?? Infinity,
              queue.walltimeSecondsMax,
            ),
          },
        ]
      : []
  })
  return { ...list, rows }
}

/** As others may read it. */
export function publicPrices(turn: Pick<Turn, 'self' | 'view' | 'now'>): PriceList {
  const own = pricesNow(turn)
  const rows = own.rows.map(({ queue: _, ...row }) => row)
  return offeredList({ ...own, rows }, turn.now).list
}

/**
 * [PRICE-1] What such a task costs now. Our own jobs pay nothing: for them the plain tariff is
 * named. New prices of `[tariff]` may have to wait [DELIVER-8]; until then the old ones count.
 * `chosen` is the name of the row that counts instead of the first that matches.
 */
export function askedFor(
  turn: Pick<Turn, 'self' | 'view' | 'now'>,
  task: PricedTask,
  chosen?: string,
): AskedPrice {
  const { self, view, now } = turn
  const list = pricesNow(turn)
  const otherwise = list.rows.at(-1)!
  const isOwn = task.home === self.site
  const named = list.rows.find(({ name }) => name === chosen)
  const row = isOwn ? otherwise : (named ?? rowFor(list, task, now))
  const rates = tariffOf(self, row, isOwn ? smallTask : task)
  const sid = view.get('tariffsByRates', keyOf(rates))
  if (sid !== undefined) return { row, rates, sid }
  const last = view.get('ownTariff', 'own')
  const before = last === undefined ? undefined : view.get('ledgerTariffs', last)
  const isPlain = row === otherwise && (isOwn || task.gpus === 0)
  return before && isPlain ? { row, rates: before, sid: before.sid } : { row, rates }
}

function tariffOf({ tariff }: Self, row: PriceRow, task: PricedTask): TariffRates {
  return {
    ...ratesFor(row, task),
    speed_permille: tariff.speedPermille,
    factor_permille_max: row.factor_permille_max,
  }
}

function keyOf(rates: TariffRates): string {
  const { task, core_hour, gib_hour, speed_permille, factor_permille_max } = rates
  return [task, core_hour, gib_hour, speed_permille, factor_permille_max].join('/')
}

/** The tariff that counts now for a small task of a site that no row names. */
export function postedPrices(turn: Pick<Turn, 'self' | 'view' | 'now'>): KnownTariff | undefined {
  const { sid } = askedFor(turn, smallTask)
  return sid && turn.view.get('ledgerTariffs', sid)
}

/** Prices rise in proportion to the load, from 1000 when idle to the row's maximum when full. */
export function loadFactor(turn: Turn, most: number, queue?: string): number {
  const coresTotal = capacityIn(turn, queue)?.coresTotal ?? 0
  return loadFactorOf(most, { coresTotal, coresFree: coresLeft(turn, queue) })
}

/**
 * [PRICE-4] Whether such tasks have another price by now than their contract. A row that the site's
 * own program has chosen counts as long as its hours last.
 */
export function isPriceOver(turn: Turn, contract: HostContract): boolean {
  const { view, self, now } = turn
  const { sid, home, row, pricedUntilEpochMs = 0 } = contract
  if (home === self.site || sid === '' || now < pricedUntilEpochMs) return false
  const terms = view.get('ledgerContracts', sid)?.terms
  const agreed = terms && view.get('ledgerTariffs', terms.tariff)
  const chosen = row !== undefined && isRowOpen(pricesNow(turn), row, now) ? row : undefined
  const price = askedFor(turn, { ...contract, gpus: contract.gpus ?? 0 }, chosen)
  return agreed !== undefined && keyOf(agreed) !== keyOf(price.rates)
}

/**
 * [PRICE-7] Until when a task may start at the price of a row that requires the whole walltime;
 * undefined: its price has no such limit.
 */
export function priceStartBy(turn: Turn, task: PricedTask): number | undefined {
  if (!hasWholeWalltime(turn) || !askedFor(turn, task).row.whole_walltime) return undefined
  return priceEnds(pricesNow(turn), task, turn.now)
}

/** The same for the tasks of a contract; 0: that time has passed. */
export function contractStartBy(turn: Turn, contract: HostContract): number | undefined {
  const { view, self } = turn
  // A row that the bidding program has chosen applies to any task.
  if (!hasWholeWalltime(turn) || contract.sid === '' || contract.row !== undefined) return undefined
  const terms = view.get('ledgerContracts', contract.sid)?.terms
  const agreed = terms && view.get('ledgerTariffs', terms.tariff)
  if (!agreed) return undefined
  const task = { ...contract, gpus: contract.gpus ?? 0 }
  if (keyOf(askedFor(turn, task).rates) === keyOf(agreed)) return priceStartBy(turn, task)
  const { rows } = pricesNow(turn)
  const agreedRows = rows.filter(
    (row) => fits(row, task) && keyOf(tariffOf(self, row, task)) === keyOf(agreed),
  )
  return agreedRows.length > 0 && agreedRows.every((row) => row.whole_walltime) ? 0 : undefined
}

function hasWholeWalltime({ self }: Turn): boolean {
  return self.prices?.rows.some((row) => row.whole_walltime) ?? false
}

/** After a start: finds the tariffs that we have said before. */
export function findTariffs({ view }: Turn): void {
  for (const [sid] of Array.from(view.entries('tariffNotes'))) {
    const known = view.get('ledgerTariffs', sid)
    if (known) view.put('tariffsByRates', keyOf(known), known.sid)
  }
}

/**
 * [PRICE-2] Says the rates of all rows for tasks without graphics processors, as far as they are
 * new. True when there were any.
 */
export function postPrices(turn: Turn): boolean {
  const { view, self } = turn
  if (whyNoUrgentStatements(turn)) return false
  let isNew = false
  for (const row of priceListOf(self).rows) {
    if (row.gpus === 1) continue
    const rates = tariffOf(self, row, smallTask)
    const known = view.get('tariffsByRates', keyOf(rates))
    const sid = known ?? post(turn, rates)
    isNew ||= known === undefined && sid !== undefined
    if (row.name !== otherwiseName || sid === undefined) continue
    isNew ||= view.get('ownTariff', 'own') !== sid
    view.put('ownTariff', 'own', sid)
  }
  return isNew
}

function post({ view, self, now }: Turn, rates: TariffRates): Sid | undefined {
  const { task, core_hour, gib_hour, speed_permille, factor_permille_max } = rates
  const issued = issueStatement(view, self.signer, {
    kind: 'tariff',
    to: '*',
    at: now,
    task,
    core_hour,
    gib_hour,
    speed_permille,
    factor_permille_max,
    rounding: 'down',
  })
  if (!issued.ok) return undefined
  const { sid, note } = issued.value
  view.put('tariffNotes', sid, note)
  view.put('tariffsByRates', keyOf(rates), sid)
  return sid
}

const hourMs = 3_600_000
/** Tariffs for graphics processors in an hour, for one home and in all. */
export const tariffsAskedMax = { home: 4, all: 16 } as const
/** A peer that restores its ledger takes 1,024 of one site from others [RECOVER-2]. */
export const tariffsKeptMax = 1_000

type Refusal = { readonly reason: BidRefusalReason; readonly detail: string }

/** [PRICE-3] Says the rates for a size of task with graphics processors that is new here. */
export function postAsked(
  turn: Turn,
  { home, cores, gpus }: PricedTask & { readonly home: SiteName },
  rates: TariffRates,
): Outcome<Sid, Refusal> {
  const { view, now } = turn
  if (whyNoUrgentStatements(turn)) return refuse(noPrices)
  const recent = (view.get('tariffsAsked', 'own') ?? []).filter(
    ({ epochMs }) => epochMs + hourMs > now,
  )
  const ofHome = recent.filter((one) => one.home === home)
  const full =
    ofHome.length >= tariffsAskedMax.home
      ? ofHome
      : recent.length >= tariffsAskedMax.all
        ? recent
        : []
  const detail = `the price of ${gpus} GPUs with ${cores} cores is not posted yet`
  if (full.length > 0) {
    const seconds = Math.ceil((full[0]!.epochMs + hourMs - now) / 1_000)
    return refuse({ reason: 'busy', detail: `${detail}; ask again in ${formatDuration(seconds)}` })
  }
  if ([...view.entries('tariffNotes')].length >= tariffsKeptMax) {
    return refuse({ reason: 'busy', detail: `${detail}, and its ledger takes no more prices` })
  }
  const sid = post(turn, rates)
  if (sid === undefined) return refuse(noPrices)
  view.put('tariffsAsked', 'own', [...recent, { home, epochMs: now }])
  return ok(sid)
}

export const noPrices = {
  reason: 'draining',
  detail: 'its prices are not on its ledger yet',
} as const
