// Executes an operator's accounting requests. A request that the ledger would refuse, or that does
// not apply now, is rejected with advice. Repeating a request issues nothing new; only partial
// refunds and top-ups accumulate.

import { unreachable } from '../../base/assert.ts'
import type { EventOf } from '../model/events.ts'
import type { OperatorRequest } from '../model/operator-requests.ts'
import { answer, count, type Turn } from '../model/turn.ts'
import { decline, issueCredit, requestCredit } from './credit-notes.ts'
import { eraseGuest } from './erase-guest.ts'
import { propose, vote } from './governance/motions.ts'
import * as holds from './holds.ts'
import * as pairs from './pairs.ts'
import { refund, topup } from './refunds.ts'
import * as relations from './relations.ts'
import type { OperatorResult } from './responses.ts'

export function onOperatorRequest(
  turn: Turn,
  { request, asked: params }: EventOf<'operatorRequested'>,
): void {
  const result = execute(turn, params)
  count(turn, result.ok ? `operator_${params.verb}` : 'operator_refused')
  if (result.ok) answer(turn, request, { kind: 'issued', ...result.value })
  else answer(turn, request, { kind: 'refused', ...result.refusal })
}

function execute(turn: Turn, params: OperatorRequest): OperatorResult {
  switch (params.verb) {
    case 'accept':
      return holds.accept(turn, params)
    case 'dispute':
      return params.charge
        ? requestCredit(turn, params, params.charge)
        : holds.dispute(turn, params)
    case 'offer':
      return holds.offer(turn, params)
    case 'agree':
      return holds.agree(turn, params)
    case 'clause':
      return holds.clause(turn, params)
    case 'ruling':
      return holds.ruling(turn, params)
    case 'forgive_claim':
      return params.charge ? issueCredit(turn, params, params.charge) : holds.forgive(turn, params)
    case 'decline':
      return decline(turn, params)
    case 'forgive_balance':
      return pairs.forgive(turn, params)
    case 'rule':
      return pairs.rule(turn, params)
    case 'settle':
      return pairs.settle(turn, params)
    case 'settle_agree':
      return pairs.agree(turn, params)
    case 'close':
      return pairs.close(turn, params)
    case 'refund':
      return refund(turn, params)
    case 'erase_guest':
      return eraseGuest(turn, params)
    case 'topup':
      return topup(turn, params)
    case 'settle_allocations':
      return pairs.settleAllocations(turn, params)
    case 'credit_default':
      return relations.creditByConfig(turn, params)
    case 'propose':
      return propose(turn, params)
    case 'vote':
      return vote(turn, params)
    case 'approve':
      return relations.approve(turn, params)
    case 'retire':
      return relations.retire(turn, params)
    case 'reinstate':
      return relations.reinstate(turn, params)
    case 'block':
      return relations.block(turn, params)
    case 'unblock':
      return relations.unblock(turn, params)
    default:
      return unreachable(params)
  }
}
