// Estimates the cost of a draft job from the offers known to this site. No other site is queried,
// so the console can call it at every pause in typing.

import type { DraftJob, DraftPrices } from '../../../protocol/api/drafts.ts'
import { shaped } from '../../../protocol/base/shape.ts'
import type { ConstrainedJob } from '../../../protocol/machine/model/current-job.ts'
import { constraintsShape } from '../../../protocol/rules/jobs/constraints.ts'
import { jobDocumentShape } from '../../../protocol/rules/jobs/job.ts'
import type { Services } from '../services.ts'

/** Returns undefined if the job would be rejected. */
export async function draftPrices(
  { loop, watchers }: Pick<Services, 'loop' | 'watchers'>,
  draft: DraftJob,
): Promise<DraftPrices | undefined> {
  const document = shaped(jobDocumentShape, draft.document)
  const { notify: _, notify_to: __, ...rest } = draft.wishes
  const constraints = shaped(constraintsShape, rest)
  if (!document.ok || !constraints.ok) return undefined
  const estimate = (job: ConstrainedJob) =>
    watchers.request(loop, { kind: 'estimateRequested', document: job })
  const { interruptible, ...regular } = { ...document.value, ...constraints.value }
  const both = await Promise.all([estimate(regular), estimate({ ...regular, interruptible: 1 })])
  const [response, other] = interruptible === 1 ? [both[1], both[0]] : both
  if (response.kind !== 'estimated') return undefined
  const { tasks, budget, sites, more, highest, unfit, moreUnfit, obstacle } = response
  // A job that must not run twice cannot be interruptible.
  const others = other.kind === 'estimated' && regular.rerun !== 0 ? other.sites : []
  return {
    tasks,
    more,
    unfit,
    moreUnfit,
    budget: String(budget),
    highest: String(highest),
    sites: sites.map((site) => {
      const otherCost = others.find((one) => one.site === site.site)?.cost ?? site.cost
      return {
        ...site,
        cost: String(site.cost),
        ...(otherCost !== site.cost && { otherCost: String(otherCost) }),
      }
    }),
    ...(obstacle && { obstacle }),
  }
}
