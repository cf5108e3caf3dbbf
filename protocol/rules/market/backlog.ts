// Divides a host's queue between the users of one home, and between homes.

import type { ClusterOffer } from './offer.ts'

/** A user's queued tasks should last about this long, which covers a round and the staging. */
const lookaheadSeconds = 120

/**
 * [QUEUE-11] Returns the cores that one of several users may have queued at a host. Where other
 * workloads fill the cluster, only queued tasks compete with them, so the share is as large as
 * theirs.
 */
export function backlogCores(
  { cores_total: total, cores_other: other }: ClusterOffer,
  taskSeconds: number,
): number {
  return Math.min(total, Math.max(other, Math.floor((total * lookaheadSeconds) / taskSeconds)))
}

/** The tasks of one home at a host, in cores. */
export interface HomeLoad {
  readonly running: number
  readonly waiting: number
}

/**
 * [BID-13] Returns whether a guest home may queue no further task: it has a task waiting and more
 * than an equal share of the cores, while another waiting home has less than half as much.
 */
export function isOverShare(
  own: HomeLoad,
  others: readonly HomeLoad[],
  coresTotal: number,
): boolean {
  const all = ({ running, waiting }: HomeLoad): number => running + waiting
  const rivals = others.filter(({ waiting }) => waiting > 0)
  return (
    own.waiting > 0 &&
    all(own) * (rivals.length + 1) > coresTotal &&
    rivals.some((other) => 2 * all(other) < all(own))
  )
}
