// [ADMIT-11] Starts a user's agent for a job that has no proxy that could do so.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { lchownSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { agentCommand } from '../agent/proxy-script.ts'
import { slurmEnvironment } from '../settings.ts'
import { readLogin } from './opt-in.ts'
import type { ServiceParts } from './state.ts'

/** Has no effect if the agent is running. Its environment is that of a proxy. */
export async function startAgent({ settings, paths }: ServiceParts, uid: number): Promise<void> {
  const login = await readLogin(uid)
  if (!login) throw new Error(`user ${uid} is unknown`)
  const cwd = join(paths.spool, String(uid))
  // Only root can write to the parent, so the user cannot replace the directory with a link.
  mkdirSync(cwd, { recursive: true, mode: 0o700 })
  lchownSync(cwd, uid, -1)
  const env = {
    ...slurmEnvironment(settings),
    NODE_COMPILE_CACHE: join(paths.state, 'no-cache'),
    HOME: login.home,
    USER: login.name,
    LOGNAME: login.name,
  }
  const identity = [`--reuid=${uid}`, `--regid=${login.gid}`, '--init-groups']
  const child = spawn('setpriv', [...identity, ...agentCommand(settings)], {
    cwd,
    env,
    detached: true,
    stdio: 'ignore',
  })
  child.unref()
  await once(child, 'spawn')
}
