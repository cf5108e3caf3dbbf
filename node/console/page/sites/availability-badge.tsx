// A badge that shows whether a site accepts work.

import type { OfferRow } from '../../../../protocol/api/jobs.ts'
import { capitalized } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Badge } from '../shared/status.tsx'
import { unavailableReason } from './site-text.ts'

export function AvailabilityBadge({ offer }: { offer: OfferRow }): Rendered {
  const reason = unavailableReason(offer)
  if (reason === undefined) return <Badge tone="good">Available</Badge>
  const isFaulty = offer.frozen || !(offer.own || offer.up)
  return (
    <Badge tone={isFaulty ? 'bad' : 'warn'} icon={isFaulty ? 'cross' : 'pause'}>
      {capitalized(reason)}
    </Badge>
  )
}
