// [PLATFORM-6] [FACT-4] Selects a task's nodes: by the job's own selection at its home, and by its
// home's processor elsewhere.

import { requiredCpuFeatures } from '../../../protocol/rules/jobs/platform/cpu-features.ts'
import { platformOf } from '../../../protocol/rules/jobs/platform/platform-term.ts'
import type { Resources } from '../../scheduler/driver.ts'
import type { KnownFacts } from './known-facts.ts'

export function selectedNodes(
  requirements: string,
  isHome: boolean,
  facts: KnownFacts | undefined,
): Partial<Resources> {
  const { nodeSelectors: own = [], homeCpu = [] } = platformOf(requirements) ?? {}
  const features = [...requiredCpuFeatures(requirements), ...(isHome ? [] : homeCpu)]
  const value = facts?.nodesWithout(features).join(',')
  const nodeSelectors = [
    ...(isHome ? own : []),
    ...(value ? [{ kind: 'exclude', value } as const] : []),
  ]
  return nodeSelectors.length > 0 ? { nodeSelectors } : {}
}
