// Warns that the node issues no more ledger statements.

import type { NodeInfo } from '../../node/http/api/jobs.ts'
import { wrap, type Context } from './command.ts'
import { printable } from './output.ts'

/** On stderr, so that stdout has only the result. */
export async function warnOfQuarantine({ client, terminal }: Context): Promise<void> {
  // If the node does not answer, the command's own request reports that.
  const info = await client()
    .get<NodeInfo>('/v1/info')
    .catch(() => undefined)
  const quarantine = info?.quarantine
  if (quarantine === undefined) return
  await terminal.err.write(`${wrap(printable(quarantine), 80).join('\n')}\n`)
}
