// Determines how gridnode is invoked on this machine, which depends on how it was installed, so
// that the commands the demo prints work as shown.

import { existsSync } from 'node:fs'

export interface Invocation {
  /** The prefix for options of the demo. */
  readonly demo: string
  /** The prefix for any other gridnode command. */
  readonly program: string
}

export function detectInvocation(env: Readonly<Record<string, string | undefined>>): Invocation {
  const isCheckout = existsSync(new URL('../setup', import.meta.url))
  if (isCheckout) return { demo: 'npm start --', program: 'cli/gridnode' }
  // npm sets this variable for programs started by `npx`, which are not in the PATH.
  const program = env['npm_lifecycle_event'] === 'npx' ? 'npx gridnode' : 'gridnode'
  return { demo: `${program} demo`, program }
}
