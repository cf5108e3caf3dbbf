// Failures that end a command: a message for people, and an exit code for scripts. `gridnode help
// exit-codes` lists the codes.

export const exitCodes = {
  done: 0,
  /** The node refused, or the job failed without an exit code of its own. */
  failed: 1,
  /** The command line is wrong. Nothing was done. */
  usage: 2,
  /** The node does not answer. */
  unreachable: 3,
  interrupted: 130,
} as const

export class CommandFailure extends Error {
  override name = 'CommandFailure'
  /** A stable identifier for scripts, printed by --json. */
  readonly code: string
  readonly exitCode: number

  constructor(exitCode: number, code: string, message: string) {
    super(message)
    this.exitCode = exitCode
    this.code = code
  }
}

/** The command line is wrong. Nothing was done. */
export function usageFailure(message: string): CommandFailure {
  return new CommandFailure(exitCodes.usage, 'usage', message)
}

/** The command line is right, but the command could not be carried out. */
export function failure(code: string, message: string): CommandFailure {
  return new CommandFailure(exitCodes.failed, code, message)
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}
