// [FACT-4] Determines the instruction sets for which the home's software may have been compiled.

import type { SharePolicy } from '../../../../protocol/api/quotes.ts'
import { selectedCpu } from '../../../../protocol/scripts/node-facts.ts'
import type { JobOptions } from '../../../../protocol/scripts/options/job-options.ts'

/** Returns the CPU features that all nodes have on which the job could run at its home. */
export function homeCpuFeatures({ facts }: SharePolicy, options: JobOptions): readonly string[] {
  return facts ? selectedCpu(facts, options) : []
}
