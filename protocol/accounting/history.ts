// Replays a log into a history of holds, payments and balances, for invoices, reputation and
// accounts. The ledger's rules have checked the log before (a node's own, or a verified export).
// Invariants: amounts only grow, as in the ledger. After the final usage of a hold, the largest of
// what the home accepted, an agreed proposal and a ruling counts as accepted, and the smallest of
// claim, forgiveness, agreed proposal and ruling is asked. The hold is done when the two meet.
// Memory holds terms, open holds and accounts, not the log.

import { compareBytes, type Sid, type SiteName } from '../base/ids.ts'
import {
  clampMicrocredits,
  microcredits,
  zeroMicrocredits,
  type Microcredits,
} from '../base/units.ts'
import { contractLifeMs } from '../rules/ledger/holds.ts'
import {
  everybody,
  type ContractOffer,
  type PairStatement,
  type Statement,
  type StatementKind,
  type StatementOf,
  type Usage,
} from '../rules/ledger/statement.ts'
import { directionKey } from '../rules/ledger/tables.ts'

/** A statement at its index in the log. */
export interface LoggedStatement {
  readonly index: number
  readonly sid: Sid
  readonly statement: Statement
}

/** The place and time of a statement; `at` is the author's own time, epoch ms. */
export interface SaidAt {
  readonly index: number
  readonly sid: Sid
  readonly kind: StatementKind
  readonly by: SiteName
  readonly at: number
}

/** A usage. Its sums are cumulative for the hold. */
export interface Claim {
  readonly said: SaidAt
  readonly amount: Microcredits
  readonly final: 0 | 1
  readonly usage: Usage
}

/** A hold from its first entry to the present one. */
export interface HoldHistory {
  readonly sid: Sid
  readonly asked: SaidAt
  readonly contract: Sid
  readonly terms: ContractOffer
  readonly home: SiteName
  readonly host: SiteName
  readonly amount: Microcredits
  readonly tasks: number
  /** The allocation that pays; '' for the home's credit at the host. */
  readonly grant: Sid | ''
  /** When the host took the hold; undefined before. */
  readonly heldEpochMs: number | undefined
  /** The last accepted claim and those after it. */
  readonly claims: readonly Claim[]
  readonly final: Claim | undefined
  /** Accepted in all: by the home, an agreement or a ruling. */
  readonly accepted: Microcredits
  /** The part that the home itself has accepted. */
  readonly acceptedByHome: Microcredits
  /** Usage for which something was accepted. */
  readonly billed: Usage
  /** What the host asks for; undefined before the final usage. */
  readonly asks: Microcredits | undefined
  readonly disputed: boolean
  /** When the home had first accepted or contested all of the final usage, epoch ms. */
  readonly answeredEpochMs: number | undefined
  /** The arbiter's newest ruling. */
  readonly ruled: { readonly amount: Microcredits; readonly said: SaidAt } | undefined
  readonly state: 'asked' | 'held' | 'done' | 'void' | 'declined'
}

export type HistoryEvent =
  /** A final usage was issued. */
  | { readonly kind: 'claimed'; readonly hold: HoldHistory; readonly claim: Claim }
  /** The home owes the host more, or an allocation has paid it. */
  | {
      readonly kind: 'accepted'
      readonly said: SaidAt
      readonly hold: HoldHistory
      readonly claim: Claim
      readonly moved: Microcredits
      /** Usage of that claim for which nothing was accepted before. */
      readonly used: Usage
    }
  | { readonly kind: 'ended'; readonly said: SaidAt; readonly hold: HoldHistory }
  | ({ readonly kind: 'settled' } & Settled)
  | {
      readonly kind: 'accused'
      readonly said: SaidAt
      readonly accused: SiteName
      readonly epoch: number
      readonly proof: string
    }

/** A payment outside, or a debt that was given up: the debtor owes less. */
export interface Settled {
  readonly said: SaidAt
  readonly creditor: SiteName
  readonly debtor: SiteName
  readonly amount: Microcredits
  readonly how: 'paid' | 'forgiven'
  readonly reference: string
}

/** What a debtor owes a creditor, and what is open between them. */
export interface PairSums {
  readonly creditor: SiteName
  readonly debtor: SiteName
  readonly accepted: Microcredits
  readonly settled: Microcredits
  /** Claimed, and neither accepted nor contested. */
  readonly claimed: Microcredits
  /** Contested, and not resolved. */
  readonly disputed: Microcredits
  /** Held, and neither claimed nor accepted. */
  readonly held: Microcredits
}

export interface History {
  /** The site whose log it is. */
  readonly log: SiteName
  /** Replays the next statement, and returns what has followed from it. */
  take(next: LoggedStatement): readonly HistoryEvent[]
  /** Holds that may still change, oldest first. */
  openHolds(): readonly HoldHistory[]
  /** Each pair of creditor and debtor with an amount that is not 0, sorted by names. */
  sums(): readonly PairSums[]
  /** The site that granted an allocation. */
  authorityOf(grant: Sid): SiteName | undefined
  /** The credit limit that `creditor` last granted `debtor`. */
  limit(creditor: SiteName, debtor: SiteName): Microcredits
  /** The newest time of a statement of `from` to `to`, epoch ms; 0 without any. */
  newestEpochMs(from: SiteName, to: SiteName): number
}

interface Proposal {
  readonly amount: Microcredits
  readonly hold: Sid
}

interface Books {
  /** Contracts under which holds may still be asked, the oldest first, for each `home>host`. */
  readonly terms: Map<string, Map<Sid, StatementOf<'contract'> & ContractOffer>>
  readonly holds: Map<Sid, HoldHistory>
  readonly proposals: Map<Sid, Proposal>
  readonly settlements: Map<Sid, Omit<Settled, 'said'>>
  readonly accepted: Map<string, Microcredits>
  readonly settled: Map<string, Microcredits>
  readonly limits: Map<string, Microcredits>
  readonly newest: Map<string, number>
}

/** Begins before the first entry of the log of `log`. */
export function openHistory(log: SiteName): History {
  const books: Books = {
    terms: new Map(),
    holds: new Map(),
    proposals: new Map(),
    settlements: new Map(),
    accepted: new Map(),
    settled: new Map(),
    limits: new Map(),
    newest: new Map(),
  }
  const authorities = new Map<Sid, SiteName>()
  return {
    log,
    take({ index, sid, statement }) {
      if (statement.kind === 'federation') return []
      const { kind, from: by, at } = statement
      const said: SaidAt = { index, sid, kind, by, at }
      if (statement.kind === 'grant') authorities.set(sid, by)
      if (statement.kind === 'evidence') {
        const { accused, epoch, proof } = statement
        return [{ kind: 'accused', said, accused, epoch, proof }]
      }
      return isBetweenSites(statement) ? takePair(books, statement, said) : []
    },
    openHolds: () => [...books.holds.values()],
    authorityOf: (grant) => authorities.get(grant),
    sums: () => sumsOf(books),
    limit: (creditor, debtor) =>
      books.limits.get(directionKey(creditor, debtor)) ?? zeroMicrocredits,
    newestEpochMs: (from, to) => books.newest.get(directionKey(from, to)) ?? 0,
  }
}

function isBetweenSites(statement: Statement): statement is PairStatement {
  return statement.kind !== 'federation' && statement.to !== everybody
}

function takePair(books: Books, statement: PairStatement, said: SaidAt): HistoryEvent[] {
  books.newest.set(directionKey(statement.from, statement.to), statement.at)
  switch (statement.kind) {
    case 'credit':
      books.limits.set(directionKey(statement.from, statement.to), statement.limit)
      return []
    case 'contract':
      if (statement.side === 'offer') offerTerms(books, statement, said)
      return []
    case 'hold':
      return askHold(books, statement, said)
    case 'held':
      return update(books, statement.hold, (hold) => ({
        ...hold,
        state: 'held',
        heldEpochMs: said.at,
      }))
    case 'declined':
    case 'void':
      return giveUp(books, statement, said)
    case 'usage':
      return claim(books, statement, said)
    case 'accept':
      return accept(books, statement, said)
    case 'dispute':
      return dispute(books, statement, said)
    case 'resolve':
      return resolve(books, statement, said)
    case 'settle':
      return settle(books, statement, said)
    default:
      return []
  }
}

function offerTerms(
  books: Books,
  offer: StatementOf<'contract'> & ContractOffer,
  { sid, at }: SaidAt,
): void {
  const direction = directionKey(offer.from, offer.to)
  const offers = books.terms.get(direction) ?? new Map<Sid, typeof offer>()
  for (const [old, before] of offers) {
    if (before.at + contractLifeMs >= at) break
    offers.delete(old)
  }
  books.terms.set(direction, offers.set(sid, offer))
}

function update(
  books: Books,
  sid: Sid,
  change: (hold: HoldHistory) => HoldHistory,
): HistoryEvent[] {
  const hold = books.holds.get(sid)
  if (hold) books.holds.set(sid, change(hold))
  return []
}

function askHold(books: Books, asked: StatementOf<'hold'>, said: SaidAt): HistoryEvent[] {
  const terms = books.terms.get(directionKey(asked.from, asked.to))?.get(asked.contract)
  if (!terms) return []
  books.holds.set(said.sid, {
    sid: said.sid,
    asked: said,
    contract: asked.contract,
    terms,
    home: asked.from,
    host: asked.to,
    amount: asked.amount,
    tasks: asked.tasks,
    grant: asked.grant,
    heldEpochMs: undefined,
    claims: [],
    final: undefined,
    accepted: zeroMicrocredits,
    acceptedByHome: zeroMicrocredits,
    billed: { tasks: 0, core_s: 0, gib_s: 0 },
    asks: undefined,
    disputed: false,
    answeredEpochMs: undefined,
    ruled: undefined,
    state: 'asked',
  })
  return []
}

function giveUp(
  books: Books,
  { kind, hold: sid }: StatementOf<'declined' | 'void'>,
  said: SaidAt,
): HistoryEvent[] {
  const hold = books.holds.get(sid)
  books.holds.delete(sid)
  return hold ? [{ kind: 'ended', said, hold: { ...hold, state: kind } }] : []
}

function claim(books: Books, usage: StatementOf<'usage'>, said: SaidAt): HistoryEvent[] {
  const hold = books.holds.get(usage.hold)
  if (!hold) return []
  const { amount, final, tasks, core_s, gib_s } = usage
  const made: Claim = { said, amount, final, usage: { tasks, core_s, gib_s } }
  const claims = [...hold.claims, made]
  if (final === 0) {
    books.holds.set(hold.sid, { ...hold, claims })
    return []
  }
  const claimed = { ...hold, claims, final: made, asks: amount }
  const event: HistoryEvent = { kind: 'claimed', hold: claimed, claim: made }
  if (hold.accepted < amount) {
    books.holds.set(hold.sid, claimed)
    return [event]
  }
  // All of it was accepted before, so the home has nothing to answer.
  const answered = { ...claimed, answeredEpochMs: hold.answeredEpochMs ?? said.at }
  return [event, ...move(books, answered, said, made)]
}

function accept(books: Books, statement: StatementOf<'accept'>, at: SaidAt): HistoryEvent[] {
  const hold = books.holds.get(statement.hold)
  const from = hold?.claims.findIndex(({ said: { sid } }) => sid === statement.usage) ?? -1
  const cited = hold?.claims[from]
  if (!hold || !cited) return []
  const kept = { ...hold, claims: hold.claims.slice(from) }
  const answers = kept.asks !== undefined && statement.amount >= kept.asks
  return move(books, byHome(kept, statement.amount, answers ? at : undefined), at, cited)
}

function dispute(books: Books, statement: StatementOf<'dispute'>, at: SaidAt): HistoryEvent[] {
  const hold = books.holds.get(statement.hold)
  if (!hold?.final) return []
  const uncontested = larger(zeroMicrocredits, hold.final.amount - statement.contested)
  const answered = byHome(hold, uncontested, at)
  return move(books, { ...answered, disputed: true }, at, hold.final)
}

/** Counts an amount that the home has accepted; `answer`: all of the final usage is answered. */
function byHome(hold: HoldHistory, amount: bigint, answer: SaidAt | undefined): HoldHistory {
  return {
    ...hold,
    acceptedByHome: larger(hold.acceptedByHome, amount),
    answeredEpochMs: hold.answeredEpochMs ?? answer?.at,
  }
}

function resolve(books: Books, statement: StatementOf<'resolve'>, at: SaidAt): HistoryEvent[] {
  switch (statement.side) {
    case 'offer':
      books.proposals.set(at.sid, { hold: statement.hold, amount: statement.amount })
      return []
    case 'agree': {
      const proposal = books.proposals.get(statement.resolve)
      const hold = proposal && books.holds.get(proposal.hold)
      if (!proposal || !hold?.final) return []
      const { amount } = proposal
      // One of the two is the home, so the home has agreed, whoever proposed it.
      const agreed = byHome({ ...hold, asks: smaller(hold.asks, amount) }, amount, at)
      return move(books, agreed, at, hold.final)
    }
    case 'forgive':
      return asked(books, statement.hold, statement.amount, at)
    case 'ruling': {
      const hold = books.holds.get(statement.hold)
      if (!hold?.final) return []
      const ruled = { amount: statement.amount, said: at }
      const asks = smaller(hold.asks, statement.amount)
      return move(books, { ...hold, ruled, asks }, at, hold.final)
    }
    case 'clause':
      return []
  }
}

/** The host asks for no more than `amount`. */
function asked(books: Books, sid: Sid, amount: Microcredits, at: SaidAt): HistoryEvent[] {
  const hold = books.holds.get(sid)
  if (!hold?.final) return []
  return move(books, { ...hold, asks: smaller(hold.asks, amount) }, at, hold.final)
}

/** Stores a hold with all that counts as accepted now, and returns what has followed. */
function move(books: Books, hold: HoldHistory, said: SaidAt, cited: Claim): HistoryEvent[] {
  const accepted = larger(hold.accepted, larger(hold.acceptedByHome, hold.ruled?.amount ?? 0n))
  const moved = microcredits(accepted - hold.accepted)
  const isDone = hold.asks !== undefined && accepted >= hold.asks
  const events: HistoryEvent[] = []
  let next: HoldHistory = { ...hold, accepted, state: isDone ? 'done' : hold.state }
  if (moved > 0n) {
    next = { ...next, billed: atLeast(hold.billed, cited.usage) }
    const used = minus(next.billed, hold.billed)
    events.push({ kind: 'accepted', said, hold: next, claim: cited, moved, used })
    if (hold.grant === '') add(books.accepted, directionKey(hold.host, hold.home), moved)
  }
  if (isDone && hold.state !== 'done') events.push({ kind: 'ended', said, hold: next })
  // A statement that crossed the last one may still raise a hold that ended below its claim.
  if (isDone && accepted >= (hold.final?.amount ?? 0n)) books.holds.delete(hold.sid)
  else books.holds.set(hold.sid, next)
  return events
}

function settle(books: Books, statement: StatementOf<'settle'>, at: SaidAt): HistoryEvent[] {
  if (statement.side === 'offer') {
    const { amount, reference } = statement
    const [debtor, creditor] =
      statement.payer === 'author' ? [statement.from, statement.to] : [statement.to, statement.from]
    books.settlements.set(at.sid, { creditor, debtor, amount, how: 'paid', reference })
    return []
  }
  let settled: Settled
  if (statement.side === 'forgive') {
    const { from: creditor, to: debtor, amount, reference } = statement
    settled = { said: at, creditor, debtor, amount, how: 'forgiven', reference }
  } else {
    const offered = books.settlements.get(statement.settle)
    if (!offered) return []
    books.settlements.delete(statement.settle)
    settled = { said: at, ...offered }
  }
  const pair = directionKey(settled.creditor, settled.debtor)
  if (settled.amount > 0n) add(books.settled, pair, settled.amount)
  return [{ kind: 'settled', ...settled }]
}

type Sums = { -readonly [K in keyof PairSums]: PairSums[K] }

function sumsOf(books: Books): PairSums[] {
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
  for (const [key, amount] of books.accepted) pairOf(key).accepted = amount
  for (const [key, amount] of books.settled) pairOf(key).settled = amount
  for (const hold of books.holds.values()) {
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

/** Asked for, and not accepted. */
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

function atLeast(left: Usage, right: Usage): Usage {
  return {
    tasks: Math.max(left.tasks, right.tasks),
    core_s: Math.max(left.core_s, right.core_s),
    gib_s: Math.max(left.gib_s, right.gib_s),
  }
}

function minus(left: Usage, right: Usage): Usage {
  return {
    tasks: left.tasks - right.tasks,
    core_s: left.core_s - right.core_s,
    gib_s: left.gib_s - right.gib_s,
  }
}
