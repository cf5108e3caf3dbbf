// Executes an operator's requests about the relation with another member: retire or reinstate it,
// block it or one of its users, and reset its credit limit to the configured one.

import { ok } from '../../base/outcome.ts'
import { formatCredits } from '../../base/units.ts'
import { governorsOf } from '../../rules/ledger/motion.ts'
import { councilOf, openHead, policyOf } from '../../rules/ledger/tables.ts'
import { blockKey, whyBlocked } from '../host/blocks.ts'
import { endGuest } from '../host/guests.ts'
import {
  approvalText,
  configuredLimit,
  isRetired,
  needsApproval,
  noteSource,
} from '../ledger/credit-limits.ts'
import { grantCredit } from '../ledger/delivery.ts'
import { isFrozen } from '../ledger/evidence.ts'
import { isQuarantined } from '../links/quarantine.ts'
import type { RelationRequest } from '../model/relation-records.ts'
import type { Turn } from '../model/turn.ts'
import { notReadyMessages } from './governance/motions.ts'
import { restoreAccess } from './governance/standing.ts'
import { closeAccount, unknownSite } from './pairs.ts'
import { conflict, notFound, succeeded, type OperatorResult } from './responses.ts'

type RequestOf<V> = Extract<RelationRequest, { readonly verb: V }>

const blocksMax = 10_000

/** [CLOSE-2] Closes the account with a site, disconnects it, and refuses its connections. */
export function retire(turn: Turn, { site, forgive }: RequestOf<'retire'>): OperatorResult {
  const { view } = turn
  const unknown = unknownSite(turn, site)
  if (unknown) return unknown
  if (isQuarantined(turn)) return conflict(notReadyMessages.quarantine)
  view.remove('links', site)
  view.remove('offers', site)
  const closed = closeAccount(turn, { site, forgive })
  if (!closed.ok) return closed
  view.put('departed', site, { ...view.get('departed', site)!, kind: 'retired' })
  turn.effects.push({ kind: 'connectMembers' })
  const { witnesses, authorities } = policyOf(view)
  const council = councilOf(view)
  const governors = council ? governorsOf(council.motion) : [openHead(view).founder]
  const remaining = governors.filter((one) => !isRetired(view, one))
  const advice =
    remaining.length < (council?.motion.threshold ?? 1)
      ? 'name new governors with gridnode sites federation policy --recover --governor SITE'
      : `${remaining.join(', ')} can remove it with gridnode sites federation expel ${site}`
  const named = [...governors, ...witnesses, ...authorities].includes(site)
    ? [`the policy still names ${site}; ${advice}`]
    : []
  return ok({
    ...closed.value,
    left: [...closed.value.left, ...named],
    detail:
      `${site} is retired at this site; each member must retire it separately; ` +
      closed.value.detail,
  })
}

export function reinstate(turn: Turn, { site }: RequestOf<'reinstate'>): OperatorResult {
  if (!isRetired(turn.view, site))
    return notFound(`${site} is not retired; run 'gridnode sites peers'`)
  turn.view.remove('departed', site)
  turn.view.remove('arrivals', site)
  restoreAccess(turn, site)
  return succeeded(`${site} is no longer retired and receives the configured credit limit`)
}

/** [STANDING-1] Does not extend to the sites that this one has already admitted. */
export function approve(turn: Turn, { site }: RequestOf<'approve'>): OperatorResult {
  const { view } = turn
  const unknown = unknownSite(turn, site)
  if (unknown) return unknown
  if (isRetired(view, site)) {
    return conflict(`${site} is retired; run 'gridnode sites federation retire ${site} --undo'`)
  }
  const wasWaiting = needsApproval(view, site)
  view.remove('arrivals', site)
  if (!wasWaiting) return succeeded(`${site} is approved`)
  restoreAccess(turn, site)
  return succeeded(`${site} is approved and receives the configured credit limit`)
}

/** [BLOCK-1] Also cancels the blocked tasks that are already at this site. */
export function block(turn: Turn, { verb: _, ...target }: RequestOf<'block'>): OperatorResult {
  const { view, now } = turn
  const unknown = unknownSite(turn, target.site)
  if (unknown) return unknown
  const key = blockKey(target)
  const known = view.get('blocked', key)
  if (!known && [...view.entries('blocked')].length >= blocksMax) {
    return conflict(
      `the limit of ${blocksMax} blocks is reached; remove one with gridnode admin guests unblock`,
    )
  }
  view.put('blocked', key, { ...target, sinceEpochMs: known?.sinceEpochMs ?? now })
  let tasks = 0
  for (const [id] of Array.from(view.entries('hostTranches'))) {
    const tranche = view.get('hostTranches', id)
    if (tranche?.home !== target.site) continue
    const user = view.get('hostJobs', tranche.contract)?.document.user
    const why = whyBlocked(turn, tranche.home, user)
    if (why !== undefined) tasks += endGuest(turn, tranche, why)
  }
  return succeeded(`${key} is blocked; tasks being cancelled: ${tasks}`)
}

export function unblock({ view }: Turn, target: RequestOf<'unblock'>): OperatorResult {
  const key = blockKey(target)
  if (!view.get('blocked', key)) {
    return notFound(`${key} is not blocked; run 'gridnode admin guests blocked'`)
  }
  view.remove('blocked', key)
  const still = view.get('blocked', target.site)
    ? `, but the entire site ${target.site} still is`
    : ''
  return succeeded(`${key} is no longer blocked${still}`)
}

export function creditByConfig(turn: Turn, { site }: RequestOf<'credit_default'>): OperatorResult {
  const unknown = unknownSite(turn, site)
  if (unknown) return unknown
  if (isRetired(turn.view, site)) return conflict(`${site} is retired and cannot receive credit`)
  if (needsApproval(turn.view, site)) return conflict(approvalText(site))
  if (isFrozen(turn.view, site)) {
    return conflict(`there is proof that ${site} misbehaved; specify an amount to lift the freeze`)
  }
  noteSource(turn, site, 'config')
  const later = grantCredit(turn, site) ? ', as soon as it is connected' : ''
  return succeeded(
    `${site} receives the configured credit limit of ` +
      `${formatCredits(configuredLimit(turn, site))}${later}`,
  )
}
