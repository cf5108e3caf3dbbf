// Errors that terminate a command, with a message for users and an exit code for scripts. `gridnode
// help exit-codes` lists the codes.

import type { StayCause, StayCode } from '../../protocol/rules/jobs/stay-reasons.ts'

export const exitCodes = {
  done: 0,
  /** The daemon rejected the request, or the job failed without an exit code. */
  failed: 1,
  /** The command line is invalid. Nothing was changed. */
  usage: 2,
  /** The daemon is unreachable. */
  unreachable: 3,
  /** As in timeout(1). */
  timedOut: 124,
  interrupted: 130,
} as const

export class CommandFailure extends Error {
  override name = 'CommandFailure'
  /** A stable identifier for scripts, printed by --json. */
  readonly code: string
  readonly exitCode: number
  declare readonly stayCause?: StayCause

  constructor(exitCode: number, code: string, message: string) {
    super(message)
    this.exitCode = exitCode
    this.code = code
  }
}

/** [VERSION-1] Callers treat it as an outage, so that they keep their work for the right version. */
export class OtherVersion extends CommandFailure {
  constructor(message: string) {
    super(exitCodes.unreachable, 'unreachable', message)
  }
}

/** Creates the error for an invalid command line. */
export function usageFailure(message: string): CommandFailure {
  return new CommandFailure(exitCodes.usage, 'usage', message)
}

/** Creates the error for a valid command that could not be completed. */
export function failure(code: string, message: string): CommandFailure {
  return new CommandFailure(exitCodes.failed, code, message)
}

/** [STAY-1] Creates the error for a job that cannot run at another site. */
export function staying(
  cause: StayCause | StayCode | undefined,
  message: string,
  code = 'not_portable',
): CommandFailure {
  const stayCause = typeof cause === 'string' ? { code: cause } : cause
  return Object.assign(failure(code, message), stayCause && { stayCause })
}

export function unreachable(message: string): CommandFailure {
  return new CommandFailure(exitCodes.unreachable, 'unreachable', message)
}

/** Only the batch commands that list or control jobs work in a deleted directory. */
export function requireDirectory({ cwd }: { readonly cwd: string }): void {
  if (cwd === '')
    throw failure('not_run', 'the current directory has been deleted; change to another')
}

export function isUnreachable(error: unknown): error is CommandFailure {
  return error instanceof CommandFailure && error.exitCode === exitCodes.unreachable
}

export function hasCode(error: unknown, code: string): error is CommandFailure {
  return error instanceof CommandFailure && error.code === code
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}

/** Adds the remedy for a full file system, whose error often lacks even the path. */
export function messageWithRemedy(error: unknown): string {
  const { code, errno, path } = (error ?? {}) as NodeJS.ErrnoException
  // Node.js has no name for EDQUOT. Importing `codeOf` would add a module to every command.
  if (code !== 'ENOSPC' && errno !== -122) return messageOf(error)
  const where = path ? 'there' : 'in your home directory, the current directory or $TMPDIR'
  return `${messageOf(error)}; free disk space or quota ${where}`
}
