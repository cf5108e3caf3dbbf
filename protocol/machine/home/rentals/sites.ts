// Decides which sites may be called for a rental.

import type { SiteName } from '../../../base/ids.ts'
import { formatDuration } from '../../../base/units.ts'
import type { Ineligibility } from '../../../rules/market/announce.ts'
import type { ClusterOffer } from '../../../rules/market/offer.ts'
import type { Turn } from '../../model/turn.ts'

const clockOffsetMsMax = 5_000

/** Returns why the site is not called for any rental. */
export function whyNoRentals(turn: Turn, offer: ClusterOffer): Ineligibility | undefined {
  if (!offer.abilities?.includes('rentals')) {
    return { reason: 'ability', detail: 'the site does not rent out machines' }
  }
  const detail = whyClockDiffers(turn, offer.site)
  return detail === undefined ? undefined : { reason: 'unreachable', detail }
}

/**
 * [RENT-10] Describes a clock offset of more than 5 s. An offer from the future proves that the
 * site's clock is ahead. An old offer may only have been delayed, so the offset that was measured
 * when the link was established must agree. A corrected clock shows in the next offer.
 */
export function whyClockDiffers({ view, self }: Turn, site: SiteName): string | undefined {
  const stored = site === self.site ? undefined : view.get('offers', site)
  if (!stored) return undefined
  const byOffer = stored.offer.at - stored.receivedEpochMs
  const byLink = view.get('links', site)?.clockAheadMs ?? 0
  const offsetMs = byOffer > 0 ? byOffer : Math.max(byOffer, Math.min(0, byLink))
  if (Math.abs(offsetMs) <= clockOffsetMsMax) return undefined
  const by = formatDuration(Math.ceil(Math.abs(offsetMs) / 1_000))
  return (
    `its clock is ${by} ${offsetMs > 0 ? 'ahead of' : 'behind'} that of ${self.site}; ` +
    `rentals allow ${clockOffsetMsMax / 1_000}s`
  )
}
