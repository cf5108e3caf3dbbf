// Runs the command line in a separate process, as a user would, and returns its output and exit
// code. The process is killed after nine minutes, and its code is then null.

import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { resolveCommand } from '../../cli/base/command.ts'
import { commandTable } from '../../cli/command-table.ts'
import { directoryFor } from './remote/switch.ts'
import { program, type Site } from './site.ts'

const longestMs = 540_000

export interface Ran {
  readonly code: number | null
  readonly out: string
  readonly err: string
}

interface Around {
  readonly env?: Readonly<Record<string, string>>
  readonly cwd?: string
  /** The complete standard input of the command. */
  readonly input?: string
  readonly timeoutMs?: number
}

/** `own` is the program itself, whichever version it is. */
export async function run(
  own: string,
  words: readonly string[],
  { env, cwd, input = '', timeoutMs = longestMs }: Around = {},
): Promise<Ran> {
  const child = spawn(own, words, {
    env: { ...process.env, ...env },
    timeout: timeoutMs,
    killSignal: 'SIGKILL',
    ...(cwd === undefined ? {} : { cwd }),
  })
  let [out, err] = ['', '']
  child.stdout.setEncoding('utf8').on('data', (text: string) => (out += text))
  child.stderr.setEncoding('utf8').on('data', (text: string) => (err += text))
  child.stdin.on('error', () => {
    /* The command exited before it read its input. */
  })
  child.stdin.end(input)
  const code = await new Promise<number | null>((resolve, reject) => {
    child.once('error', reject).once('close', resolve)
  })
  return { code, out, err }
}

/** Runs `gridnode WORDS…` as the user who runs the tests. */
export function gridnode(...words: readonly string[]): Promise<Ran> {
  return run(program, words)
}

export interface As {
  readonly user: string
  /** Contains the keys of all users of a test, and is the working directory of their commands. */
  readonly folder: string
  readonly input?: string
}

/** Runs the command at a site, as a user with a separate key. */
export function gridnodeAs(
  at: Site,
  [name = '', ...rest]: readonly string[],
  { user, folder, input = '' }: As,
): Promise<Ran> {
  const env = { GRIDNODE_USER: user, GRIDNODE_USER_KEY: join(folder, user) }
  // These tests act as the administrator by using the site's own socket.
  const command = resolveCommand(commandTable, [name, ...rest])?.name ?? name
  const isAdmin = commandTable[command]?.role !== 'user' || rest.includes('--operator')
  const directory = isAdmin ? at.directory : directoryFor(at.directory, { user, folder })
  return run(at.program, [name, '--dir', directory, ...rest], { env, cwd: folder, input })
}
