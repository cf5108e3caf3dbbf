// [ADMIT-11] Starts a user's agent with that user's rights.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { lchownSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { agentCommand } from '../proxy-script.ts'
import { slurmEnvironment } from '../settings.ts'
import { readLogin } from './opt-in.ts'
import type { ServiceParts } from './state.ts'

const endAgent = 'read -r pid <agent && [ "/proc/$pid/cwd" -ef . ] && kill -KILL "$pid"; exec "$@"'

/**
 * Has no effect if the agent is running. Its environment is that of a proxy.
 *
 * @param replaces a running agent has another version, and is killed first. The next one continues
 *   from its records.
 */
export async function startAgent(
  { settings, paths }: ServiceParts,
  uid: number,
  replaces: boolean,
): Promise<void> {
  const { prefix, env: own } = await asUser(uid)
  const cwd = join(paths.spool, String(uid))
  // Only root can write to the parent, so the user cannot replace the directory with a link.
  mkdirSync(cwd, { recursive: true, mode: 0o700 })
  lchownSync(cwd, uid, -1)
  const env = {
    ...slurmEnvironment(settings),
    NODE_COMPILE_CACHE: join(paths.state, 'no-cache'),
    ...own,
  }
  const child = spawn(
    prefix[0],
    [
      ...prefix.slice(1),
      ...(replaces ? ['sh', '-c', endAgent, 'sh'] : []),
      ...agentCommand(settings),
    ],
    {
      cwd,
      env,
      detached: true,
      stdio: 'ignore',
    },
  )
  child.unref()
  await once(child, 'spawn')
}

/** Returns the words and the variables with which root runs a command as this user. */
export async function asUser(uid: number) {
  const login = await readLogin(uid)
  if (!login) throw new Error(`user ${uid} is unknown`)
  return {
    prefix: ['setpriv', `--reuid=${uid}`, `--regid=${login.gid}`, '--init-groups'] as const,
    env: { HOME: login.home, USER: login.name, LOGNAME: login.name },
  }
}
