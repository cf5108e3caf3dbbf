// Adapts host-gaps.ts for the views.

import type { JobDocument } from '../jobs/job.ts'
import { noRecordText, recordGapOf } from './host-gaps.ts'
import type { ClusterOffer } from './offer.ts'

export { gapAdvice } from './host-gaps.ts'

export function hostGapOf({ job, offer }: { job: JobDocument; offer: ClusterOffer }) {
  const gap = recordGapOf(job, offer)
  return gap && { ...gap, predicate: noRecordText }
}
