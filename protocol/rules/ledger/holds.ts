// Rules for credit holds: contracts, requests, claims and their acceptance. Disputes are in
// disputes.ts. Invariants: each function validates before it writes, and a hold ends once. After
// the final usage, the two sites' statements may cross: each is issued before the other arrives.
// Therefore `accepted` only increases, `asks` only decreases, and the hold is done when they meet.
// Both logs reach the same result, in whatever order the statements arrive.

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
  post,
  refuseDecrease,
  refuseExcess,
  unknownReference,
  wrongState,
  type Done,
  type Entry,
} from './accounts.ts'
import { endedBelowClaim, holdOf, holdsWhere } from './retention.ts'
import type { StatementOf } from './statement.ts'
import {
  account,
  openHead,
  type GrantRecord,
  type HoldRecord,
  type LedgerTables,
} from './tables.ts'
import { price } from './tariff.ts'

/** Maximum number of unaccepted claims per hold. At the limit, the host must wait. */
export const openClaimsMax = 64
/** Holds must be requested within this time of the contract offer, by the home's timestamps. */
export const contractLifeMs = 30 * 86_400_000

/** Records a home's contract offer, which must refer to a tariff of the host. */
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
    return refuseExcess('factor_permille', tariff.factor_permille_max, statement.factor_permille)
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

/** Records the host's agreement to a contract offer. */
export function agreeContract(
  view: View<LedgerTables>,
  statement: Extract<StatementOf<'contract'>, { readonly side: 'agree' }>,
  { sid }: Entry,
): Done {
  const contract = view.get('ledgerContracts', statement.contract)
  if (contract?.host !== statement.from || contract.home !== statement.to) {
    return unknownReference(`offer from ${statement.to} to ${statement.from}`, statement.contract)
  }
  if (contract.agreed !== '') return wrongState('the contract is already agreed')
  // The home may have purged an older offer in a reconciliation issued before this statement
  // arrived.
  if (statement.at > contract.offeredEpochMs + contractLifeMs) {
    return wrongState('the contract was offered more than 30 days ago')
  }
  view.put('ledgerContracts', contract.sid, { ...contract, agreed: sid })
  return done
}

/** Records a home's request for a credit hold, against its credit or an allocation. */
export function askHold(
  view: View<LedgerTables>,
  statement: StatementOf<'hold'>,
  { sid, index, self }: Entry,
): Done {
  const { from: home, to: host } = statement
  const contract = view.get('ledgerContracts', statement.contract)
  if (contract?.home !== home || contract.host !== host) {
    return unknownReference(`contract between ${home} and ${host}`, statement.contract)
  }
  if (statement.at > contract.offeredEpochMs + contractLifeMs) {
    return wrongState('the contract was offered more than 30 days ago')
  }
  if (statement.tasks > contract.terms.tasks_max) {
    return refuseExcess('tasks', contract.terms.tasks_max, statement.tasks)
  }
  const current = account(view, host, home)
  const headroom = microcreditsMax - current.posted - current.held - current.asked
  if (statement.amount > headroom) return refuseExcess('amount', headroom, statement.amount)
  const grant = statement.grant === '' ? undefined : view.get('ledgerGrants', statement.grant)
  if (statement.grant !== '') {
    if (grant?.grantee !== home) return unknownReference(`allocation of ${home}`, statement.grant)
    // A restored hold was covered when issued, by responses that this log may be missing.
    const isNew = home === self && statement.e === openHead(view).epoch
    const raised = isNew ? possibleIncrease(view, home, grant.sid) : 0n
    const free = clampMicrocredits(grant.amount - grant.held - grant.spent - raised)
    // [LEDGER-11] Only the grantee's log contains all holds on the allocation.
    const over = isNew ? statement.amount > free : statement.amount > grant.amount
    if (over) return refuse({ reason: 'over_grant', free, amount: statement.amount })
    const sums = microcreditsMax - grant.held - grant.spent
    if (statement.amount > sums) return refuseExcess('amount', sums, statement.amount)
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
  else post(view, current, { asked: statement.amount })
  return done
}

/**
 * Returns how much more finished holds could still cost an allocation through statements in
 * transit: the home's proposals, or a ruling. A reconciliation rules these out.
 */
function possibleIncrease(view: View<LedgerTables>, home: SiteName, grant: Sid): bigint {
  const proposed = new Map<Sid, bigint>()
  for (const [, one] of view.entries('ledgerProposals')) {
    if (one.kind !== 'resolve' || one.from !== home) continue
    proposed.set(one.hold, largest(one.amount, proposed.get(one.hold) ?? 0n))
  }
  let sum = 0n
  for (const hold of holdsWhere(view, endedBelowClaim)) {
    if (hold.grant !== grant) continue
    const arbiter = view.get('ledgerContracts', hold.contract)?.terms.arbiter ?? ''
    const max = arbiter === '' ? (proposed.get(hold.sid) ?? 0n) : hold.claimed
    if (max > hold.accepted) sum += max - hold.accepted
  }
  return sum
}

/** Applies the host's response to a requested hold: `held` or `declined`. */
export function answerHold(
  view: View<LedgerTables>,
  statement: StatementOf<'held' | 'declined'>,
  { self, index }: Entry,
): Done {
  const { from: host, to: home } = statement
  const hold = holdBetween(view, statement.hold, { home, host })
  if (!hold) return unknownReference(`hold of ${home} at ${host}`, statement.hold)
  if (hold.state !== 'asked')
    return wrongState(`the hold is in state ${hold.state}, expected asked`)
  const grant = grantOf(view, hold)
  if (statement.kind === 'declined') {
    view.put('ledgerHolds', hold.sid, { ...hold, state: 'declined', endedIndex: index })
    if (grant) useGrant(view, grant, { held: -hold.amount })
    else post(view, account(view, host, home), { asked: -hold.amount })
    return done
  }
  // A hold may arrive with its contract offer, but is valid only after the host has agreed.
  if (view.get('ledgerContracts', hold.contract)?.agreed === '') {
    return wrongState('the host has not agreed to the contract')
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

/** Applies the host's cumulative claim, which must match the tariff. */
export function claimUsage(
  view: View<LedgerTables>,
  statement: StatementOf<'usage'>,
  entry: Entry,
): Done {
  const { from: host, to: home } = statement
  const hold = holdBetween(view, statement.hold, { home, host })
  if (!hold) return unknownReference(`hold of ${home} at ${host}`, statement.hold)
  if (hold.state !== 'held') return wrongState(`the hold is in state ${hold.state}, expected held`)
  if (hold.claimedFinal === 1) return wrongState('the final usage has already been claimed')
  for (const field of ['tasks', 'core_s', 'gib_s'] as const) {
    if (statement[field] < hold.used[field])
      return refuseDecrease(field, hold.used[field], statement[field])
  }
  if (statement.amount < hold.claimed)
    return refuseDecrease('amount', hold.claimed, statement.amount)
  if (statement.tasks > hold.tasks) return refuseExcess('tasks', hold.tasks, statement.tasks)
  if (hold.claims.length >= openClaimsMax) {
    return refuseExcess('the number of unaccepted claims', openClaimsMax, hold.claims.length + 1)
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
  // The full amount may already be accepted. The other log may see that `accept` only later.
  if (statement.final === 1) converge(view, claimed, {}, entry)
  return done
}

/** [LEDGER-9] Applies the tariff to the usage. The charge is capped at the amount of the hold. */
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

/** Applies the home's acceptance of a claim, which transfers credit. */
export function acceptUsage(
  view: View<LedgerTables>,
  statement: StatementOf<'accept'>,
  entry: Entry,
): Done {
  const { from: home, to: host } = statement
  const hold = holdBetween(view, statement.hold, { home, host })
  if (!hold) return unknownReference(`hold of ${home} at ${host}`, statement.hold)
  if (!mayBeAccepted(hold, statement.from === entry.self)) {
    return wrongState(`the hold is in state ${hold.state}, expected held`)
  }
  const at = hold.claims.findIndex(({ sid }) => sid === statement.usage)
  const claim = hold.claims[at]
  if (!claim) return unknownReference('(or superseded) usage claim', statement.usage)
  // The host may have agreed to a higher amount in a statement issued before this one arrived.
  if (statement.amount < hold.accepted && hold.claimedFinal === 0) {
    return refuseDecrease('amount', hold.accepted, statement.amount)
  }
  if (statement.amount > claim.amount) return refuseExcess('amount', claim.amount, statement.amount)
  const settles = claim.final === 1 && statement.amount === claim.amount
  if (statement.final !== (settles ? 1 : 0)) {
    return wrongState('final must be set if and only if a final usage is accepted in full')
  }
  // Retain the final claim, because other statements about it may be in transit.
  converge(view, { ...hold, claims: hold.claims.slice(at) }, { accepted: statement.amount }, entry)
  return done
}

/**
 * Checks whether a credit hold can still receive an `accept`. After it has ended, this site issues
 * no more, but those that the other site issued before it learned of the end are still valid.
 */
export function mayBeAccepted({ state, claimedFinal }: HoldRecord, own: boolean): boolean {
  return state === 'held' || (!own && state === 'done' && claimedFinal === 1)
}

/** Moves `accepted` and `asks` toward each other, and posts the difference. */
export function converge(
  view: View<LedgerTables>,
  hold: HoldRecord,
  change: { readonly accepted?: bigint; readonly asks?: bigint; readonly disputed?: string },
  { index }: Entry,
): void {
  const before = view.get('ledgerHolds', hold.sid) ?? hold
  const accepted = microcredits(largest(before.accepted, change.accepted ?? 0n))
  const asks = microcredits(
    change.asks !== undefined && change.asks < hold.asks ? change.asks : hold.asks,
  )
  const isOver = hold.claimedFinal === 1 && accepted >= asks
  view.put('ledgerHolds', hold.sid, {
    ...hold,
    accepted,
    asks,
    state: isOver ? 'done' : 'held',
    endedIndex: isOver && before.state !== 'done' ? index : before.endedIndex,
    disputed: isOver ? '' : (change.disputed ?? hold.disputed),
  })
  const moved = accepted - before.accepted
  // Once the amounts meet, the remainder of the hold and of the claim is released.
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

/** Returns the amount that is deemed accepted under the contract's clause; 0 if it has none. */
export function clauseMax(view: View<LedgerTables>, hold: HoldRecord): Microcredits {
  const part = view.get('ledgerContracts', hold.contract)?.terms.auto_permille ?? 0
  const max = (hold.amount * BigInt(part)) / 1_000n
  return microcredits(max < hold.claimed ? max : hold.claimed)
}

/** Releases a hold on which the host has claimed nothing. */
export function voidHold(
  view: View<LedgerTables>,
  statement: StatementOf<'void'>,
  { index }: Entry,
): Done {
  const { from: host, to: home } = statement
  const hold = holdBetween(view, statement.hold, { home, host })
  if (!hold) return unknownReference(`hold of ${home} at ${host}`, statement.hold)
  if (hold.state !== 'held') return wrongState(`the hold is in state ${hold.state}, expected held`)
  if (hold.claims.length > 0) return wrongState('usage has already been claimed')
  view.put('ledgerHolds', hold.sid, { ...hold, state: 'void', endedIndex: index })
  const grant = grantOf(view, hold)
  if (grant) useGrant(view, grant, { held: -hold.amount })
  else post(view, account(view, host, home), { held: -hold.amount })
  return done
}

/** Returns the hold with this sid, if it is between the given home and host. */
export function holdBetween(
  view: View<LedgerTables>,
  sid: Sid,
  sites: { readonly home: SiteName; readonly host: SiteName },
): HoldRecord | undefined {
  const hold = holdOf(view, sid)
  return hold?.home === sites.home && hold.host === sites.host ? hold : undefined
}

function grantOf(view: View<LedgerTables>, { grant }: HoldRecord): GrantRecord | undefined {
  return grant === '' ? undefined : view.get('ledgerGrants', grant)
}

/** Posts a hold's effect on an allocation, as seen by this log. */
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

export function largest(left: bigint, right: bigint): bigint {
  return left > right ? left : right
}
