// Looks up this host's price for a task in its price list, and publishes the rates in its ledger: a
// bid refers to the tariff with exactly these rates.
//
// Invariant: the same rates are never published twice. Statements are permanent, so the number that
// members can cause this site to issue is limited [PRICE-3].

import type { Sid, SiteName } from '../../base/ids.ts'
import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import { formatDuration, hourMs, zeroMicrocredits } from '../../base/units.ts'
import type { GpuTerms } from '../../rules/ledger/billing-references.ts'
import { issueStatement } from '../../rules/ledger/ledger.ts'
import type { TariffFields } from '../../rules/ledger/statement.ts'
import type { KnownTariff } from '../../rules/ledger/tables.ts'
import type { Allocated } from '../../rules/market/allocation-unit.ts'
import { calledTask, type Announcement } from '../../rules/market/announce.ts'
import type { BidRefusalReason } from '../../rules/market/bid.ts'
import {
  bytesPerTaskOf,
  defaultRowName,
  isRowOpen,
  loadFactorOf,
  offeredList,
  priceEnds,
  ratesFor,
  rowFor,
  rowMatches,
  servesPurpose,
  smallTask,
  type HostPriceRow,
  type HostPrices,
  type PricedTask,
  type PriceList,
  type PriceRow,
} from '../../rules/market/prices.ts'
import { whyNoUrgentStatements } from '../links/readiness.ts'
import { priceListOf } from '../model/configured-prices.ts'
import type { HostContract } from '../model/host-records.ts'
import type { Self } from '../model/tables.ts'
import { signingTime } from '../model/time-doubt.ts'
import type { Turn } from '../model/turn.ts'
import { capacityIn, coresLeft } from './capacity.ts'
import { allocatedTo } from './routing/units.ts'

export type TariffRates = Omit<TariffFields, 'rounding'>

export interface TaskPrice {
  readonly row: HostPriceRow
  readonly rates: TariffRates
  /** The tariff in the local ledger with these rates. Absent if there is none yet. */
  readonly sid?: Sid
  /** [UNIT-1] Absent if the tasks get the cores that they request. */
  readonly allocated?: Allocated
}

type HostTask = PricedTask & Pick<TaskPrice, 'allocated'>

/**
 * Returns the effective price list. A row with its own queue is limited to what that queue can run,
 * and is omitted while the scheduler does not list the queue.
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

/** Returns the price list as published to other sites. */
export function publicPrices(turn: Pick<Turn, 'self' | 'view' | 'now'>): PriceList {
  const own = pricesNow(turn)
  const rows = own.rows.map(({ queue: _, ...row }) => row)
  return offeredList({ ...own, rows }, turn.now).list
}

/**
 * [PRICE-1] Returns the current price of a task. Local jobs pay nothing, and refer to the default
 * tariff. New `[tariff]` prices may be delayed [DELIVER-8]; the old ones apply until then. `chosen`
 * names a row that overrides the first matching one.
 */
export function priceForTask(
  turn: Pick<Turn, 'self' | 'view' | 'now'>,
  task: HostTask,
  chosen?: string,
): TaskPrice {
  const { self, view, now } = turn
  const list = pricesNow(turn)
  const otherwise = list.rows.at(-1)!
  const isOwn = task.home === self.site
  const named = list.rows.find((one) => one.name === chosen && servesPurpose(one, task))
  const row = isOwn ? ownRow(list, task, now) : (named ?? rowFor(list, task, now))
  const rates = tariffOf(self, row, isOwn ? smallTask : task)
  const sid = view.get('tariffsByRates', keyOf(rates))
  if (sid !== undefined) return { row, rates, sid }
  const last = view.get('ownTariff', 'own')
  const before = last === undefined ? undefined : view.get('ledgerTariffs', last)
  const isPlain = isOwn || (row === otherwise && !needsOwnTariff(task))
  return before && isPlain ? { row, rates: before, sid: before.sid } : { row, rates }
}

/** Like `priceForTask`, with what the scheduler allocates in the queue of the matching row. */
export function priceForCall(
  turn: Pick<Turn, 'self' | 'view' | 'now'>,
  call: Announcement,
  chosen?: string,
): TaskPrice {
  const task = calledTask(call)
  const price = priceForTask(turn, task, chosen)
  const allocated = allocatedTo(turn, call, price.row.queue)
  return allocated ? { ...priceForTask(turn, { ...task, allocated }, chosen), allocated } : price
}

/** [PRICE-3] Returns whether the rates depend on the task's size, and are published on demand. */
export function needsOwnTariff({ gpus }: Pick<PricedTask, 'gpus'>): boolean {
  return gpus > 0
}

/** Returns the default row. A local rental also needs the dedicated queue, if there is one. */
function ownRow(list: HostPrices, task: PricedTask, nowMs: number): HostPriceRow {
  const otherwise = list.rows.at(-1)!
  const row = task.startEpochMs === undefined ? otherwise : rowFor(list, task, nowMs)
  return isDedicated(row) ? { ...otherwise, for: 'rentals', queue: row.queue } : otherwise
}

/** [RENT-7] Returns whether the row names a queue in which rentals need no reservation. */
export function isDedicated(row: HostPriceRow): row is HostPriceRow & { readonly queue: string } {
  return row.for === 'rentals' && row.queue !== undefined
}

function unitPrices(row: PriceRow, task: HostTask): Omit<GpuTerms, 'contract'> {
  const { gpus, allocated } = task
  // The price of the GPUs is spread over the cores that are metered.
  const cores = allocated?.cores ?? task.cores
  return { gpus, cores, core_hour: row.core_hour, gpu_hour: row.gpu_hour }
}

/** Returns the list prices behind the rate of a contract with GPUs. */
export function gpuTermsFor(turn: Turn, contract: HostContract, tariff: Sid): GpuTerms | undefined {
  const agreed = turn.view.get('ledgerTariffs', tariff)
  if (!agreed || !contract.gpus || contract.sid === '') return undefined
  const task = contractTask(contract)
  const current = priceForTask(turn, task, contract.row).row
  const row = [current, ...pricesNow(turn).rows].find(
    (one) => keyOf(tariffOf(turn.self, one, task)) === keyOf(agreed),
  )
  // The price list may have been reloaded since the bid.
  const combined = !row && { core_hour: agreed.core_hour, gpu_hour: zeroMicrocredits }
  return { contract: contract.sid, ...unitPrices(row ?? current, task), ...combined }
}

function tariffOf({ tariff }: Self, row: PriceRow, task: HostTask): TariffRates {
  const units = unitPrices(row, task)
  return {
    ...ratesFor({ ...row, ...units }, units),
    speed_permille: tariff.speedPermille,
    factor_permille_max: row.factor_permille_max,
  }
}

function keyOf(rates: TariffRates): string {
  const { task, core_hour, gib_hour, speed_permille, factor_permille_max } = rates
  return [task, core_hour, gib_hour, speed_permille, factor_permille_max].join('/')
}

/** Returns the current tariff for a small task from a site that no row names. */
export function postedPrices(turn: Pick<Turn, 'self' | 'view' | 'now'>): KnownTariff | undefined {
  const { sid } = priceForTask(turn, smallTask)
  return sid && turn.view.get('ledgerTariffs', sid)
}

/**
 * Returns a factor that rises linearly with load, from 1000 when idle to the row's maximum when
 * full.
 */
export function loadFactor(turn: Turn, max: number, queue?: string): number {
  const coresTotal = capacityIn(turn, queue)?.coresTotal ?? 0
  return loadFactorOf(max, { coresTotal, coresFree: coresLeft(turn, queue) })
}

/**
 * [PRICE-4] Returns whether the current price differs from that of the contract. A row selected by
 * the pricing program applies as long as its hours last.
 */
export function isPriceOver(turn: Turn, contract: HostContract): boolean {
  const { view, self, now } = turn
  const { sid, home, row, pricedUntilEpochMs = 0 } = contract
  if (home === self.site || sid === '' || now < pricedUntilEpochMs) return false
  const terms = view.get('ledgerContracts', sid)?.terms
  const agreed = terms && view.get('ledgerTariffs', terms.tariff)
  const chosen = row !== undefined && isRowOpen(pricesNow(turn), row, now) ? row : undefined
  const price = priceForTask(turn, contractTask(contract), chosen)
  return agreed !== undefined && keyOf(agreed) !== keyOf(price.rates)
}

/**
 * [PRICE-7] Returns the latest start time at the price of a row that must cover the entire
 * walltime, or undefined if the price has no such limit.
 */
export function priceStartBy(turn: Turn, task: PricedTask): number | undefined {
  if (!hasWholeWalltime(turn) || !priceForTask(turn, task).row.whole_walltime) return undefined
  return priceEnds(pricesNow(turn), task, turn.now)
}

/** Like `priceStartBy`, for the tasks of a contract. Returns 0 if that time has passed. */
export function contractStartBy(turn: Turn, contract: HostContract): number | undefined {
  const { view, self } = turn
  // A row selected by the pricing program applies to any task.
  if (!hasWholeWalltime(turn) || contract.sid === '' || contract.row !== undefined) return undefined
  const terms = view.get('ledgerContracts', contract.sid)?.terms
  const agreed = terms && view.get('ledgerTariffs', terms.tariff)
  if (!agreed) return undefined
  const task = contractTask(contract)
  if (keyOf(priceForTask(turn, task).rates) === keyOf(agreed)) return priceStartBy(turn, task)
  const { rows } = pricesNow(turn)
  const agreedRows = rows.filter(
    (row) => rowMatches(row, task) && keyOf(tariffOf(self, row, task)) === keyOf(agreed),
  )
  return agreedRows.length > 0 && agreedRows.every((row) => row.whole_walltime) ? 0 : undefined
}

function contractTask(contract: HostContract): HostTask {
  const { gpus = 0, called } = contract
  const size = called && bytesPerTaskOf(called.inputsBytes + called.dataBytes, called.tasks)
  return { ...contract, gpus, ...size, interruptible: contract.noticeSeconds !== undefined }
}

function hasWholeWalltime({ self }: Turn): boolean {
  return self.prices?.rows.some((row) => row.whole_walltime) ?? false
}

/** Rebuilds the index of previously published tariffs at startup. */
export function findTariffs({ view }: Turn): void {
  for (const [sid] of Array.from(view.entries('tariffNotes'))) {
    const known = view.get('ledgerTariffs', sid)
    if (known) view.put('tariffsByRates', keyOf(known), known.sid)
  }
}

/** [PRICE-2] Publishes any new rates for tasks without GPUs. Returns true if there were any. */
export function publishPrices(turn: Turn): boolean {
  const { view, self } = turn
  if (whyNoUrgentStatements(turn)) return false
  let isNew = false
  for (const row of priceListOf(self).rows) {
    if (row.gpus === 1 || row.gpu_model !== undefined) continue
    const rates = tariffOf(self, row, smallTask)
    const known = view.get('tariffsByRates', keyOf(rates))
    const sid = known ?? publish(turn, rates)
    isNew ||= known === undefined && sid !== undefined
    if (row.name !== defaultRowName || sid === undefined) continue
    isNew ||= view.get('ownTariff', 'own') !== sid
    view.put('ownTariff', 'own', sid)
  }
  return isNew
}

function publish({ view, self, now, doubt }: Turn, rates: TariffRates): Sid | undefined {
  const { task, core_hour, gib_hour, speed_permille, factor_permille_max } = rates
  const issued = issueStatement(view, self.signer, {
    kind: 'tariff',
    to: '*',
    at: signingTime({ now, doubt }),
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

/** Maximum number of on-demand tariffs per hour, for one home and in total. */
export const tariffsOnDemandMax = { home: 4, all: 16 } as const
/** A peer that recovers its ledger imports at most 1,024 tariffs per site [RECOVER-2]. */
export const tariffsStoredMax = 1_000

type Refusal = { readonly reason: BidRefusalReason; readonly detail: string }

/** [PRICE-3] Publishes the rates for a task size that this site has not priced before. */
export function publishOnDemand(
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
    ofHome.length >= tariffsOnDemandMax.home
      ? ofHome
      : recent.length >= tariffsOnDemandMax.all
        ? recent
        : []
  const detail = `the price for this size (cores: ${cores}, GPUs: ${gpus}) is not published yet`
  if (full.length > 0) {
    const seconds = Math.ceil((full[0]!.epochMs + hourMs - now) / 1_000)
    return refuse({ reason: 'busy', detail: `${detail}; try again in ${formatDuration(seconds)}` })
  }
  if ([...view.entries('tariffNotes')].length >= tariffsStoredMax) {
    return refuse({
      reason: 'busy',
      detail: `${detail}, and the site's ledger has reached its tariff limit`,
    })
  }
  const sid = publish(turn, rates)
  if (sid === undefined) return refuse(noPrices)
  view.put('tariffsAsked', 'own', [...recent, { home, epochMs: now }])
  return ok(sid)
}

export const noPrices = {
  reason: 'draining',
  detail: 'the site has not published its prices yet',
} as const
