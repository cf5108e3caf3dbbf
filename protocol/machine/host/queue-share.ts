// Measures how much of this host's queue each home uses, so that guests share it [BID-13].

import type { SiteName } from '../../base/ids.ts'
import { coresFor } from '../../rules/market/allocation-unit.ts'
import { isOverShare, type HomeLoad } from '../../rules/market/backlog.ts'
import type { QueueShare } from '../../rules/market/bid.ts'
import type { Turn } from '../model/turn.ts'
import { capacityIn, coresLeft } from './capacity.ts'
import { homeOfCopy } from './copies/gates.ts'
import { slotsUsedBy, usesCapacity } from './records.ts'
import { isRental } from './rentals/bookings.ts'

const noLoad: HomeLoad = { running: 0, waiting: 0 }

/** @param queue the scheduler queue, if a row of the price list names one */
export function queueShareOf(turn: Turn, home: SiteName, queue: string | undefined): QueueShare {
  const { view, self } = turn
  // Tasks that only wait to be staged or started are not a backlog.
  const backlog = -coresLeft(turn, queue)
  if (backlog <= 0) return { coresWaiting: 0, homes: 1, isExceeded: false }
  const loads = new Map<SiteName, HomeLoad>()
  for (const contract of view.where('hostContracts', usesCapacity)) {
    if (contract.queue !== queue || isRental(contract)) continue
    const { running, waiting } = loads.get(contract.home) ?? noLoad
    loads.set(contract.home, {
      running: running + coresFor(contract, contract.running),
      waiting: waiting + coresFor(contract, Math.max(0, slotsUsedBy(contract) - contract.running)),
    })
  }
  const own = loads.get(home) ?? noLoad
  loads.delete(home)
  const homes = 1 + [...loads.values()].filter(({ waiting }) => waiting > 0).length
  // The site's own jobs have priority, so they neither have a share nor reduce that of a guest.
  loads.delete(self.site)
  const cores = capacityIn(turn, queue)?.coresTotal ?? 0
  return {
    coresWaiting: homes === 1 ? backlog : Math.min(backlog, own.waiting),
    homes,
    isOwn: home === self.site,
    isExceeded:
      home !== self.site &&
      isOverShare(
        { ...own, waiting: Math.max(0, own.waiting - coresOfCopies(turn, home, queue)) },
        [...loads.values()],
        cores,
      ),
  }
}

/** Most copies never run here, and a wide one would keep all other jobs of its home out of the queue. */
function coresOfCopies({ view }: Turn, home: SiteName, queue: string | undefined): number {
  return view.having('hostTranches', homeOfCopy, home).reduce((sum, [, tranche]) => {
    const contract = view.get('hostContracts', tranche.contract)
    return contract && contract.queue === queue ? sum + coresFor(contract, 1) : sum
  }, 0)
}
