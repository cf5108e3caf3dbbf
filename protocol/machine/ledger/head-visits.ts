// Shows heads of far logs to the neighbours of their sites, where not all members are linked. So a
// log that shows its neighbours and its customers different entries is found out.

import { compareBytes, type SiteName } from '../../base/ids.ts'
import { rosterOf } from '../links/directory.ts'
import { isMesh, isNear, reach } from '../links/reach.ts'
import type { Turn } from '../model/turn.ts'
import { askHead, originOf, passHeads } from './heads.ts'

/** One visit in so many exchanges, of which there is one in 15 s. */
const visitEvery = 20
const askAgainMs = 3_600_000

/** [HEAD-5] Called in each exchange; `round` counts them. */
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
  // A site that is not linked is shown them when it is.
  if (witness !== undefined && reach(turn, witness)) passHeads(turn, witness)
}

/** After a receipt from a site that is no neighbour: asks for its head. */
export function holdHead(turn: Turn, site: SiteName): void {
  if (isNear(turn, site)) return
  const seen = turn.view.get('heads', originOf(turn, site) ?? '')?.seenEpochMs ?? 0
  if (turn.now - seen >= askAgainMs) askHead(turn, site)
}
