// [PLATFORM-6] [FACT-4] Selects a task's nodes: by the job's own selection at its home, and by its
// home's processor and GPU elsewhere.

import { requiredGpuModel } from '../../../protocol/rules/jobs/gpu-model.ts'
import { type JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { requiredCpuFeatures } from '../../../protocol/rules/jobs/platform/cpu-features.ts'
import type { Resources } from '../../scheduler/driver.ts'
import type { KnownFacts } from './known-facts.ts'

export function selectedNodes(
  job: Pick<JobDocument, 'requirements' | 'platform'>,
  isHome: boolean,
  facts: KnownFacts | undefined,
): Partial<Resources> {
  const {
    node_selectors: own = [],
    home_cpu: homeCpu = [],
    home_gpus: homeGpus,
    own_gpu: ownGpu,
  } = job.platform ?? {}
  const features = [...requiredCpuFeatures(job), ...(isHome ? [] : homeCpu)]
  const value = facts?.nodesWithout(features).join(',')
  const nodeSelectors = [
    ...(isHome ? own : []),
    ...(value ? [{ kind: 'exclude', value } as const] : []),
  ]
  const isOpen = homeGpus && requiredGpuModel(job.requirements) === undefined
  const gpuModel = isOpen && (isHome ? ownGpu : facts?.gpuTypeFor(homeGpus))
  return { ...(nodeSelectors.length > 0 && { nodeSelectors }), ...(gpuModel && { gpuModel }) }
}
