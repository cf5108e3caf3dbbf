// Jobs for the kind `defects`, in which one site or one of its nodes fails tasks.

import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import type { Profile } from '../profile.ts'
import { seededRandom } from '../random.ts'
import { faultyName } from '../site/defects.ts'

export function drawnDefectJob({ sites, seed }: Profile, index: number): Partial<JobDocument> {
  if (!sites[0]!.cluster) return {}
  const random = seededRandom(seed, `defect job ${index}`)
  return {
    cores: 1,
    ...(random.bernoulli(250) && { name: faultyName }),
    ...(random.bernoulli(250) && { rerun: 0 }),
  }
}
