// Replays a log into a history of credit holds, payments and balances, for invoices, reputation and
// accounts. The log must already be validated: the daemon's own, or a verified export.
//
// Invariants: amounts only grow, as in the ledger. After a hold's final usage, the accepted amount
// is the maximum of the home's acceptance, an agreed proposal and a ruling. The requested amount is
// the minimum of the claim, a forgiveness, an agreed proposal and a ruling. The hold is done when
// the two meet. Only open holds and accounts must stay in memory. The ledger rules cannot be
// reused for this life cycle, because they validate against the full ledger tables.

import { compareBytes, type Sid, type SiteName } from '../base/ids.ts'
import {
  clampMicrocredits,
  microcredits,
  zeroMicrocredits,
  type Microcredits,
} from '../base/units.ts'
import type { Records } from '../rules/audit/replay-tables.ts'
import { maxUsage, noUsage } from '../rules/jobs/run.ts'
import { gpuTermsOf, grantDigits, type GpuTerms } from '../rules/ledger/billing-references.ts'
import { billingTime } from '../rules/ledger/billing-time.ts'
import { contractLifeMs } from '../rules/ledger/holds.ts'
import {
  everybody,
  type ContractOffer,
  type PairStatement,
  type Statement,
  type StatementOf,
  type Usage,
} from '../rules/ledger/statement.ts'
import { directionKey } from '../rules/ledger/tables.ts'
import type { Rates } from '../rules/ledger/tariff.ts'
import { ratesFor } from '../rules/market/prices.ts'
import type {
  Claim,
  History,
  HistoryEvent,
  HoldHistory,
  PairSums,
  Settled,
  StatementRef,
} from './history-types.ts'
import { noPayments, settledBy, type Payments } from './settlements.ts'

export type {
  Claim,
  History,
  HistoryEvent,
  HoldHistory,
  LoggedStatement,
  PairSums,
  StatementRef,
  Settled,
} from './history-types.ts'

interface Proposal {
  readonly amount: Microcredits
  readonly hold: Sid
}

type Offer = StatementOf<'contract'> & ContractOffer & { readonly gpu?: GpuTerms }

const sweepOffersMin = 65_536

interface Accounts {
  /** By sid: the offers under which credit holds may still be requested, and some older ones. */
  readonly terms: Records
  /** The number of offers at which the expired ones are next deleted. */
  readonly offers: { count: number; sweepAt: number }
  readonly holds: Map<Sid, HoldHistory>
  readonly proposals: Map<Sid, Proposal>
  readonly settlements: Payments
  readonly tariffs: Map<Sid, Rates>
  readonly accepted: Map<string, Microcredits>
  readonly settled: Map<string, Microcredits>
  readonly limits: Map<string, Microcredits>
  readonly newest: Map<string, number>
}

/**
 * Creates an empty history for the log of the site `log`. `terms` stores up to two months of contract
 * offers, all of which count as dead records.
 */
export function openHistory(log: SiteName, terms: Records = new Map()): History {
  const accounts: Accounts = {
    terms,
    offers: { count: 0, sweepAt: sweepOffersMin },
    holds: new Map(),
    proposals: new Map(),
    settlements: noPayments(),
    tariffs: new Map(),
    accepted: new Map(),
    settled: new Map(),
    limits: new Map(),
    newest: new Map(),
  }
  const authorities = new Map<string, SiteName>()
  let federation = ''
  return {
    log,
    take({ index, sid, statement }) {
      if (statement.kind === 'federation') return []
      const { kind, from: by, at } = statement
      const ref: StatementRef = { index, sid, kind, by, at }
      federation = statement.fed
      if (statement.kind === 'grant') authorities.set(sid, by).set(sid.slice(0, grantDigits), by)
      if (statement.kind === 'tariff') accounts.tariffs.set(sid, statement)
      if (statement.kind === 'evidence') {
        const { accused, epoch, proof } = statement
        return [{ kind: 'accused', said: ref, accused, epoch, proof }]
      }
      return isBetweenSites(statement) ? replayPairStatement(accounts, statement, ref) : []
    },
    openHolds: () => [...accounts.holds.values()],
    authorityOf: (grant) => authorities.get(grant),
    federation: () => federation,
    sums: () => sumsOf(accounts),
    limit: (creditor, debtor) =>
      accounts.limits.get(directionKey(creditor, debtor)) ?? zeroMicrocredits,
    newestEpochMs: (from, to) => accounts.newest.get(directionKey(from, to)) ?? 0,
  }
}

function isBetweenSites(statement: Statement): statement is PairStatement {
  return statement.kind !== 'federation' && statement.to !== everybody
}

function replayPairStatement(
  accounts: Accounts,
  statement: PairStatement,
  ref: StatementRef,
): HistoryEvent[] {
  const direction = directionKey(statement.from, statement.to)
  const isAtRest = accounts.newest.get(direction) === statement.at
  accounts.newest.set(direction, statement.at)
  switch (statement.kind) {
    case 'credit':
      accounts.limits.set(directionKey(statement.from, statement.to), statement.limit)
      return []
    case 'contract':
      if (statement.side === 'offer') offerTerms(accounts, statement, ref)
      return []
    case 'hold':
      return requestHold(accounts, statement, ref)
    case 'held':
      return update(accounts, statement.hold, (hold) => ({
        ...hold,
        state: 'held',
        heldEpochMs: ref.at,
        gpu: (accounts.terms.get(hold.contract) as Offer | undefined)?.gpu,
      }))
    case 'declined':
    case 'void':
      return abandonHold(accounts, statement, ref)
    case 'usage':
      return claim(accounts, statement, ref)
    case 'accept':
      return accept(accounts, statement, ref)
    case 'dispute':
      return dispute(accounts, statement, ref)
    case 'resolve':
      return resolve(accounts, statement, ref)
    case 'settle':
      return settle(accounts, settledBy(accounts.settlements, statement, { said: ref, isAtRest }))
    default:
      return []
  }
}

function offerTerms(
  { terms, offers, newest }: Accounts,
  offer: Offer,
  { sid }: StatementRef,
): void {
  terms.set(sid, offer)
  if (++offers.count < offers.sweepAt) return
  const isValid = (_: string, value: unknown): boolean => {
    const { from, to, at } = value as Offer
    return at + contractLifeMs >= (newest.get(directionKey(from, to)) ?? 0)
  }
  for (const [key, value] of terms.entries()) if (!isValid(key, value)) terms.delete(key)
  offers.count = terms.size
  for (const row of terms.dead?.(isValid) ?? []) if (row) offers.count++
  offers.sweepAt = Math.max(sweepOffersMin, 2 * offers.count)
}

function update(
  accounts: Accounts,
  sid: Sid,
  change: (hold: HoldHistory) => HoldHistory,
): HistoryEvent[] {
  const hold = accounts.holds.get(sid)
  if (hold) accounts.holds.set(sid, change(hold))
  return []
}

function requestHold(
  accounts: Accounts,
  request: StatementOf<'hold'>,
  ref: StatementRef,
): HistoryEvent[] {
  const terms = accounts.terms.get(request.contract) as Offer | undefined
  if (terms?.from !== request.from || terms.to !== request.to) return []
  accounts.holds.set(ref.sid, {
    sid: ref.sid,
    asked: ref,
    contract: request.contract,
    terms,
    rates: accounts.tariffs.get(terms.tariff),
    gpu: undefined,
    validUntilEpochMs: request.valid_until,
    home: request.from,
    host: request.to,
    amount: request.amount,
    tasks: request.tasks,
    grant: request.grant,
    heldEpochMs: undefined,
    claims: [],
    final: undefined,
    accepted: zeroMicrocredits,
    acceptedByHome: zeroMicrocredits,
    billed: noUsage,
    asks: undefined,
    disputed: false,
    answeredEpochMs: undefined,
    ruled: undefined,
    state: 'asked',
  })
  return []
}

function abandonHold(
  accounts: Accounts,
  { kind, hold: sid }: StatementOf<'declined' | 'void'>,
  ref: StatementRef,
): HistoryEvent[] {
  const hold = accounts.holds.get(sid)
  accounts.holds.delete(sid)
  return hold ? [{ kind: 'ended', said: ref, hold: { ...hold, state: kind } }] : []
}

function claim(accounts: Accounts, usage: StatementOf<'usage'>, ref: StatementRef): HistoryEvent[] {
  const hold = accounts.holds.get(usage.hold)
  if (!hold) return []
  const { amount, final, tasks, core_s, gib_s } = usage
  const newClaim: Claim = { said: ref, amount, final, usage: { tasks, core_s, gib_s } }
  const claims = [...hold.claims, newClaim]
  if (final === 0) {
    accounts.holds.set(hold.sid, { ...hold, claims })
    return []
  }
  const claimed = { ...hold, claims, final: newClaim, asks: amount }
  const event: HistoryEvent = { kind: 'claimed', hold: claimed, claim: newClaim }
  if (hold.accepted < amount) {
    accounts.holds.set(hold.sid, claimed)
    return [event]
  }
  // The entire amount is already accepted, so no response from the home is needed.
  const answered = { ...claimed, answeredEpochMs: hold.answeredEpochMs ?? ref.at }
  return [event, ...move(accounts, answered, ref, newClaim)]
}

function accept(
  accounts: Accounts,
  statement: StatementOf<'accept'>,
  at: StatementRef,
): HistoryEvent[] {
  const hold = accounts.holds.get(statement.hold)
  const from = hold?.claims.findIndex(({ said: { sid } }) => sid === statement.usage) ?? -1
  const cited = hold?.claims[from]
  if (!hold || !cited) return []
  const trimmed = { ...hold, claims: hold.claims.slice(from) }
  const coversFinal = trimmed.asks !== undefined && statement.amount >= trimmed.asks
  return move(accounts, byHome(trimmed, statement.amount, coversFinal ? at : undefined), at, cited)
}

function dispute(
  accounts: Accounts,
  statement: StatementOf<'dispute'>,
  at: StatementRef,
): HistoryEvent[] {
  const hold = accounts.holds.get(statement.hold)
  if (!hold?.final) return []
  const uncontested = larger(zeroMicrocredits, hold.final.amount - statement.contested)
  const answered = byHome(hold, uncontested, at)
  return move(accounts, { ...answered, disputed: true }, at, hold.final)
}

/**
 * Records an amount that the home accepted. `response` is set if it covers the entire final usage.
 */
function byHome(
  hold: HoldHistory,
  amount: bigint,
  response: StatementRef | undefined,
): HoldHistory {
  return {
    ...hold,
    acceptedByHome: larger(hold.acceptedByHome, amount),
    answeredEpochMs: hold.answeredEpochMs ?? response?.at,
  }
}

function resolve(
  accounts: Accounts,
  statement: StatementOf<'resolve'>,
  at: StatementRef,
): HistoryEvent[] {
  switch (statement.side) {
    case 'offer':
      accounts.proposals.set(at.sid, { hold: statement.hold, amount: statement.amount })
      return []
    case 'agree': {
      const proposal = accounts.proposals.get(statement.resolve)
      const hold = proposal && accounts.holds.get(proposal.hold)
      if (!proposal || !hold?.final) return []
      const { amount } = proposal
      // The home either proposed or agreed, so it has accepted the amount in both cases.
      const agreed = byHome({ ...hold, asks: smaller(hold.asks, amount) }, amount, at)
      return move(accounts, agreed, at, hold.final)
    }
    case 'forgive':
      return limitRequested(accounts, statement.hold, statement.amount, at)
    case 'ruling': {
      const hold = accounts.holds.get(statement.hold)
      if (!hold?.final) return []
      const ruled = { amount: statement.amount, said: at }
      const asks = smaller(hold.asks, statement.amount)
      return move(accounts, { ...hold, ruled, asks }, at, hold.final)
    }
    case 'clause':
      return []
  }
}

/** Limits the amount that the host requests to `amount`. */
function limitRequested(
  accounts: Accounts,
  sid: Sid,
  amount: Microcredits,
  at: StatementRef,
): HistoryEvent[] {
  const hold = accounts.holds.get(sid)
  if (!hold?.final) return []
  return move(accounts, { ...hold, asks: smaller(hold.asks, amount) }, at, hold.final)
}

/**
 * Recomputes a credit hold's accepted amount, stores the hold, and returns the resulting events.
 */
function move(
  accounts: Accounts,
  hold: HoldHistory,
  ref: StatementRef,
  cited: Claim,
): HistoryEvent[] {
  const accepted = larger(hold.accepted, larger(hold.acceptedByHome, hold.ruled?.amount ?? 0n))
  const moved = microcredits(accepted - hold.accepted)
  const isDone = hold.asks !== undefined && accepted >= hold.asks
  const events: HistoryEvent[] = []
  let next: HoldHistory = { ...hold, accepted, state: isDone ? 'done' : hold.state }
  if (moved > 0n) {
    next = { ...next, billed: maxUsage(hold.billed, cited.usage) }
    const used = minus(next.billed, hold.billed)
    const author = ref.by === hold.home ? 'home' : 'host'
    const billedEpochMs = billingTime(timesOf(hold, cited), ref.at, author)
    events.push({
      kind: 'accepted',
      said: ref,
      hold: next,
      claim: cited,
      moved,
      used,
      billedEpochMs,
    })
    if (hold.grant === '') add(accounts.accepted, directionKey(hold.host, hold.home), moved)
  }
  if (isDone && hold.state !== 'done') events.push({ kind: 'ended', said: ref, hold: next })
  // Retain a hold that ended below its claim: a concurrent statement may still raise it.
  if (isDone && accepted >= (hold.final?.amount ?? 0n)) accounts.holds.delete(hold.sid)
  else accounts.holds.set(hold.sid, next)
  return events
}

export function timesOf({ asked, validUntilEpochMs }: HoldHistory, { said }: Claim) {
  return { askedEpochMs: asked.at, validUntilEpochMs, claimedEpochMs: said.at }
}

/** Ignores terms that do not add up to the rate of the contract. */
function addGpuTerms(
  { terms, tariffs }: Accounts,
  { creditor, debtor }: Settled,
  gpu: GpuTerms,
): void {
  const offer = terms.get(gpu.contract) as Offer | undefined
  const rates = offer && tariffs.get(offer.tariff)
  if (!rates || offer.to !== creditor || offer.from !== debtor) return
  if (ratesFor({ ...rates, ...gpu }, gpu).core_hour !== rates.core_hour) return
  terms.set(gpu.contract, { ...offer, gpu })
}

function settle(accounts: Accounts, settled: Settled | undefined): HistoryEvent[] {
  if (!settled) return []
  const gpu = settled.how === 'forgiven' && gpuTermsOf(settled)
  if (gpu) {
    addGpuTerms(accounts, settled, gpu)
    return []
  }
  const pair = directionKey(settled.creditor, settled.debtor)
  if (settled.amount > 0n) add(accounts.settled, pair, settled.amount)
  return [{ kind: 'settled', ...settled }]
}

type Sums = { -readonly [K in keyof PairSums]: PairSums[K] }

function sumsOf(accounts: Accounts): PairSums[] {
  const pairs = new Map<string, Sums>()
  const pairOf = (key: string): Sums => {
    const [creditor = '', debtor = ''] = key.split('>')
    let pair = pairs.get(key)
    if (!pair) {
      pairs.set(
        key,
        (pair = {
          creditor: creditor as SiteName,
          debtor: debtor as SiteName,
          accepted: zeroMicrocredits,
          settled: zeroMicrocredits,
          claimed: zeroMicrocredits,
          disputed: zeroMicrocredits,
          held: zeroMicrocredits,
        }),
      )
    }
    return pair
  }
  for (const [key, amount] of accounts.accepted) pairOf(key).accepted = amount
  for (const [key, amount] of accounts.settled) pairOf(key).settled = amount
  for (const hold of accounts.holds.values()) {
    if (hold.state !== 'held' || hold.grant !== '') continue
    const pair = pairOf(directionKey(hold.host, hold.home))
    const open = openPart(hold)
    if (hold.disputed) pair.disputed = microcredits(pair.disputed + open)
    else pair.claimed = microcredits(pair.claimed + open)
    const rest = hold.final ? 0n : hold.amount - hold.accepted - open
    pair.held = microcredits(pair.held + rest)
  }
  return [...pairs.values()].toSorted(
    (a, b) => compareBytes(a.creditor, b.creditor) || compareBytes(a.debtor, b.debtor),
  )
}

/** Returns the amount that is requested but not accepted. */
export function openPart(hold: HoldHistory): Microcredits {
  const newest = hold.asks ?? hold.claims.at(-1)?.amount ?? zeroMicrocredits
  return larger(zeroMicrocredits, newest - hold.accepted)
}

function add(sums: Map<string, Microcredits>, key: string, amount: bigint): void {
  sums.set(key, clampMicrocredits((sums.get(key) ?? 0n) + amount))
}

function larger(left: bigint, right: bigint): Microcredits {
  return microcredits(left > right ? left : right)
}

function smaller(left: Microcredits | undefined, right: Microcredits): Microcredits {
  return left !== undefined && left < right ? left : right
}

function minus(left: Usage, right: Usage): Usage {
  return {
    tasks: left.tasks - right.tasks,
    core_s: left.core_s - right.core_s,
    gib_s: left.gib_s - right.gib_s,
  }
}
