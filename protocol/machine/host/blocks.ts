// Looks up whether this host's administrator has blocked a site or one of its users [BLOCK-1].

import type { SiteName } from '../../base/ids.ts'
import type { Announcement } from '../../rules/market/announce.ts'
import type { BidRefusalReason } from '../../rules/market/bid.ts'
import { needsApproval } from '../ledger/credit-limits.ts'
import { whyNoWorkWith } from '../links/readiness.ts'
import type { Block } from '../model/relation-records.ts'
import type { Turn } from '../model/turn.ts'

export function blockKey({ site, user }: Pick<Block, 'site' | 'user'>): string {
  return user === undefined ? site : `${user}@${site}`
}

/**
 * Returns the message for the job's owner, or undefined if not blocked. Without `user`, checks the
 * site.
 */
export function whyBlocked(
  { view, self }: Turn,
  site: SiteName,
  user?: string,
): string | undefined {
  if (needsApproval(view, site)) return `${self.site} has not approved ${site}`
  const block =
    view.get('blocked', site) ??
    (user === undefined ? undefined : view.get('blocked', blockKey({ site, user })))
  return block && `${self.site} has blocked ${blockKey(block)}: ${block.reason}`
}

/** Returns why this host refuses the call, whatever it requests. */
export function whyNoCallsFrom(
  turn: Turn,
  { home, owner }: Announcement,
): { readonly reason: BidRefusalReason; readonly detail: string } | undefined {
  if (needsApproval(turn.view, home)) {
    return { reason: 'unapproved', detail: `has not approved ${home}` }
  }
  const blocker = whyNoWorkWith(turn, home)
  if (blocker !== undefined) return { reason: 'draining', detail: blocker }
  const detail = whyBlocked(turn, home, owner?.user)
  return detail === undefined ? undefined : { reason: owner ? 'account' : 'credit', detail }
}
