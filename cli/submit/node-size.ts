// Determines the size of a whole node for a job: the most common size among the nodes that it selects.

import type { Outcome } from '../../protocol/base/outcome.ts'
import type { HomeFacts } from '../../protocol/rules/jobs/platform/home-facts.ts'
import type { DirectivesRefusal, NodeSize } from '../../protocol/scripts/directives.ts'
import { selectedKinds, type NodeRequest } from '../../protocol/scripts/node-facts.ts'
import type { Context } from '../base/command.ts'
import { daemonInfo } from './preflight.ts'
import { sharePolicy } from './share/share-settings.ts'

/** [SCRIPT-5] Parses the options again with the size of a node if they request whole nodes. */
export async function withNodeSize<T extends { readonly options: NodeRequest }>(
  context: Context,
  read: (node?: NodeSize) => Outcome<T, DirectivesRefusal>,
): Promise<Outcome<T, DirectivesRefusal>> {
  const found = read()
  const node = !found.ok && found.refusal.wantsNode ? (await daemonInfo(context))?.node : undefined
  if (!node) return found
  const usual = read(node)
  if (!usual.ok) return usual
  const { options } = usual.value
  if (!(options.queue ?? options.nodeSelection ?? options.cpuFeatures ?? options.gpus)) return usual
  const { facts } = await sharePolicy(context, {})
  const selected = facts && wholeNode(facts, options)
  return selected ? read(selected) : usual
}

/** [FACT-7] Returns undefined if the scheduler does not describe its nodes, or lacks their memory. */
export function wholeNode(facts: HomeFacts, request: NodeRequest): NodeSize | undefined {
  const kinds = selectedKinds(facts, request).filter(({ memoryMib }) => memoryMib > 1)
  const countOf = (all: typeof kinds): number => all.reduce((sum, { count }) => sum + count, 0)
  const [most] = [...Map.groupBy(kinds, ({ cores }) => cores)].sort(
    ([a, left], [b, right]) => countOf(right) - countOf(left) || b - a,
  )
  return most && { cores: most[0], memoryMib: Math.min(...most[1].map((one) => one.memoryMib)) }
}
