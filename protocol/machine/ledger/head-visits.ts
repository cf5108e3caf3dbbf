// Sends the heads of distant logs to the neighbors of their sites when the federation is not a full
// mesh. This detects a log that shows different entries to its neighbors and its customers.

import { compareBytes, type SiteName } from '../../base/ids.ts'
import { rosterOf } from '../links/directory.ts'
import { isMesh, isNear, reach } from '../links/reach.ts'
import type { Turn } from '../model/turn.ts'
import { originOf, requestHead, sendHeads } from './heads.ts'

/** Number of exchanges per visit. An exchange occurs every 15 s. */
const visitEvery = 20
const refreshMs = 3_600_000

/** [HEAD-5] Called on each exchange; `round` is the exchange number. */
export function visitWitness(turn: Turn, round: number): void {
  if (isMesh(turn) || round % visitEvery !== 0) return
  const { view, self } = turn
  const far = [...view.entries('heads')]
    .map(([, { site }]) => site)
    .filter((site) => !isNear(turn, site))
    .sort(compareBytes)
  const visit = round / visitEvery
  const of = far[visit % far.length]
  if (of === undefined) return
  const witnesses = rosterOf(view).filter(
    (site) => site !== of && site !== self.site && isNear(turn, site, of),
  )
  const witness = witnesses[Math.floor(visit / far.length) % witnesses.length]
  // A site that is not linked receives the heads once it is.
  if (witness !== undefined && reach(turn, witness)) sendHeads(turn, witness)
}

/** Requests the head of a non-neighbor after receiving a receipt from it. */
export function refreshHead(turn: Turn, site: SiteName): void {
  if (isNear(turn, site)) return
  const seen = turn.view.get('heads', originOf(turn, site) ?? '')?.seenEpochMs ?? 0
  if (Math.abs(turn.now - seen) >= refreshMs) requestHead(turn, site)
}
