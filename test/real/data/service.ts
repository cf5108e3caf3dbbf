// Finds and starts the real servers that data tests use. Each listens on 127.0.0.1 and is stopped
// when its test ends.

import { spawn, spawnSync, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, openSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import type { Context } from '../../harness.ts'
import { eventually, exitOf } from '../../waiting.ts'

/** The part of a test context that a server needs, so that benchmarks can provide it too. */
export type Scope = Pick<Context, 'tmp' | 'after' | 'skip'>

/** Where test/real/install-data-tools installs Apptainer and SeaweedFS. */
export const dataToolsDirectory = join(
  process.env['GRIDNODE_TEST_DATA_TOOLS_PREFIX'] ?? '/opt/gridnode-test/data-tools',
  'bin',
)

/** Returns the path of a program, or skips the test. */
export function programPath(scope: Scope, name: string): string {
  const directories = [...(process.env['PATH'] ?? '').split(':'), '/usr/sbin', dataToolsDirectory]
  const path = directories.map((directory) => join(directory, name)).find((one) => existsSync(one))
  return path ?? scope.skip(`needs the program ${name}`)
}

export function runProgram(scope: Scope, name: string, args: readonly string[]): string {
  const result = spawnSync(programPath(scope, name), args, { encoding: 'utf8', timeout: 300_000 })
  if (result.status !== 0) throw new Error(`${name} ${args.join(' ')}: ${result.stderr}`)
  return result.stdout
}

/** Starts a server with its output in `directory/log`, and waits until its port is open. */
export async function startServer(
  scope: Scope,
  [name = '', ...args]: readonly string[],
  options: { directory: string; port: number; signal?: NodeJS.Signals },
): Promise<ChildProcess> {
  const { directory, port, signal = 'SIGKILL' } = options
  const log = openSync(join(directory, 'log'), 'a')
  const child = spawn(programPath(scope, name), args, {
    cwd: directory,
    stdio: ['ignore', log, log],
  })
  const exited = once(child, 'exit')
  scope.after(async () => {
    child.kill(signal)
    await exited
  })
  const isOpen = (): Promise<boolean> =>
    new Promise((resolve) => {
      const socket = connect(port, '127.0.0.1', () => resolve(true))
      socket.once('error', () => resolve(false)).once('connect', () => socket.destroy())
    })
  await eventually(isOpen, { what: `${name} listens on port ${port}`, unless: exitOf(child) })
  return child
}
