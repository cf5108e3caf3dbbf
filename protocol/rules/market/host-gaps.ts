// [ANNOUNCE-21] Describes why a site gets none of a job's tasks until an administrator acts, for
// `health`, `status` and `why`.

import type { Constraints } from '../jobs/constraints.ts'
import { checkOf } from '../jobs/data/lookups.ts'
import type { JobDocument } from '../jobs/job.ts'
import type { ClusterOffer } from './offer.ts'

export interface HostGap {
  /** `outdated`: the site has another protocol number, so it or this site must upgrade. */
  readonly reason: 'outdated' | 'no_record'
  /** For `outdated`: the version of the site with the higher number, if it is known. */
  readonly neededVersion?: string
  /** A sentence that names the site whose administrator must act. */
  readonly detail: string
}

export const noRecordText = 'cannot record which files a task uses'

/** [MISS-6] Returns a gap if the job needs a record that the site cannot write. A run in place needs none. */
export function recordGapOf(
  job: JobDocument & Pick<Constraints, 'as_owner'>,
  { site, data }: ClusterOffer,
  isHome = false,
): HostGap | undefined {
  if (data?.full_lookups || !checkOf(job)?.required) return undefined
  if (isHome && job.as_owner?.in_place) return undefined
  return { reason: 'no_record', detail: `${site} ${noRecordText}` }
}

/** Returns what the job's owner can do. It follows the gap's `detail`. */
export function gapAdvice({ reason }: Pick<HostGap, 'reason'>): string {
  return reason === 'outdated'
    ? 'ask the administrator of the site that must upgrade'
    : "ask that site's administrator to run 'gridnode health' and 'gridnode admin probe', which name the cause, or submit the job with GRIDNODE_SHARE=. GRIDNODE_BATCH_CHECK=off"
}
