// Runs a scheduler's commands, with the right environment and account, and tells what their
// failures mean.

import { join } from 'node:path'
import { SchedulerFailure, type SchedulerFailureCode } from '../driver.ts'
import { run as runByItself, type RunResult } from '../processes/exec.ts'
import { ownEnvironment } from '../processes/own-environment.ts'
import { accountArguments } from '../processes/switch-account.ts'
import type { BatchShell } from './dialect.ts'

export interface ShellConfig {
  /** The directory of the commands; the PATH is searched when left out. */
  readonly binDirectory?: string
  /** 30,000 when left out. */
  readonly commandTimeoutMs?: number
}

const commandTimeoutMsDefault = 30_000
/** Enough for a hundred thousand jobs in XML. */
const outputBytesMax = 64 * 1024 * 1024

/**
 * Runs commands with the inherited variables and those of the dialect, and no others. A variable
 * such as SBATCH_ACCOUNT in the node's environment would change every submission.
 */
export function batchShell(
  config: ShellConfig,
  environment: Readonly<Record<string, string>>,
  run: typeof runByItself = runByItself,
): BatchShell {
  const inherited = ownEnvironment()
  const shell: BatchShell = {
    environment: { ...inherited, ...environment },
    path(program) {
      const { binDirectory } = config
      return binDirectory === undefined || program.startsWith('/')
        ? program
        : join(binDirectory, program)
    },
    async run(command, signal) {
      const [program = '', ...args] = command.argv
      const account = command.asNode ? undefined : command.account
      const whose = account
        ? { HOME: account.home, USER: account.name, LOGNAME: account.name, SHELL: '/bin/sh' }
        : {}
      const argv = [shell.path(program), ...args]
      return await run([...accountArguments(account), ...argv], {
        timeoutMs: config.commandTimeoutMs ?? commandTimeoutMsDefault,
        signal,
        env: { ...inherited, ...whose, ...(command.environment ?? environment) },
        input: command.input ?? '',
        cwd: '/',
        outputBytesMax,
      })
    },
    async ask(argv, signal) {
      return requireSuccess(argv[0] ?? '', await shell.run({ argv }, signal))
    },
  }
  return shell
}

const unreachableText = new RegExp(
  [
    'unable to contact',
    'connection refused',
    'timed out',
    'connect failure',
    'zero bytes',
    'standby',
    'authentication',
    'munge',
    'unexpected message',
    'connection failure',
    'resolve',
    'fetch config',
    'host unreachable',
    'no route to host',
    'temporarily unable',
    'cannot connect',
    "can't connect",
    'unable to connect',
    'communication failure',
    'unable to send message',
    'not responding',
    'failed to connect',
    'connection reset',
    "can't find address",
  ].join('|'),
  'i',
)

/** The kind of failure, by what the command printed. */
export function failureOf(words: string): SchedulerFailureCode {
  return unreachableText.test(words) ? 'unreachable' : 'malformed'
}

/** The output of a command; throws a SchedulerFailure with the command's text if it failed. */
export function requireSuccess(program: string, result: RunResult): string {
  if (result.code === 0) return result.stdout
  throw failed(program, result)
}

export function failed(program: string, { code, stdout, stderr }: RunResult): SchedulerFailure {
  const said = stderr.trim() || stdout.trim().slice(0, 500) || `exit code ${code}`
  return new SchedulerFailure(failureOf(said), `${program} failed: ${said}`)
}

export function unreadable(program: string, text: string): SchedulerFailure {
  const words = `cannot read what ${program} says: ${text.slice(0, 200)}`
  return new SchedulerFailure('malformed', words)
}
