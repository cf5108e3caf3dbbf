// Rules for contracts and holds: a hold is asked, held, claimed, accepted, disputed and resolved.
// Invariants: each function checks everything before it writes. A hold ends once. After the final
// usage the statements of the two sites may cross. So `accepted` only rises, `asks` only falls, and
// the hold is done when they meet. Both logs come to the same end, in whatever order the statements
// arrive.

import { verifySealed } from '../../base/envelope.ts'
import type { Sid, SiteName } from '../../base/ids.ts'
import { refuse } from '../../base/outcome.ts'
import type { View } from '../../base/tables.ts'
import {
  clampMicrocredits,
  microcredits,
  microcreditsMax,
  zeroMicrocredits,
  type Microcredits,
} from '../../base/units.ts'
import {
  creditLimit,
  done,
  exposure,
  fell,
  post,
  proposalFor,
  propose,
  tooMuch,
  unknownReference,
  wrongState,
  type Done,
  type Entry,
} from './accounts.ts'
import { erasOf, statementVerifiers } from './keys.ts'
import { readRuling } from './ruling.ts'
import type { StatementOf } from './statement.ts'
import {
  account,
  openHead,
  type GrantRecord,
  type HoldRecord,
  type LedgerTables,
} from './tables.ts'
import { price } from './tariff.ts'

/** So many claims of one hold may wait for the home. A host with more must wait. */
export const openClaimsMax = 64
/** Holds are asked within this time after their contract's offer, by the home's own dates. */
export const contractLifeMs = 30 * 86_400_000

export function offerContract(
  view: View<LedgerTables>,
  statement: Extract<StatementOf<'contract'>, { readonly side: 'offer' }>,
  { sid, index }: Entry,
): Done {
  const tariff = view.get('ledgerTariffs', statement.tariff)
  if (tariff?.site !== statement.to) {
    return unknownReference(`tariff of ${statement.to}`, statement.tariff)
  }
  if (statement.factor_permille > tariff.factor_permille_max) {
    return tooMuch('factor_permille', tariff.factor_permille_max, statement.factor_permille)
  }
  const { kind: _kind, e: _e, fed: _fed, from, to, n: _n, prev: _prev, at, ...terms } = statement
  view.put('ledgerContracts', sid, {
    sid,
    home: from,
    host: to,
    terms,
    agreed: '',
    offeredEpochMs: at,
    index,
  })
  return done
}

export function agreeContract(
  view: View<LedgerTables>,
  statement: Extract<StatementOf<'contract'>, { readonly side: 'agree' }>,
  { sid }: Entry,
): Done {
  const contract = view.get('ledgerContracts', statement.contract)
  if (contract?.host !== statement.from || contract.home !== statement.to) {
    return unknownReference(`offer of ${statement.to} to ${statement.from}`, statement.contract)
  }
  if (contract.agreed !== '') return wrongState('the contract is agreed already')
  // The home may have forgotten an older offer, by a reconciliation that crosses this statement.
  if (statement.at > contract.offeredEpochMs + contractLifeMs) {
    return wrongState('the contract was offered more than 30 days ago')
  }
  view.put('ledgerContracts', contract.sid, { ...contract, agreed: sid })
  return done
}

export function askHold(
  view: View<LedgerTables>,
  statement: StatementOf<'hold'>,
  { sid, index, self }: Entry,
): Done {
  const { from: home, to: host } = statement
  const contract = view.get('ledgerContracts', statement.contract)
  if (contract?.home !== home || contract.host !== host) {
    return unknownReference(`contract of ${home} with ${host}`, statement.contract)
  }
  if (statement.at > contract.offeredEpochMs + contractLifeMs) {
    return wrongState('the contract was offered more than 30 days ago')
  }
  if (statement.tasks > contract.terms.tasks_max) {
    return tooMuch('tasks', contract.terms.tasks_max, statement.tasks)
  }
  const books = account(view, host, home)
  const room = microcreditsMax - books.posted - books.held - books.asked
  if (statement.amount > room) return tooMuch('amount', room, statement.amount)
  const grant = statement.grant === '' ? undefined : view.get('ledgerGrants', statement.grant)
  if (statement.grant !== '') {
    if (grant?.grantee !== home) return unknownReference(`allocation of ${home}`, statement.grant)
    // A restored hold was covered when it was issued, by answers of others that this log may lack.
    const isNew = home === self && statement.e === openHead(view).epoch
    const raised = isNew ? mayBeRaised(view, home, grant.sid) : 0n
    const free = clampMicrocredits(grant.amount - grant.held - grant.spent - raised)
    // [LEDGER-11] Only the grantee's own log has all holds on the allocation.
    const over = isNew ? statement.amount > free : statement.amount > grant.amount
    if (over) return refuse({ reason: 'over_grant', free, amount: statement.amount })
    const sums = microcreditsMax - grant.held - grant.spent
    if (statement.amount > sums) return tooMuch('amount', sums, statement.amount)
  }
  view.put('ledgerHolds', sid, {
    sid,
    contract: contract.sid,
    home,
    host,
    amount: statement.amount,
    tasks: statement.tasks,
    askedEpochMs: statement.at,
    validUntilEpochMs: statement.valid_until,
    state: 'asked',
    index,
    endedIndex: 0,
    used: { tasks: 0, core_s: 0, gib_s: 0 },
    claimed: zeroMicrocredits,
    claimedFinal: 0,
    claimedEpochMs: 0,
    accepted: zeroMicrocredits,
    claims: [],
    grant: statement.grant,
    asks: zeroMicrocredits,
    disputed: '',
    clause: zeroMicrocredits,
  })
  if (grant) useGrant(view, grant, { held: statement.amount })
  else post(view, books, { asked: statement.amount })
  return done
}

/**
 * How much more holds that are done may still cost an allocation, by statements on their way: the
 * home's own proposals, and a ruling. After a reconciliation there are none.
 */
function mayBeRaised(view: View<LedgerTables>, home: SiteName, grant: Sid): bigint {
  const proposed = new Map<Sid, bigint>()
  for (const [, one] of view.entries('ledgerProposals')) {
    if (one.kind !== 'resolve' || one.from !== home) continue
    proposed.set(one.hold, largest(one.amount, proposed.get(one.hold) ?? 0n))
  }
  let sum = 0n
  for (const [, hold] of view.entries('ledgerHolds')) {
    if (hold.grant !== grant || hold.state !== 'done') continue
    const arbiter = view.get('ledgerContracts', hold.contract)?.terms.arbiter ?? ''
    const most = arbiter === '' ? (proposed.get(hold.sid) ?? 0n) : hold.claimed
    if (most > hold.accepted) sum += most - hold.accepted
  }
  return sum
}

export function answerHold(
  view: View<LedgerTables>,
  statement: StatementOf<'held' | 'declined'>,
  { self, index }: Entry,
): Done {
  const { from: host, to: home } = statement
  const hold = holdBetween(view, statement.hold, { home, host })
  if (!hold) return unknownReference(`hold of ${home} at ${host}`, statement.hold)
  if (hold.state !== 'asked') return wrongState(`the hold is ${hold.state}, not asked`)
  const grant = grantOf(view, hold)
  if (statement.kind === 'declined') {
    view.put('ledgerHolds', hold.sid, { ...hold, state: 'declined', endedIndex: index })
    if (grant) useGrant(view, grant, { held: -hold.amount })
    else post(view, account(view, host, home), { asked: -hold.amount })
    return done
  }
  // A hold may arrive with its contract's offer. It counts only once the host has agreed.
  if (view.get('ledgerContracts', hold.contract)?.agreed === '') {
    return wrongState('the contract is not agreed by the host')
  }
  if (host === self && host !== home) {
    if (view.get('ledgerFrozen', home)) return refuse({ reason: 'frozen', site: home })
    const limit = creditLimit(view, host, home)
    const exposed = exposure(view, host, home)
    if (!grant && exposed + hold.amount > limit) {
      return refuse({ reason: 'over_limit', limit, exposure: exposed, amount: hold.amount })
    }
  }
  view.put('ledgerHolds', hold.sid, { ...hold, state: 'held' })
  if (!grant) post(view, account(view, host, home), { asked: -hold.amount, held: hold.amount })
  return done
}

export function claimUsage(
  view: View<LedgerTables>,
  statement: StatementOf<'usage'>,
  entry: Entry,
): Done {
  const { from: host, to: home } = statement
  const hold = holdBetween(view, statement.hold, { home, host })
  if (!hold) return unknownReference(`hold of ${home} at ${host}`, statement.hold)
  if (hold.state !== 'held') return wrongState(`the hold is ${hold.state}, not held`)
  if (hold.claimedFinal === 1) return wrongState('the final usage is claimed already')
  for (const field of ['tasks', 'core_s', 'gib_s'] as const) {
    if (statement[field] < hold.used[field]) return fell(field, hold.used[field], statement[field])
  }
  if (statement.amount < hold.claimed) return fell('amount', hold.claimed, statement.amount)
  if (statement.tasks > hold.tasks) return tooMuch('tasks', hold.tasks, statement.tasks)
  if (hold.claims.length >= openClaimsMax) {
    return tooMuch('claims not yet accepted', openClaimsMax, hold.claims.length + 1)
  }
  const expected = chargeFor(view, hold, statement)
  if (statement.amount !== expected) {
    return refuse({ reason: 'wrong_amount', expected, found: statement.amount })
  }
  const claim = { sid: entry.sid, n: statement.n, amount: statement.amount, final: statement.final }
  const claimed: HoldRecord = {
    ...hold,
    used: { tasks: statement.tasks, core_s: statement.core_s, gib_s: statement.gib_s },
    claimed: statement.amount,
    claimedFinal: statement.final,
    claimedEpochMs: statement.at,
    asks: statement.final === 1 ? statement.amount : hold.asks,
    claims: [...hold.claims, claim],
  }
  view.put('ledgerHolds', hold.sid, claimed)
  if (hold.grant === '') {
    post(view, account(view, host, home), { claimed: statement.amount - hold.claimed })
  }
  // All of it may be accepted already. In the other log that `accept` may arrive only after this.
  if (statement.final === 1) approach(view, claimed, {}, entry)
  return done
}

/** [LEDGER-9] Applies the tariff to the usage. The host loses what goes beyond the hold. */
export function chargeFor(
  view: View<LedgerTables>,
  hold: HoldRecord,
  usage: { readonly tasks: number; readonly core_s: number; readonly gib_s: number },
): Microcredits {
  const contract = view.get('ledgerContracts', hold.contract)
  const tariff = contract && view.get('ledgerTariffs', contract.terms.tariff)
  if (!tariff) return zeroMicrocredits
  const charge = price(tariff, contract.terms.factor_permille, usage)
  return charge > hold.amount ? hold.amount : charge
}

export function acceptUsage(
  view: View<LedgerTables>,
  statement: StatementOf<'accept'>,
  entry: Entry,
): Done {
  const { from: home, to: host } = statement
  const hold = holdBetween(view, statement.hold, { home, host })
  if (!hold) return unknownReference(`hold of ${home} at ${host}`, statement.hold)
  if (!mayBeAccepted(hold, statement.from === entry.self)) {
    return wrongState(`the hold is ${hold.state}, not held`)
  }
  const at = hold.claims.findIndex(({ sid }) => sid === statement.usage)
  const claim = hold.claims[at]
  if (!claim) return unknownReference('usage not older than the last accepted one', statement.usage)
  // The host may have agreed to more meanwhile, by a statement that crosses this one.
  if (statement.amount < hold.accepted && hold.claimedFinal === 0) {
    return fell('amount', hold.accepted, statement.amount)
  }
  if (statement.amount > claim.amount) return tooMuch('amount', claim.amount, statement.amount)
  const settles = claim.final === 1 && statement.amount === claim.amount
  if (statement.final !== (settles ? 1 : 0)) {
    return wrongState('final means: a final usage, accepted in full')
  }
  // The final claim stays, since other statements about it may be on their way.
  approach(view, { ...hold, claims: hold.claims.slice(at) }, { accepted: statement.amount }, entry)
  return done
}

/**
 * Whether a hold still takes an `accept`. One that the other side has ended takes statements that
 * crossed that end, but this site issues no more.
 */
function mayBeAccepted({ state, claimedFinal }: HoldRecord, own: boolean): boolean {
  return state === 'held' || (!own && state === 'done' && claimedFinal === 1)
}

/** Moves `accepted` and `asks` towards one another, and books the difference. */
function approach(
  view: View<LedgerTables>,
  hold: HoldRecord,
  word: { readonly accepted?: bigint; readonly asks?: bigint; readonly disputed?: string },
  { index }: Entry,
): void {
  const before = view.get('ledgerHolds', hold.sid) ?? hold
  const accepted = microcredits(largest(before.accepted, word.accepted ?? 0n))
  const asks = microcredits(
    word.asks !== undefined && word.asks < hold.asks ? word.asks : hold.asks,
  )
  const isOver = hold.claimedFinal === 1 && accepted >= asks
  view.put('ledgerHolds', hold.sid, {
    ...hold,
    accepted,
    asks,
    state: isOver ? 'done' : 'held',
    endedIndex: isOver && before.state !== 'done' ? index : before.endedIndex,
    disputed: isOver ? '' : (word.disputed ?? hold.disputed),
  })
  const moved = accepted - before.accepted
  // From the moment the numbers meet, the rest of the hold and of the claim is free.
  const heldBefore = before.state === 'done' ? 0n : before.amount - before.accepted
  const heldNow = isOver ? 0n : before.amount - accepted
  const claimedBefore = before.state === 'done' ? 0n : before.claimed - before.accepted
  const claimedNow = isOver ? 0n : before.claimed - accepted
  const grant = grantOf(view, hold)
  if (grant) useGrant(view, grant, { held: heldNow - heldBefore, spent: moved })
  else {
    post(view, account(view, hold.host, hold.home), {
      posted: moved,
      held: heldNow - heldBefore,
      claimed: claimedNow - claimedBefore,
    })
  }
}

/** The same statement accepts the part that the home does not contest. */
export function disputeUsage(
  view: View<LedgerTables>,
  statement: StatementOf<'dispute'>,
  entry: Entry,
): Done {
  const { from: home, to: host } = statement
  const hold = holdBetween(view, statement.hold, { home, host })
  if (!hold) return unknownReference(`hold of ${home} at ${host}`, statement.hold)
  if (!mayBeAccepted(hold, home === entry.self)) return wrongState('the hold has ended')
  const claim = hold.claims.find(({ sid, final }) => sid === statement.usage && final === 1)
  if (!claim) return unknownReference('final usage', statement.usage)
  const { contested, reason } = statement
  if (contested > claim.amount) return tooMuch('contested', claim.amount, contested)
  const disputed = reason || '-'
  approach(view, hold, { accepted: claim.amount - contested, disputed }, entry)
  return done
}

export function resolveHold(
  view: View<LedgerTables>,
  statement: StatementOf<'resolve'>,
  entry: Entry,
): Done {
  if (statement.side === 'agree') {
    const proposal = proposalFor(view, statement.resolve, statement)
    if (proposal?.kind !== 'resolve') return unknownReference('proposal', statement.resolve)
    const hold = view.get('ledgerHolds', proposal.hold)
    // A hold that had ended on both sides when they reconciled does not change any more.
    if (statement.from === entry.self && (!hold || !mayBeAccepted(hold, true))) {
      return wrongState('the hold has ended')
    }
    if (hold) approach(view, hold, { accepted: proposal.amount, asks: proposal.amount }, entry)
    view.remove('ledgerProposals', statement.resolve)
    return done
  }
  const hold = view.get('ledgerHolds', statement.hold)
  const parties =
    hold &&
    (hold.home === statement.from
      ? hold.host === statement.to
      : hold.host === statement.from && hold.home === statement.to)
  if (!hold || !parties) {
    return unknownReference(`hold of ${statement.from} and ${statement.to}`, statement.hold)
  }
  if (hold.claimedFinal === 0) return wrongState('there is no final usage yet')
  if (!mayBeAccepted(hold, statement.from === entry.self)) return wrongState('the hold has ended')
  if (statement.amount > hold.claimed) return tooMuch('amount', hold.claimed, statement.amount)
  switch (statement.side) {
    case 'offer':
      return propose(view, entry, statement.n, {
        kind: 'resolve',
        from: statement.from,
        to: statement.to,
        hold: hold.sid,
        amount: statement.amount,
        atEpochMs: statement.at,
      })
    case 'forgive':
      if (statement.from !== hold.host) return wrongState('only the host can ask for less')
      approach(view, hold, { asks: statement.amount }, entry)
      return done
    case 'ruling':
      return ruled(view, hold, statement, entry)
    case 'clause':
      return clauseDue(view, hold, statement)
  }
}

type Resolve<Side> = Extract<StatementOf<'resolve'>, { readonly side: Side }>

/** The arbiter's ruling ends the hold, whichever of the two sites logs it. */
function ruled(
  view: View<LedgerTables>,
  hold: HoldRecord,
  said: Resolve<'ruling'>,
  entry: Entry,
): Done {
  const arbiter = view.get('ledgerContracts', hold.contract)?.terms.arbiter ?? ''
  if (arbiter === '') return wrongState('the contract names no arbiter')
  const read = readRuling(said.note)
  if (!read.ok) return read
  const { ruling, sealed } = read.value
  const same =
    ruling.fed === openHead(view).federation &&
    ruling.hold === hold.sid &&
    ruling.amount === said.amount
  if (!same) return wrongState('the ruling is about something else')
  const member = view.get('ledgerMembers', arbiter)
  const epochs = member ? new Set(erasOf(member).map(({ epoch }) => epoch)) : new Set<number>()
  const isSigned = [...epochs].some((epoch) =>
    statementVerifiers(view, arbiter, epoch).some(
      (verifier) => sealed.signerName === verifier.name && verifySealed(sealed, verifier),
    ),
  )
  if (!isSigned) {
    return refuse({ reason: 'bad_signature', signer: sealed.signerName, expected: arbiter })
  }
  approach(view, hold, { accepted: said.amount, asks: said.amount }, entry)
  return done
}

/** [LEDGER-12] At most the agreed part of the hold. Only an `accept` of the home moves money. */
function clauseDue(view: View<LedgerTables>, hold: HoldRecord, said: Resolve<'clause'>): Done {
  if (said.from !== hold.host) return wrongState('only the host can call for the clause')
  const claim = hold.claims.find(({ sid, final }) => sid === said.usage && final === 1)
  if (!claim) return unknownReference('final usage', said.usage)
  const most = clauseMax(view, hold)
  if (said.amount > most) return tooMuch('amount by the clause', most, said.amount)
  const clause = microcredits(largest(hold.clause, said.amount))
  view.put('ledgerHolds', hold.sid, { ...hold, clause })
  return done
}

/** How much counts as accepted by the contract's clause; 0 without one. */
export function clauseMax(view: View<LedgerTables>, hold: HoldRecord): Microcredits {
  const part = view.get('ledgerContracts', hold.contract)?.terms.auto_permille ?? 0
  const most = (hold.amount * BigInt(part)) / 1_000n
  return microcredits(most < hold.claimed ? most : hold.claimed)
}

export function voidHold(
  view: View<LedgerTables>,
  statement: StatementOf<'void'>,
  { index }: Entry,
): Done {
  const { from: host, to: home } = statement
  const hold = holdBetween(view, statement.hold, { home, host })
  if (!hold) return unknownReference(`hold of ${home} at ${host}`, statement.hold)
  if (hold.state !== 'held') return wrongState(`the hold is ${hold.state}, not held`)
  if (hold.claims.length > 0) return wrongState('usage is claimed already')
  view.put('ledgerHolds', hold.sid, { ...hold, state: 'void', endedIndex: index })
  const grant = grantOf(view, hold)
  if (grant) useGrant(view, grant, { held: -hold.amount })
  else post(view, account(view, host, home), { held: -hold.amount })
  return done
}

function holdBetween(
  view: View<LedgerTables>,
  sid: Sid,
  sites: { readonly home: SiteName; readonly host: SiteName },
): HoldRecord | undefined {
  const hold = view.get('ledgerHolds', sid)
  return hold?.home === sites.home && hold.host === sites.host ? hold : undefined
}

function grantOf(view: View<LedgerTables>, { grant }: HoldRecord): GrantRecord | undefined {
  return grant === '' ? undefined : view.get('ledgerGrants', grant)
}

/** Books on an allocation what a hold uses of it, as far as this log knows. */
function useGrant(
  view: View<LedgerTables>,
  { sid }: GrantRecord,
  change: { held?: bigint; spent?: bigint },
): void {
  const grant = view.get('ledgerGrants', sid)
  if (!grant) return
  view.put('ledgerGrants', sid, {
    ...grant,
    held: microcredits(grant.held + (change.held ?? 0n)),
    spent: microcredits(grant.spent + (change.spent ?? 0n)),
  })
}

function largest(left: bigint, right: bigint): bigint {
  return left > right ? left : right
}
