// Determines the size of a whole node for jobs submitted at this site: its most common node size.

import type { Outcome } from '../../protocol/base/outcome.ts'
import type { DirectivesRefusal, NodeSize } from '../../protocol/scripts/directives.ts'
import type { Context } from '../base/command.ts'
import { daemonInfo } from './preflight.ts'

/** [SCRIPT-5] Parses the options again with this site's node size if they request whole nodes. */
export async function withNodeSize<T>(
  context: Context,
  read: (node?: NodeSize) => Outcome<T, DirectivesRefusal>,
): Promise<Outcome<T, DirectivesRefusal>> {
  const found = read()
  const node = !found.ok && found.refusal.wantsNode ? (await daemonInfo(context))?.node : undefined
  return node ? read(node) : found
}
