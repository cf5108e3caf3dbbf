// Shared setup for the tests of command-line schedulers: wrapper scripts that count commands, task
// directories, and access to task output.

import {
  appendFileSync,
  chmodSync,
  existsSync,
  mkdirSync,
  readFileSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import type { Submission } from '../../node/scheduler/driver.ts'

/**
 * Matches the tests of the common suite that run only in accounts/. The others depend on the
 * privileges of the driver's account, so they also run without a job account.
 */
export const coveredByAccounts =
  /^(?!runs a task and|.*suspend|requeues|signals|starts an additional)/

export interface Bench {
  readonly root: string
  /** Wrappers of the scheduler's commands. Each logs a line before it runs the command. */
  readonly binDirectory: string
  /** Returns how often a command was run. */
  asked(program: string): number
  /** Replaces a command with shell code, in which `$real` is the real command. */
  replace(program: string, lines: string): void
  restore(program: string): void
  /** An absolute, existing, empty directory whose name needs quoting. */
  taskDirectory(): string
}

/**
 * @param root an absolute, empty directory
 * @param real the location of the real commands
 */
export function openBench(root: string, real: string, programs: readonly string[]): Bench {
  chmodSync(root, 0o755)
  const binDirectory = join(root, 'bin')
  mkdirSync(binDirectory)
  const log = join(root, 'asked')
  appendFileSync(log, '')
  chmodSync(log, 0o666)
  let made = 0
  const replace = (program: string, lines: string): void => {
    const script = `#!/bin/sh\nreal=${real}/${program}\necho ${program} >>'${log}'\n${lines}\n`
    writeFileSync(join(binDirectory, program), script, { mode: 0o755 })
  }
  const restore = (program: string): void => replace(program, 'exec "$real" "$@"')
  for (const program of programs) restore(program)
  return {
    root,
    binDirectory,
    replace,
    restore,
    asked: (program) =>
      readFileSync(log, 'utf8')
        .split('\n')
        .filter((line) => line === program).length,
    taskDirectory() {
      const directory = join(root, `task ${made++}'s`)
      mkdirSync(directory)
      return directory
    },
  }
}

export function readOutput(
  submission: Submission,
  taskIndex: number,
): { readonly stdout: string; readonly stderr: string } {
  const task = submission.tasks.find((one) => one.taskIndex === taskIndex)
  const read = (stream: string): string => {
    const path = join(task?.directory ?? '', '.gridnode', stream)
    return existsSync(path) ? readFileSync(path, 'utf8') : ''
  }
  return { stdout: read('stdout'), stderr: read('stderr') }
}
