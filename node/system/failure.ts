// Error classes with a code that callers can distinguish, and helpers that read any error.

export class Failure<Code extends string = string> extends Error {
  override readonly name: string = 'Failure'
  readonly code: Code

  constructor(code: Code, message: string, cause?: unknown) {
    super(message, cause === undefined ? {} : { cause })
    this.code = code
  }
}

type ProblemCode =
  | 'config' // the configuration file is invalid
  | 'key' // a key file is missing, insecure or invalid
  | 'locked' // another process is using this data directory
  | 'exists' // the file or object to create already exists
  | 'socket' // the API socket cannot be created
  | 'token' // a join token is malformed, expired or for another site
  | 'refused' // the other site rejected the request
  | 'unreachable' // the other site did not respond
  | 'no_tunnel' // the other site's web server did not open its tunnel
  | 'proxy' // the HTTP proxy did not connect to that web server
  | 'untrue' // the other site's response fails verification
  | 'prune' // ledger entries cannot be pruned
  | 'account' // a local account does not exist or cannot be used
  | 'scheduler' // the local scheduler does not respond
  | 'system' // an operating system call failed

/**
 * An error that the administrator can fix before the daemon runs, such as a bad configuration, key
 * file, lock or token. The message states what was expected, what was found and how to fix it.
 */
export class Problem extends Failure<ProblemCode> {
  override readonly name = 'Problem'
}

/** Returns the code of a `Failure` or a system error, such as `ENOENT`; '' if there is none. */
export function codeOf(error: unknown): string {
  const { code, errno } = (error ?? {}) as { code?: unknown; errno?: unknown }
  // Node.js has no name for this error of Linux.
  if (errno === -122) return 'EDQUOT'
  return typeof code === 'string' ? code : ''
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}

/** Returns a rejection handler that suppresses errors with these codes. */
export function ignoring(...codes: readonly string[]): (error: unknown) => undefined {
  return (error) => {
    if (codes.includes(codeOf(error))) return undefined
    throw error
  }
}

export const ignoreAbsent = ignoring('ENOENT')
