// [ADMIT-6] Stores who has chosen automatic overflow. A user's choice is in their home directory,
// so that they can make it on any login node. The administrator's is on the proxy machine.

import { execFile } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { list, openRecord, shaped, text, type Shaped } from '../../../protocol/base/shape.ts'
import { run } from '../../scheduler/processes/exec.ts'
import { parseJson } from '../../system/decoding.ts'
import { Failure } from '../../system/failure.ts'
import { orTimeout } from '../../system/waiting.ts'

export type Choice = 'on' | 'off' | 'unset'

export interface Owner {
  readonly name: string
  readonly choice: Choice
}

interface Login {
  readonly name: string
  readonly uid: number
  readonly gid: number
  readonly home: string
}

const names = list(text({ bytesMax: 256, pattern: /^[^\s,]+$/ }), { max: 100_000 })
const enrolledShape = openRecord({ users: names, accounts: names })

/** The users and Slurm accounts that the administrator has opted in. */
export type Enrolled = Shaped<typeof enrolledShape>

/** Relative to the home directory in the user database; the service cannot know $XDG_CONFIG_HOME. */
export const choiceFile = '.config/gridnode/overflow'

const timeoutMs = 5_000
const env = { PATH: '/usr/bin:/bin' }

export const enrolledFile = (state: string): string => join(state, 'service', 'opt-in.json')

export function readEnrolled(state: string): Enrolled {
  const file = enrolledFile(state)
  return existsSync(file)
    ? parseEnrolled(parseJson(readFileSync(file, 'utf8')), file)
    : { users: [], accounts: [] }
}

export function parseEnrolled(value: unknown, source: string): Enrolled {
  const outcome = shaped(enrolledShape, value)
  if (outcome.ok) return outcome.value
  throw new Failure('invalid_settings', `${source}: ${outcome.refusal.detail}`)
}

export function isOptedIn(
  { name, choice }: Owner,
  account: string,
  { users, accounts }: Enrolled,
): boolean {
  return choice === 'unset' ? users.includes(name) || accounts.includes(account) : choice === 'on'
}

/**
 * Reads the choice with the user's rights, which also works where NFS squashes root. A choice that
 * cannot be read counts as `off`. Returns undefined for an unknown user.
 */
export async function readOwner(user: number | string): Promise<Owner | undefined> {
  const login = await readLogin(user)
  if (!login) return undefined
  const { name, uid, gid, home } = login
  const script =
    'cd "$1" || exit; if [ -e "$2" ]; then [ -f "$2" ] && exec head -c 8 "$2"; else echo unset; fi'
  const reading = promisify(execFile)('/bin/sh', ['-c', script, 'sh', home, choiceFile], {
    ...(process.getuid!() === 0 && { uid, gid }),
    env,
    cwd: '/',
    timeout: timeoutMs,
    killSignal: 'SIGKILL',
  })
  const word = (
    await orTimeout(
      reading.catch(() => undefined),
      timeoutMs,
    )
  )?.stdout.trim()
  return { name, choice: word === 'on' || word === 'unset' ? word : 'off' }
}

export async function readLogin(user: number | string): Promise<Login | undefined> {
  const { code, stdout } = await run(['getent', 'passwd', '--', String(user)], { timeoutMs, env })
  const [name, , uid, gid, , home] = stdout.split(':')
  return code === 0 && name && home ? { name, home, uid: Number(uid), gid: Number(gid) } : undefined
}
