// The size of a whole node for a job that is submitted here: that of most nodes of this site.

import type { NodeInfo } from '../../node/http/api/jobs.ts'
import type { Outcome } from '../../protocol/base/outcome.ts'
import type { DirectivesRefusal, NodeSize } from '../../protocol/scripts/directives.ts'
import type { Context } from '../base/command.ts'
import { CommandFailure } from '../base/failure.ts'

/** Undefined when no node answers, or when it does not know its scheduler's nodes. */
async function nodeSizeHere(context: Context): Promise<NodeSize | undefined> {
  try {
    return (await context.client().get<NodeInfo>('/v1/info')).node
  } catch (error) {
    if (error instanceof CommandFailure) return undefined
    throw error
  }
}

/**
 * [SCRIPT-5] Reads the options again with the size of this site's nodes, if they ask for whole
 * nodes.
 */
export async function withNodeSize<T>(
  context: Context,
  read: (node?: NodeSize) => Outcome<T, DirectivesRefusal>,
): Promise<Outcome<T, DirectivesRefusal>> {
  const found = read()
  const node = !found.ok && found.refusal.wantsNode ? await nodeSizeHere(context) : undefined
  return node ? read(node) : found
}
