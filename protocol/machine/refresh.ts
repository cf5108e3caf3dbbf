// Reacts to a change of the local capacity, which concerns both the host and the home role.

import { refreshOffer } from './federation/offers.ts'
import { roundsSoon } from './home/placing.ts'
import { submitStaged } from './host/guest-capacity.ts'
import type { Turn } from './model/turn.ts'

/** Publishes the offer. If the free capacity has grown, pending local jobs may use it. */
export function refresh(turn: Turn): void {
  if (turn.self.guests?.cores) submitStaged(turn)
  if (refreshOffer(turn)) roundsSoon(turn)
}
