// Executes an operator's requests about the relation with another member: retire or reinstate it,
// block it or one of its users, and reset its credit limit to the configured one.

import { ok } from '../../base/outcome.ts'
import { formatCredits } from '../../base/units.ts'
import { blockKey, whyBlocked } from '../host/blocks.ts'
import { endGuest } from '../host/guests.ts'
import { configuredLimit, isRetired, noteSource } from '../ledger/credit-limits.ts'
import { grantCredit } from '../ledger/delivery.ts'
import { isFrozen } from '../ledger/evidence.ts'
import { reach } from '../links/reach.ts'
import type { RelationRequest } from '../model/relation-records.ts'
import type { Turn } from '../model/turn.ts'
import { close, unknownSite } from './pairs.ts'
import { conflict, notFound, succeeded, type OperatorResult } from './responses.ts'

type RequestOf<V> = Extract<RelationRequest, { readonly verb: V }>

const blocksMax = 10_000

/**
 * [CLOSE-2] Closes the account with a site, and refuses it work and credit even if it reconnects.
 */
export function retire(turn: Turn, { site, forgive }: RequestOf<'retire'>): OperatorResult {
  const { view } = turn
  const unknown = unknownSite(turn, site)
  if (unknown) return unknown
  if (reach(turn, site)) {
    return conflict(
      `${site} is connected; retire it after its daemon has stopped. To refuse its jobs now, ` +
        `run: gridnode admin guests block ${site} --reason TEXT`,
    )
  }
  const closed = close(turn, { verb: 'close', site, forgive })
  if (!closed.ok) return closed
  view.put('departed', site, { ...view.get('departed', site)!, kind: 'retired' })
  const { witnesses = [], authorities = [] } = view.get('ledgerPolicy', 'federation') ?? {}
  const named = [...witnesses, ...authorities].includes(site)
    ? [
        `the policy still names ${site}; the founder can remove it with gridnode sites federation policy`,
      ]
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
  noteSource(turn, site, 'config')
  grantCredit(turn, site)
  return succeeded(`${site} is no longer retired and receives the configured credit limit`)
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
