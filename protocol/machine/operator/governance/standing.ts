// Decides how far this site trusts a new member, and applies expulsions [GOVERN-5] [STANDING-1].
// Invariant: no timestamp of another site matters, so backdating an admission has no effect.

import type { SiteName } from '../../../base/ids.ts'
import { hourMs } from '../../../base/units.ts'
import { excludedBy } from '../../../rules/ledger/decisions.ts'
import { isRecovery, type Motion } from '../../../rules/ledger/motion.ts'
import { councilOf } from '../../../rules/ledger/tables.ts'
import { wakeAll } from '../../home/queue/parking.ts'
import {
  isCutOff,
  isDistrusted,
  isExpelled,
  isRetired,
  noteSource,
} from '../../ledger/credit-limits.ts'
import { grantCredit } from '../../ledger/delivery.ts'
import { isWritingSnapshot, whyNoPublicStatements } from '../../links/readiness.ts'
import type { Arrival } from '../../model/relation-records.ts'
import { provenNow } from '../../model/time-doubt.ts'
import { change, type Turn } from '../../model/turn.ts'
import { closeAccount } from '../pairs.ts'

/** How long a member in good standing is reported as new. */
const newMs = 7 * 24 * hourMs

/** The part of a turn that a stopped site has too. */
export type Observer = Pick<Turn, 'view' | 'now'> & {
  readonly self: Pick<Turn['self'], 'site' | 'credit' | 'accounts'>
}

/**
 * Records a member that this site has just learned of. `isInvited`: it has presented a token of this
 * site. An admission that a peer forwards proves less, since a stolen key could have signed it.
 */
export function noteArrival(turn: Observer, site: SiteName, { isInvited = false } = {}): void {
  const { view, now } = turn
  if (isExpelled(view, site)) view.put('departed', site, { kind: 'retired', sinceEpochMs: now })
  else {
    const state = isInvited ? 'new' : stateOf(turn, site)
    view.put('arrivals', site, { state, sinceEpochMs: now })
    // It cannot connect, so nothing may wait for it.
    if (state === 'excluded') view.put('departed', site, { kind: 'closed', sinceEpochMs: now })
  }
}

/** Approves the waiting members that the current configuration would not have held back. */
export function approveByConfig(turn: Turn): void {
  const { view } = turn
  const due = Array.from(view.entries('arrivals'))
    .filter(([, { state }]) => state === 'unapproved')
    .map(([site]) => site as SiteName)
    .filter((site) => !isRetired(view, site) && stateOf(turn, site) === 'new')
  for (const site of due) {
    change(turn, 'arrivals', site, { state: 'new' })
    grantCredit(turn, site)
  }
  // The sites that these have admitted may follow.
  if (due.length > 0) approveByConfig(turn)
}

function stateOf({ view, self }: Observer, site: SiteName): Arrival['state'] {
  const sponsor = view.get('ledgerAdmissions', site)?.sponsor ?? site
  const expulsion = councilOf(view)?.motion.expelled.find((one) => one.site === sponsor)
  if (sponsor !== self.site && !expulsion?.kept.includes(site)) {
    if (expulsion || isCutOff(view, sponsor)) return 'excluded'
    if (isDistrusted(view, sponsor) || awaitsExclusion(view, { sponsor, site })) return 'unapproved'
  }
  const isOwn = self.accounts?.ownSites?.includes(site)
  return self.credit.requireApproval && !isOwn ? 'unapproved' : 'new'
}

/** The sponsor sees the motion to expel it, and could otherwise gain names until the last vote. */
function awaitsExclusion(
  view: Turn['view'],
  { sponsor, site }: { readonly sponsor: SiteName; readonly site: SiteName },
): boolean {
  return Array.from(view.entries('ballots'))
    .flatMap(([, { motion }]) => (isRecovery(motion) ? [] : motion.expelled))
    .some((one) => one.site === sponsor && !one.kept.includes(site))
}

export function expireArrivals(turn: Turn): void {
  const { view } = turn
  for (const [site] of view.upTo('arrivals', provenNow(turn), expiryOf))
    view.remove('arrivals', site)
}

function expiryOf({ state, sinceEpochMs }: Arrival): number {
  return state === 'new' ? sinceEpochMs + newMs : Number.MAX_SAFE_INTEGER
}

/** Applies only the difference between two decisions, so that an operator's exception lasts. */
export function applyExpulsions(
  turn: Turn,
  { before, after }: { readonly before: Motion | undefined; readonly after: Motion },
): void {
  const { view, self, now } = turn
  const isOther = (site: SiteName): boolean => site !== self.site && !!view.get('members', site)
  const sitesOf = (motion: Pick<Motion, 'expelled'> = { expelled: [] }) => ({
    expelled: new Set(motion.expelled.map(({ site }) => site).filter(isOther)),
    excluded: new Set(excludedBy(view, motion).filter(isOther)),
  })
  const [old, current] = [sitesOf(before), sitesOf(after)]
  for (const site of old.expelled) {
    if (current.expelled.has(site)) continue
    view.remove('departed', site)
    restoreAccess(turn, site)
  }
  for (const site of current.expelled) {
    if (old.expelled.has(site)) continue
    view.put('departed', site, {
      sinceEpochMs: now,
      ...view.get('departed', site),
      kind: 'retired',
    })
    view.put('closing', site, now)
  }
  for (const site of current.excluded) {
    if (old.excluded.has(site)) continue
    view.put('arrivals', site, { state: 'excluded', sinceEpochMs: now })
    view.put('closing', site, now)
  }
  turn.trailing.push({ kind: 'connectMembers' })
}

/** Disconnects expelled sites, and closes their accounts once this site may issue statements. */
export function closeExpelled(turn: Turn): void {
  const { view } = turn
  for (const [name] of Array.from(view.entries('closing'))) {
    const site = name as SiteName
    if (isCutOff(view, site)) {
      view.remove('links', site)
      view.remove('offers', site)
      if (whyNoPublicStatements(turn) || isWritingSnapshot(turn)) continue
      closeAccount(turn, { site, forgive: false })
    }
    view.remove('closing', site)
  }
}

/** Reconnects to a site that is approved or reinstated, and grants it the configured credit limit. */
export function restoreAccess(turn: Turn, site: SiteName): void {
  noteSource(turn, site, 'config')
  grantCredit(turn, site)
  wakeAll(turn)
  turn.effects.push({ kind: 'connectMembers' })
}
