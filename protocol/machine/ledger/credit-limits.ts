// Determines a member's standing and the credit limit that it should have, and records the source
// of its current limit. The ledger does not record whether a limit came from the configuration or
// from an operator.

import { type SiteName } from '../../base/ids.ts'
import { zeroMicrocredits, type Microcredits } from '../../base/units.ts'
import { councilOf } from '../../rules/ledger/tables.ts'
import type { CoreTables } from '../model/tables.ts'
import type { Turn } from '../model/turn.ts'

type Reader = Pick<Turn['view'], 'get'>
type Source = CoreTables['creditSources']['source']

export function isRetired(view: Reader, site: SiteName): boolean {
  return view.get('departed', site)?.kind === 'retired'
}

export function isExpelled(view: Reader, site: SiteName): boolean {
  return councilOf(view)?.motion.expelled.some((one) => one.site === site) ?? false
}

/** [STANDING-1] Returns whether the site gets no credit and no work until an operator approves it. */
export function needsApproval(view: Reader, site: SiteName): boolean {
  return (view.get('arrivals', site)?.state ?? 'new') !== 'new'
}

export function approvalText(site: SiteName): string {
  return `${site} is not approved; run 'gridnode sites federation approve ${site}'`
}

/** Returns whether this site refuses all connections and messages of the site. */
export function isCutOff(view: Reader, site: SiteName): boolean {
  return isRetired(view, site) || view.get('arrivals', site)?.state === 'excluded'
}

/** Returns the other members, except those that are retired, expelled or excluded. */
export function remainingPeers(
  view: Pick<Turn['view'], 'get' | 'entries'>,
  self: SiteName,
): SiteName[] {
  return Array.from(view.entries('members'), ([site]) => site as SiteName).filter(
    (site) => site !== self && !isCutOff(view, site),
  )
}

/** Returns whether the site is under a sanction that extends to the sites that it admits. */
export function isDistrusted(view: Reader, site: SiteName): boolean {
  const sanction = view.get('blocked', site) ?? view.get('ledgerFrozen', site)
  return sanction !== undefined || isRetired(view, site) || needsApproval(view, site)
}

export function configuredLimit({ self }: Turn, site: SiteName): Microcredits {
  return self.credit.limits.get(site) ?? self.credit.defaultLimit
}

/** A configured limit overrides an operator's limit, which overrides the default. */
export function desiredLimit(
  turn: Turn,
  site: SiteName,
): { readonly limit: Microcredits; readonly source: Source } {
  if (isRetired(turn.view, site) || needsApproval(turn.view, site)) {
    return { limit: zeroMicrocredits, source: 'config' }
  }
  const stays = !turn.self.credit.limits.has(site) && sourceOf(turn, site) === 'operator'
  return stays
    ? { limit: grantedTo(turn, site) ?? zeroMicrocredits, source: 'operator' }
    : { limit: configuredLimit(turn, site), source: 'config' }
}

/** Records the source of the limit that is currently in the ledger. */
export function noteSource(turn: Turn, site: SiteName, source: Source): void {
  const limit = grantedTo(turn, site) ?? zeroMicrocredits
  const known = turn.view.get('creditSources', site)
  if (known?.limit === limit && known.source === source) return
  turn.view.put('creditSources', site, { limit, source })
}

/**
 * Runs at startup, before a reload can change the configuration that unrecorded limits are compared
 * with.
 */
export function noteSources(turn: Turn): void {
  const prefix = `${turn.self.site}>`
  for (const [key] of Array.from(turn.view.entries('ledgerCredits'))) {
    const site = key.slice(prefix.length) as SiteName
    if (key.startsWith(prefix)) noteSource(turn, site, sourceOf(turn, site))
  }
}

/**
 * A limit from a restore has no record. It is treated as an operator's unless
 * it equals the configured one, so that credit withdrawn manually is not granted again.
 */
function sourceOf(turn: Turn, site: SiteName): Source {
  const granted = grantedTo(turn, site)
  const known = turn.view.get('creditSources', site)
  if (known?.limit === (granted ?? zeroMicrocredits)) return known.source
  return granted === undefined || granted === configuredLimit(turn, site) ? 'config' : 'operator'
}

function grantedTo({ view, self }: Turn, site: SiteName): Microcredits | undefined {
  return view.get('ledgerCredits', `${self.site}>${site}`)?.limit
}
