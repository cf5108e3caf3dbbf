// Determines the size of a whole node for jobs submitted at this site: its most common node size.

import type { Outcome } from '../../protocol/base/outcome.ts'
import type { DirectivesRefusal, NodeSize } from '../../protocol/scripts/directives.ts'
import type { Context } from '../base/command.ts'
import { CommandFailure } from '../base/failure.ts'

/**
 * Returns undefined if the daemon is unreachable or has no information on the scheduler's nodes.
 */
async function nodeSizeHere(context: Context): Promise<NodeSize | undefined> {
  try {
    return (await context.client().call('GET /v1/info')).node
  } catch (error) {
    if (error instanceof CommandFailure) return undefined
    throw error
  }
}

/** [SCRIPT-5] Parses the options again with this site's node size if they request whole nodes. */
export async function withNodeSize<T>(
  context: Context,
  read: (node?: NodeSize) => Outcome<T, DirectivesRefusal>,
): Promise<Outcome<T, DirectivesRefusal>> {
  const found = read()
  const node = !found.ok && found.refusal.wantsNode ? await nodeSizeHere(context) : undefined
  return node ? read(node) : found
}
