// Creates an invoice between two sites for a period, from the log of one of them: accepted amounts
// with their usage, payments, and the opening and closing balances.
//
// Invariants: opening balance + invoiced - settled = closing balance. The billing time
// assigns an amount to a period. Amounts in the two directions are never mixed. Amounts paid by
// an allocation are listed but do not affect the balance.

import type { JobId, Sid, SiteName } from '../base/ids.ts'
import { ok, refuse, type Outcome } from '../base/outcome.ts'
import { formatCredits, microcredits, type Microcredits } from '../base/units.ts'
import { jobIdOf } from '../rules/jobs/job.ts'
import { addUsage, noUsage } from '../rules/jobs/run.ts'
import { allocationPaymentOf } from '../rules/ledger/allocation-payment.ts'
import { creditRefusalOf } from '../rules/ledger/billing-references.ts'
import { hostTimeAtRest } from '../rules/ledger/billing-time.ts'
import { dayOf } from '../rules/ledger/digest.ts'
import type { Usage } from '../rules/ledger/statement.ts'
import {
  timesOf,
  type Claim,
  type History,
  type HistoryEvent,
  type HoldHistory,
  type PairSums,
  type Settled,
  type StatementRef,
} from './history.ts'
import { itemize, withAdjustment, type Itemized } from './invoice-prices.ts'

/** An invoice with more accepted amounts has one line for each day, direction, payer and price instead. */
const invoiceLinesMax = 100_000

/** `fromEpochMs` is inclusive and `untilEpochMs` is exclusive. */
export interface Period {
  readonly fromEpochMs: number
  readonly untilEpochMs: number
}

/** An accepted amount, which the debtor (the home) owes the creditor (the host). */
export interface InvoiceLine extends Itemized {
  readonly creditor: SiteName
  readonly debtor: SiteName
  /** The statement that accepted the amount. */
  readonly accepted: StatementRef
  /** The usage statement for which the amount was accepted. */
  readonly usage: StatementRef
  readonly final: 0 | 1
  /** The time that assigns the amount to a period. */
  readonly billedEpochMs: number
  /** Absent in a day's line. */
  readonly job?: JobId
  readonly hold: Sid
  readonly holdIndex: number
  readonly contract: Sid
  /** The allocation that paid; '' when the amount is owed. */
  readonly grant: Sid | ''
  /** Usage not included in an earlier line. The first line for a claim includes all its usage. */
  readonly used: Usage
  readonly amount: Microcredits
  /** Only in a day's line: the number of amounts that it sums. The references are the last one's. */
  readonly items?: number
}

/** The final usage of one tranche, whether accepted or not. */
export interface InvoiceRun {
  readonly hold: HoldHistory
  readonly claim: Claim
  /** The times of the `held` and of the claim, corrected if the host's timestamps stand still. */
  readonly heldEpochMs: number
  readonly claimedEpochMs: number
}

export interface InvoiceSums {
  readonly lines: number
  readonly used: Usage
  readonly amount: Microcredits
  /** The part of `amount` that allocations paid. */
  readonly granted: Microcredits
  /** Paid by the debtor of this direction. */
  readonly settled: Microcredits
  /** The part of `settled` that the creditor has credited or forgiven. */
  readonly credited: Microcredits
}

export interface Invoice {
  readonly federation: string
  readonly us: SiteName
  readonly them: SiteName
  readonly period: Period
  /** `allocations`: work that `us` did on allocations of `them`. If absent, the pair's balance. */
  readonly account?: 'allocations'
  /** Positive when the other site owes us. */
  readonly openingBalance: Microcredits
  readonly closingBalance: Microcredits
  readonly lines: readonly InvoiceLine[]
  readonly settlements: readonly Settled[]
  readonly runs: readonly InvoiceRun[]
  readonly owedToUs: InvoiceSums
  readonly owedByUs: InvoiceSums
  /** Claimed, contested and reserved amounts at the end of the log, regardless of the period. */
  readonly open: readonly PairSums[]
}

interface TooManyLines {
  readonly reason: 'too_many_lines'
  readonly max: number
}

interface InvoiceWriter {
  take(event: HistoryEvent): void
  result(history: History): Outcome<Invoice, TooManyLines>
}

interface InvoiceOptions {
  /** Collects `runs`, which cannot be summed, so that too many of them are an error. */
  readonly withRuns?: boolean
  readonly linesMax?: number
}

export function openInvoice(
  { us, them, period, account }: Pick<Invoice, 'us' | 'them' | 'period' | 'account'>,
  { withRuns = false, linesMax = invoiceLinesMax }: InvoiceOptions = {},
): InvoiceWriter {
  let openingBalance = 0n
  const items: InvoiceLine[] = []
  const days = new Map<string, InvoiceLine>()
  const pricedDays = new Map<string, InvoiceLine>()
  const settlements: Settled[] = []
  const runs: InvoiceRun[] = []
  const isOurs = (creditor: SiteName, debtor: SiteName): boolean =>
    (creditor === us && debtor === them) || (creditor === them && debtor === us)
  const collect = <Item>(list: Item[], item: Item): void => {
    // One item over the limit is enough to reject the invoice.
    if (list.length <= linesMax) list.push(item)
  }
  const addLine = (line: InvoiceLine): void => {
    if (items.push(line) <= linesMax && days.size === 0) return
    for (const item of items.splice(0)) {
      const { price: _price, gpus: _gpus, ...unpriced } = item
      if (days.size <= linesMax) addToDay(days, unpriced)
      if (pricedDays.size <= linesMax) addToDay(pricedDays, item)
    }
  }
  const when = (at: number): 'before' | 'in' | 'after' =>
    at < period.fromEpochMs ? 'before' : at < period.untilEpochMs ? 'in' : 'after'
  return {
    take(event) {
      switch (event.kind) {
        case 'claimed': {
          const run = withRuns && isOurs(event.hold.host, event.hold.home) && runOf(event)
          if (run && when(run.claimedEpochMs) === 'in') collect(runs, run)
          return
        }
        case 'accepted': {
          const line = lineOf(event)
          if (!isOurs(line.creditor, line.debtor)) return
          const timing = when(line.billedEpochMs)
          if (timing === 'in') addLine(line)
          if (timing === 'before') openingBalance += signed(us, line.creditor, owedOf(line))
          return
        }
        case 'settled': {
          const { kind: _, ...settled } = event
          if (!isOurs(settled.creditor, settled.debtor)) return
          if (settled.how === 'forgiven' && allocationPaymentOf(settled)) return
          const timing = when(settled.billedEpochMs)
          if (timing === 'in') collect(settlements, settled)
          if (timing === 'before') openingBalance -= signed(us, settled.creditor, settled.amount)
          return
        }
        case 'ended':
        case 'accused':
          return
      }
    },
    result(history) {
      const lines = [...items, ...(pricedDays.size <= linesMax ? pricedDays : days).values()].map(
        withAdjustment,
      )
      if ([lines, settlements, runs].some(({ length }) => length > linesMax)) {
        return refuse({ reason: 'too_many_lines', max: linesMax })
      }
      const moved =
        lines.reduce((sum, line) => sum + signed(us, line.creditor, owedOf(line)), 0n) -
        settlements.reduce((sum, one) => sum + signed(us, one.creditor, one.amount), 0n)
      return ok({
        federation: history.federation(),
        us,
        them,
        period,
        ...(account && { account }),
        openingBalance: microcredits(openingBalance),
        closingBalance: microcredits(openingBalance + moved),
        lines,
        settlements,
        runs,
        owedToUs: sumsFor(us, lines, settlements),
        owedByUs: sumsFor(them, lines, settlements),
        open: account
          ? []
          : history.sums().filter(({ creditor, debtor }) => isOurs(creditor, debtor)),
      })
    },
  }
}

/** Returns the start of the line's contract id, or the number of items that the line sums. */
export function contractText({ contract, items }: InvoiceLine): string {
  return items === undefined ? contract.slice(0, 12) : `${items} ${items === 1 ? 'item' : 'items'}`
}

/** Describes a settlement for a reader: a credit note with its job and hold, or the reference. */
export function settlementText(settled: Settled): { readonly how: string; readonly text: string } {
  const { how, reference, creditNote: note } = settled
  const refusal = how === 'forgiven' && creditRefusalOf(settled)
  if (refusal)
    return { how: 'declined', text: `hold ${refusal.hold.slice(0, 12)}: ${refusal.text}` }
  if (settled.repeats !== undefined)
    return { how, text: `repeats entry ${settled.repeats}: ${reference}` }
  if (!note) return { how, text: reference }
  const elsewhere =
    settled.amount === 0n
      ? `, ${formatCredits(note.amount)} to the authority of its site allocation`
      : ''
  return {
    how: 'credit note',
    text: `job ${note.job}, hold ${note.hold.slice(0, 12)}${elsewhere}: ${note.text}`,
  }
}

function runOf({ hold, claim }: Pick<InvoiceRun, 'hold' | 'claim'>): InvoiceRun {
  const { at } = claim.said
  const start = at === hold.heldEpochMs ? hostTimeAtRest(timesOf(hold, claim)) : at
  if (start === at)
    return { hold, claim, heldEpochMs: hold.heldEpochMs ?? hold.asked.at, claimedEpochMs: at }
  const { core_s, tasks } = claim.usage
  const seconds = Math.min(
    hold.terms.walltime_s,
    Math.ceil(core_s / (hold.terms.cores * Math.max(1, tasks))),
  )
  return { hold, claim, heldEpochMs: start, claimedEpochMs: Math.min(at, start + seconds * 1_000) }
}

function addToDay(days: Map<string, InvoiceLine>, { job: _, ...line }: InvoiceLine): void {
  const prices = Object.values(line.price ?? {}).join(' ')
  const key = `${dayOf(line.billedEpochMs)} ${line.creditor} ${line.grant} ${line.gpus} ${prices}`
  const { items = 0, amount = 0n, used = noUsage, gpu_ms: before = 0 } = days.get(key) ?? {}
  const gpu_ms = before + (line.gpu_ms ?? 0)
  days.set(key, {
    ...line,
    ...(gpu_ms > 0 && { gpu_ms }),
    items: items + 1,
    amount: microcredits(amount + line.amount),
    used: addUsage(used, line.used),
  })
}

function lineOf(event: Extract<HistoryEvent, { readonly kind: 'accepted' }>): InvoiceLine {
  const { hold, claim, said, moved, used } = event
  return {
    creditor: hold.host,
    debtor: hold.home,
    accepted: said,
    usage: claim.said,
    final: claim.final,
    hold: hold.sid,
    holdIndex: hold.asked.index,
    contract: hold.contract,
    grant: hold.grant,
    used,
    amount: moved,
    billedEpochMs: event.billedEpochMs,
    job: jobIdOf(hold.terms.job as Sid),
    ...itemize(hold, used),
  }
}

/** Returns the amount that a line adds to the debt. */
function owedOf({ grant, amount }: InvoiceLine): bigint {
  return grant === '' ? amount : 0n
}

function signed(us: SiteName, creditor: SiteName, amount: bigint): bigint {
  return creditor === us ? amount : -amount
}

function sumsFor(
  creditor: SiteName,
  all: readonly InvoiceLine[],
  settlements: readonly Settled[],
): InvoiceSums {
  const lines = all.filter((line) => line.creditor === creditor)
  const total = (amounts: readonly bigint[]): Microcredits =>
    microcredits(amounts.reduce((sum, amount) => sum + amount, 0n))
  return {
    lines: lines.reduce((sum, { items = 1 }) => sum + items, 0),
    used: lines.reduce((sum, { used }) => addUsage(sum, used), noUsage),
    amount: total(lines.map(({ amount }) => amount)),
    granted: total(lines.map((line) => line.amount - owedOf(line))),
    settled: total(
      settlements.filter((one) => one.creditor === creditor).map(({ amount }) => amount),
    ),
    credited: total(
      settlements
        .filter((one) => one.creditor === creditor && one.how === 'forgiven')
        .map(({ amount }) => amount),
    ),
  }
}
