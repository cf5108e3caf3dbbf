// Reacts to a change of the local capacity.

import { refreshOffer } from './federation/offers.ts'
import { submitStaged } from './host/guest-capacity.ts'
import type { Turn } from './model/turn.ts'

/** Submits the guest tasks that now fit, and publishes the offer. */
export function refresh(turn: Turn): void {
  if (turn.self.guests?.cores) submitStaged(turn)
  refreshOffer(turn)
}
