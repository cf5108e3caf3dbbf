// Carries out an operator's requests about money. A request that the ledger would refuse, or that
// makes no sense now, is refused with what to do instead. The same request again issues nothing
// new; only partial refunds and top-ups add up.

import { unreachable } from '../../base/assert.ts'
import type { EventOf } from '../model/events.ts'
import type { OperatorRequest } from '../model/operator-requests.ts'
import { answer, count, type Turn } from '../model/turn.ts'
import * as holds from './holds.ts'
import * as pairs from './pairs.ts'
import { refund, topup } from './refunds.ts'
import * as relations from './relations.ts'
import type { Answered } from './responses.ts'

export function onOperatorRequest(
  turn: Turn,
  { request, asked }: EventOf<'operatorRequested'>,
): void {
  const spoke = carryOut(turn, asked)
  count(turn, spoke.ok ? `operator_${asked.verb}` : 'operator_refused')
  if (spoke.ok) answer(turn, request, { kind: 'spoken', ...spoke.value })
  else answer(turn, request, { kind: 'refused', ...spoke.refusal })
}

function carryOut(turn: Turn, asked: OperatorRequest): Answered {
  switch (asked.verb) {
    case 'accept':
      return holds.accept(turn, asked)
    case 'dispute':
      return holds.dispute(turn, asked)
    case 'offer':
      return holds.offer(turn, asked)
    case 'agree':
      return holds.agree(turn, asked)
    case 'clause':
      return holds.clause(turn, asked)
    case 'ruling':
      return holds.ruling(turn, asked)
    case 'forgive_claim':
      return holds.forgive(turn, asked)
    case 'forgive_balance':
      return pairs.forgive(turn, asked)
    case 'rule':
      return pairs.rule(turn, asked)
    case 'settle':
      return pairs.settle(turn, asked)
    case 'settle_agree':
      return pairs.agree(turn, asked)
    case 'close':
      return pairs.close(turn, asked)
    case 'refund':
      return refund(turn, asked)
    case 'topup':
      return topup(turn, asked)
    case 'settle_allocations':
      return pairs.settleAllocations(turn, asked)
    case 'credit_default':
      return relations.creditByConfig(turn, asked)
    case 'retire':
      return relations.retire(turn, asked)
    case 'reinstate':
      return relations.reinstate(turn, asked)
    case 'block':
      return relations.block(turn, asked)
    case 'unblock':
      return relations.unblock(turn, asked)
    default:
      return unreachable(asked)
  }
}
