// Runs scripts directly, as a plain scheduler does.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { singleQuoted } from '../../protocol/base/shell-word.ts'

/** One shell runs all scripts, because forking a large process costs more than a script. */
export interface Shell extends AsyncDisposable {
  /** Runs each script in a subshell. */
  run(directory: string, scripts: readonly string[]): Promise<void>
  /** Runs a command in the shell itself, so that later scripts have its descriptors and variables. */
  source(directory: string, command: string): Promise<void>
}

export const taskVariables = { PATH: '/usr/bin:/bin', LC_ALL: 'C' }

/** @param lock a file on which the shell holds a lock */
export function openShell(lock?: string): Shell {
  const [program, ...args] = [...(lock === undefined ? [] : ['flock', lock]), '/bin/sh']
  const child = spawn(program, args, { env: taskVariables, stdio: ['pipe', 'pipe', 'inherit'] })
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]()
  const send = async (text: string): Promise<void> => {
    child.stdin.write(`${text}\necho\n`, 'latin1')
    if ((await lines.next()).done) throw new Error(`the shell exited in:\n${text}`)
  }
  return {
    source: (directory, command) => send(`cd ${singleQuoted(directory)} || exit\n${command}`),
    run: (directory, scripts) =>
      send(
        scripts
          .map(
            (one) => `(cd ${singleQuoted(directory)} || exit\n${one}\n) </dev/null >/dev/null 2>&1`,
          )
          .join('\n'),
      ),
    async [Symbol.asyncDispose]() {
      child.stdin.end()
      if (child.exitCode === null) await once(child, 'exit')
    },
  }
}
