// Responds to credit holds that are paid from an allocation. Only the home's own log shows
// that the allocation was not spent elsewhere, so the host waits for a proof of the hold and
// replays that log before it issues `held`.

import { openCosignatures, quorumTime } from '../../base/cosignature.ts'
import { fromHex, toHex } from '../../base/crypto.ts'
import {
  compareBytes,
  contractIdOf,
  type ContractId,
  type Sid,
  type SiteName,
} from '../../base/ids.ts'
import type { Verifier } from '../../base/note.ts'
import type { View } from '../../base/tables.ts'
import { parseTlogProof, verifyTlogProof } from '../../base/tlog-proof.ts'
import { logVerifier } from '../../rules/ledger/keys.ts'
import type { Logged } from '../../rules/ledger/ledger.ts'
import { cosignaturesNeeded, proofMsMax } from '../../rules/ledger/quorum.ts'
import {
  parseStatement,
  witnessSignerName,
  type PairStatement,
  type StatementOf,
} from '../../rules/ledger/statement.ts'
import { openHead, policyOf } from '../../rules/ledger/tables.ts'
import { isOfCurrentEpoch } from '../links/epoch-start.ts'
import type { EventOf } from '../model/events.ts'
import type { MessageOf } from '../model/messages.ts'
import type { CoreTables } from '../model/tables.ts'
import { change, count, setTimer, type Turn } from '../model/turn.ts'
import { answerHold, closeIfOver, decline } from './contracts.ts'

/**
 * Responds to a credit hold immediately, unless it is paid from an allocation and must await its
 * proof.
 */
export function onHold(turn: Turn, logged: Logged<PairStatement>, hold: StatementOf<'hold'>): void {
  const contract = contractIdOf(hold.contract)
  if (hold.grant === '' || !turn.view.get('hostContracts', contract)) {
    return answerHold(turn, logged, hold)
  }
  const grant = turn.view.get('ledgerGrants', hold.grant)
  const refuse = (why: string): void => decline(turn, hold.from, logged.sid, 'grant', why)
  if (policyOf(turn.view).quorum === 0) return refuse("the federation's policy has no witnesses")
  if (!grant || turn.now > grant.untilEpochMs) return refuse('it has expired')
  // [GRANT-7] This bound does not depend on the home's snapshot.
  if (grant.held + grant.spent > grant.amount) return refuse('it is used up')
  const { sid, note, index } = logged
  const usedMin = grant.spent + hold.amount
  turn.view.put('holdChecks', sid, { home: hold.from, contract, note, index, size: 0, usedMin })
  countAwaited(turn, contract, 1)
  setTimer(turn, `check/${sid}`, turn.now + proofMsMax)
}

/**
 * [GRANT-2] Step one: verifies that the credit hold is in a head cosigned by a quorum of witnesses.
 */
export function onHoldProof(turn: Turn, from: SiteName, message: MessageOf<'hold_proof'>): void {
  const { view } = turn
  const check = view.get('holdChecks', message.hold)
  const member = view.get('ledgerMembers', from)
  if (check?.home !== from || check.size > 0 || !member) return
  const policy = policyOf(view)
  const { witnesses } = policy
  const parsed = parseTlogProof(message.proof)
  const log = logVerifier(member, from, { fed: openHead(view).federation, epoch: member.epoch })
  const proven =
    parsed.ok && log
      ? verifyTlogProof(parsed.value, { leaf: Buffer.from(check.note), log })
      : undefined
  if (!proven?.ok) return count(turn, 'hold_proof_refused')
  const verifiers = witnesses
    .filter((site) => site !== from)
    .map((site) => currentWitness(view, site))
    .filter((one): one is Verifier => one !== undefined)
  const cosigned = openCosignatures(proven.value.note, verifiers)
  const quorum = cosignaturesNeeded(policy, from)
  if (policy.quorum === 0 || !quorumTime(cosigned, { witnesses: verifiers, quorum }).met) {
    return count(turn, 'hold_proof_without_quorum')
  }
  // [GRANT-3] After a new epoch, the home's log may be missing past spending. The hosts that know
  // about that spending have closed the previous sequence.
  const grant = view.get('ledgerGrants', view.get('ledgerHolds', message.hold)?.grant ?? '')
  const isComplete = member.epoch === 1 || (grant !== undefined && isOfCurrentEpoch(view, grant))
  const closedBy = isComplete
    ? []
    : [...view.entries('ledgerMembers')]
        .map(([site]) => site as SiteName)
        .filter((site) => site !== from)
        .sort(compareBytes)
  const { size, rootHash } = proven.value.checkpoint
  change(turn, 'holdChecks', message.hold, { size })
  turn.effects.push({
    kind: 'replayPayer',
    home: from,
    hold: message.hold,
    size,
    root: toHex(rootHash),
    epoch: member.epoch,
    closedBy,
    spending: grant && {
      sid: grant.sid,
      name: grant.name,
      amount: grant.amount,
      usedMin: check.usedMin,
    },
  })
}

function currentWitness(view: View<CoreTables>, site: SiteName): Verifier | undefined {
  const member = view.get('ledgerMembers', site)
  const publicKey = member && fromHex(member.keys.witness)
  return member && publicKey
    ? { name: witnessSignerName(site, member.epoch), publicKey }
    : undefined
}

/** [GRANT-2] Step two: handles the result of replaying the home's log. */
export function onPayerReplayed(turn: Turn, event: EventOf<'payerReplayed'>): void {
  const { view } = turn
  const check = view.get('holdChecks', event.hold)
  if (!check) return
  checked(turn, event.hold, check.contract)
  setTimer(turn, `check/${event.hold}`, undefined)
  if (view.get('ledgerHolds', event.hold)?.state === 'asked') answerChecked(turn, event, check)
  closeIfOver(turn, check.contract)
}

function answerChecked(
  turn: Turn,
  event: EventOf<'payerReplayed'>,
  check: CoreTables['holdChecks'],
): void {
  const parsed = parseStatement(check.note)
  const statement = parsed.ok ? parsed.value.statement : undefined
  if (!event.holds || statement?.kind !== 'hold') {
    count(turn, 'payer_refused')
    return decline(turn, check.home, event.hold, event.isFinal ? 'ledger' : 'grant', event.detail)
  }
  const { note, index } = check
  answerHold(turn, { sid: event.hold, note, statement, index }, statement)
}

/** Counts credit holds that await a proof as tranches, so that their contract is retained. */
function countAwaited(turn: Turn, id: ContractId, more: number): void {
  const contract = turn.view.get('hostContracts', id)
  if (!contract) return
  change(turn, 'hostContracts', id, { tranches: contract.tranches + more })
}

function checked(turn: Turn, hold: Sid, contract: ContractId): void {
  turn.view.remove('holdChecks', hold)
  countAwaited(turn, contract, -1)
}

/**
 * Declines a credit hold whose proof or replay has timed out, so that the home can try another
 * site.
 */
export function onCheckDue(turn: Turn, hold: Sid): void {
  const check = turn.view.get('holdChecks', hold)
  if (!check) return
  checked(turn, hold, check.contract)
  if (turn.view.get('ledgerHolds', hold)?.state === 'asked') {
    const why = check.size > 0 ? `it has not finished reading the ledger of ${check.home}` : ''
    decline(turn, check.home, hold, 'grant', why)
  }
  // This hold may have been all that kept the contract open.
  closeIfOver(turn, check.contract)
}

/** Runs at startup. Replays in progress are lost, so the homes must send their proofs again. */
export function resumeChecks(turn: Turn): void {
  for (const [hold] of Array.from(turn.view.entries('holdChecks'))) {
    change(turn, 'holdChecks', hold, { size: 0 })
  }
}
