// A job as it is now: the signed document with the changes that its owner has asked for since.

import { commonRanges, emptyRanges, subtractRanges, type Ranges } from '../../base/ranges.ts'
import type { View } from '../../base/tables.ts'
import type { Constraints } from '../../rules/jobs/constraints.ts'
import type { JobDocument } from '../../rules/jobs/job.ts'
import type { JobOrders } from './control-records.ts'
import type { CoreTables } from './tables.ts'

/** A job with the wishes of its owner, which only the home heeds. */
export type WishedJob = JobDocument & Constraints

/** The job's document, changed as its owner has asked since. */
export function documentNow(
  view: Pick<View<CoreTables>, 'get'>,
  job: string,
): WishedJob | undefined {
  const signed = view.get('jobNotes', job)?.document
  const changed = view.get('jobOrders', job)?.changed
  if (!signed || !changed) return signed
  const { after, ...others } = changed
  const { after: _, ...rest } = signed
  const merged = { ...rest, ...others }
  const waitsFor = after ?? signed.after
  return waitsFor && waitsFor.length > 0 ? { ...merged, after: waitsFor } : merged
}

/** Splits tasks that no host has into those that may be placed and those that must wait. */
export function splitPlaceable(
  orders: JobOrders | undefined,
  tasks: Ranges,
): { readonly free: Ranges; readonly parked: Ranges } {
  if (!orders) return { free: tasks, parked: emptyRanges }
  const free = subtractRanges(commonRanges(tasks, orders.ready), orders.held)
  return { free, parked: subtractRanges(tasks, free) }
}
