// Runs scheduler commands with the correct environment and account, and classifies their failures.

import { join } from 'node:path'
import { SchedulerFailure, type SchedulerFailureCode } from '../driver.ts'
import { run as runByItself, type Run, type RunResult } from '../processes/exec.ts'
import { ownEnvironment } from '../processes/inherited-environment.ts'
import { withVariables } from '../processes/switch-account.ts'
import type { BatchShell } from './dialect.ts'

export interface ShellConfig {
  /** Directory that contains the commands. Default: search PATH. */
  readonly binDirectory?: string
  /** Variables of every command. Those of the dialect take precedence. */
  readonly environment?: Readonly<Record<string, string>>
  /** Default: 30,000. */
  readonly commandTimeoutMs?: number
}

const commandTimeoutMsDefault = 30_000
/** Sufficient for 100,000 jobs in XML. */
const outputBytesMax = 64 * 1024 * 1024

/**
 * Creates a shell whose commands receive only the inherited and configured variables and those of
 * the dialect. A variable such as SBATCH_ACCOUNT in the daemon's environment would otherwise affect
 * every submission.
 */
export function batchShell(
  config: ShellConfig,
  environment: Readonly<Record<string, string>>,
  run: Run = runByItself,
): BatchShell {
  const inherited = { ...ownEnvironment(), ...config.environment }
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
      const account = command.asDaemon ? undefined : command.account
      const accountVariables = account
        ? { HOME: account.home, USER: account.name, LOGNAME: account.name, SHELL: '/bin/sh' }
        : {}
      const argv = [shell.path(program), ...args]
      const { prefix, variables } = withVariables(account, {
        ...inherited,
        ...accountVariables,
        ...(command.environment ?? environment),
      })
      return await run([...prefix, ...argv], {
        timeoutMs: config.commandTimeoutMs ?? commandTimeoutMsDefault,
        signal,
        env: variables,
        input: command.input ?? '',
        cwd: '/',
        outputBytesMax,
      })
    },
    async output(argv, signal) {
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

/** Classifies a failure by the command's output. */
export function failureOf(output: string): SchedulerFailureCode {
  return unreachableText.test(output) ? 'unreachable' : 'malformed'
}

/** Returns a command's standard output, or throws a SchedulerFailure with its error message. */
export function requireSuccess(program: string, result: RunResult): string {
  if (result.code === 0) return result.stdout
  throw failed(program, result)
}

export function failed(program: string, { code, stdout, stderr }: RunResult): SchedulerFailure {
  const message = stderr.trim() || stdout.trim().slice(0, 500) || `exit code ${code}`
  return new SchedulerFailure(failureOf(message), `${program} failed: ${message}`)
}

export function unreadable(program: string, text: string): SchedulerFailure {
  const message = `cannot parse the output of ${program}: ${text.slice(0, 200)}`
  return new SchedulerFailure('malformed', message)
}
