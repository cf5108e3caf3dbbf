// Computes the current state of a job: the signed document with its owner's later changes applied.

import { commonRanges, emptyRanges, subtractRanges, type Ranges } from '../../base/ranges.ts'
import type { View } from '../../base/tables.ts'
import type { Constraints } from '../../rules/jobs/constraints.ts'
import type { JobDocument } from '../../rules/jobs/job.ts'
import type { JobControl } from './control-records.ts'
import { effectiveData } from './effective-data.ts'
import type { CoreTables } from './tables.ts'

/** A job with its owner's constraints, which only the home enforces. */
export type ConstrainedJob = JobDocument & Constraints

/** Returns the job's document with its owner's changes and its effective data applied. */
export function documentNow(
  view: Pick<View<CoreTables>, 'get'>,
  job: string,
): ConstrainedJob | undefined {
  const document = alteredDocument(view, job)
  const data = document && effectiveData(view, job, document)
  return data && data !== document.data ? { ...document, data } : document
}

function alteredDocument(
  view: Pick<View<CoreTables>, 'get'>,
  job: string,
): ConstrainedJob | undefined {
  const signed = view.get('jobNotes', job)?.document
  const changed = view.get('jobOrders', job)?.changed
  if (!signed || !changed) return signed
  const { after, ...others } = changed
  const { after: _, platform, ...rest } = signed
  // An empty requirement means any site.
  const merged = { ...rest, ...(others.requirements !== '' && platform && { platform }), ...others }
  const waitsFor = after ?? signed.after
  return waitsFor && waitsFor.length > 0 ? { ...merged, after: waitsFor } : merged
}

/** Splits unplaced tasks into those that are eligible and those that must wait. */
export function splitPlaceable(
  control: JobControl | undefined,
  tasks: Ranges,
): { readonly free: Ranges; readonly parked: Ranges } {
  if (!control) return { free: tasks, parked: emptyRanges }
  const free = subtractRanges(commonRanges(tasks, control.ready), control.held)
  return { free, parked: subtractRanges(tasks, free) }
}
