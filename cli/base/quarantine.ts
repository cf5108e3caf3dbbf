// Warns that the daemon is quarantined and no longer issues ledger statements.

import { wrap, type Context } from './command.ts'
import { printable } from './output.ts'

/** Prints the warning to stderr, so that stdout contains only the result. */
export async function warnOfQuarantine({ client, terminal }: Context): Promise<void> {
  // If the daemon is unreachable, the command's own request reports the error.
  const info = await client()
    .call('GET /v1/info')
    .catch(() => undefined)
  const quarantine = info?.quarantine
  if (quarantine === undefined) return
  await terminal.err.write(`${wrap(printable(quarantine), 80).join('\n')}\n`)
}
