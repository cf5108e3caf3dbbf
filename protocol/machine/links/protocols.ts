// Tracks the members that use another protocol number than this site. No work starts with them
// [PROTOCOL-1], but open work continues and statements are exchanged [PROTOCOL-4].

import { compareBytes, type SiteName } from '../../base/ids.ts'
import type { View } from '../../base/tables.ts'
import { ownProtocol, upgradeText } from '../../rules/market/protocol-number.ts'
import type { CoreTables, OtherProtocol, Self } from '../model/tables.ts'
import type { Turn } from '../model/turn.ts'

interface Reader {
  readonly view: View<CoreTables>
  readonly self: Pick<Self, 'site' | 'protocol'>
}

export interface ProtocolGap extends OtherProtocol {
  readonly site: SiteName
  /** Whether this site is the one that must upgrade. */
  readonly isNewer: boolean
  /** Names the site that must upgrade. */
  readonly detail: string
}

/**
 * Records the number of a site's latest message or offer. A peer's statements arrive in messages,
 * so its number is known before this site issues or accepts a credit hold [DELIVER-3].
 */
export function noteProtocol({ view, self }: Turn, site: SiteName, stated: OtherProtocol): void {
  if (site === self.site) return
  const known = view.get('otherProtocols', site)
  if (stated.protocol === ownProtocol(self)) {
    if (known) view.remove('otherProtocols', site)
    return
  }
  if (known?.protocol !== stated.protocol || stated.sequence !== undefined) {
    view.put('otherProtocols', site, stated)
  }
  if (view.get('offers', site)) view.remove('offers', site)
}

export function protocolGapOf({ view, self }: Reader, site: SiteName): ProtocolGap | undefined {
  const known = view.get('otherProtocols', site)
  // No upgrade lets this site trade with one that it has retired or excluded.
  const isRetired = view.get('departed', site)?.kind === 'retired'
  if (!known || isRetired || view.get('arrivals', site)?.state === 'excluded') return undefined
  const own = { site: self.site, protocol: ownProtocol(self) }
  const detail = upgradeText(own, { site, protocol: known.protocol })
  return { ...known, site, isNewer: known.protocol > own.protocol, detail }
}

/** Sorted by site. */
export function protocolGaps(reader: Reader): ProtocolGap[] {
  return Array.from(reader.view.entries('otherProtocols'), ([site]) => site as SiteName)
    .sort(compareBytes)
    .flatMap((site) => protocolGapOf(reader, site) ?? [])
}
