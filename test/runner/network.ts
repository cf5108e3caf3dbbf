// Gives a test process its own network namespace, where the machine permits that.

import { spawnSync } from 'node:child_process'
import { join } from 'node:path'

/** Returns the prefix for a command, which is empty without root or iproute2. */
export function ownNetwork(): string[] {
  const wrapper = join(import.meta.dirname, 'own-network')
  return spawnSync(wrapper, ['true']).status === 0 ? [wrapper] : []
}

/** Restarts a test file that was started without the runner in its own namespace. */
export function enterOwnNetwork(): void {
  const [wrapper] = process.env['GRIDNODE_TEST_OWN_NETWORK'] ? [] : ownNetwork()
  const command = [process.execPath, ...process.execArgv, ...process.argv.slice(1)]
  if (wrapper) process.execve!(wrapper, [wrapper, ...command], process.env)
}
