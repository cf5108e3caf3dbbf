// Limits the loss caused by a home that has work done but does not accept the claims for it.

import { trancheIdOf, type Sid, type SiteName } from '../../base/ids.ts'
import { formatCredits, microcredits } from '../../base/units.ts'
import type { ContractRecord, HoldRecord } from '../../rules/ledger/tables.ts'
import { count, type Turn } from '../model/turn.ts'
import { resultsTaken } from './records.ts'

/**
 * [EXPOSURE-1] Returns a message with the amounts if too much is unaccepted, and stores it for
 * later bids.
 */
export function checkExposure(turn: Turn, contract: Sid): string | undefined {
  const detail = exposedUnder(turn, contract)
  const known = turn.view.get('exposed', contract)
  if (detail === undefined) {
    if (known) turn.view.remove('exposed', contract)
    return undefined
  }
  const home = turn.view.get('ledgerContracts', contract)?.home
  if (!known && home !== undefined) {
    turn.view.put('exposed', contract, { home, epochMs: turn.now, detail })
    count(turn, 'exposure_passed')
  }
  return detail
}

/**
 * [EXPOSURE-2] Rechecks and returns why no new work is started for this home, if there is a reason.
 */
export function exposedTo(turn: Turn, home: SiteName): string | undefined {
  for (const [contract, exposed] of Array.from(turn.view.entries('exposed'))) {
    if (exposed.home !== home) continue
    const detail = checkExposure(turn, contract as Sid)
    if (detail !== undefined) return detail
  }
  return undefined
}

function heldUnder({ state, contract }: HoldRecord): string | undefined {
  return state === 'held' ? contract : undefined
}

function exposedUnder(turn: Turn, sid: Sid): string | undefined {
  const contract = turn.view.get('ledgerContracts', sid)
  if (!contract) return undefined
  let [amount, unaccepted] = [0n, 0n]
  for (const [, hold] of turn.view.having('ledgerHolds', heldUnder, sid)) {
    amount += hold.amount
    if (isResponseDue(turn, contract, hold)) unaccepted += open(turn, contract, hold)
  }
  const { exposure_permille: permille } = contract.terms
  if (unaccepted * 1_000n <= amount * BigInt(permille)) return undefined
  return (
    `${formatCredits(microcredits(unaccepted))} of the ${formatCredits(microcredits(amount))} ` +
    `reserved under contract ${sid.slice(0, 16)} is claimed but not accepted, more than the ` +
    `agreed ${permille} per mille`
  )
}

/**
 * The tranches of a contract claim at different times, so each claim has its own grace interval.
 */
function open(
  { now }: Turn,
  { terms }: ContractRecord,
  { claims, claimed, claimedFinal, claimedEpochMs, asks, accepted }: HoldRecord,
): bigint {
  if (claimedFinal === 1) return asks - accepted
  const isDue = now >= claimedEpochMs + terms.interim_s * 1000
  const due = isDue ? claimed : (claims.at(-2)?.amount ?? accepted)
  return due > accepted ? due - accepted : 0n
}

/**
 * A response to a final claim is due only once the home has the results or its time has expired.
 */
function isResponseDue(turn: Turn, { terms }: ContractRecord, hold: HoldRecord): boolean {
  if (hold.claimedFinal === 0) return true
  const tranche = turn.view.get('hostTranches', trancheIdOf(hold.sid))
  if (!tranche || resultsTaken(turn, tranche)) return true
  return turn.now >= tranche.endedEpochMs + terms.accept_s * 1000
}
