// Defines network failures. Their codes are used by local callers and sent to the peer.

import { codeOf, Failure } from '../system/failure.ts'

type FailureCode =
  | 'down' // no connection to the peer exists or could be opened
  | 'broken' // the connection was interrupted
  | 'timeout' // no response within the timeout
  | 'aborted' // the caller aborted
  | 'busy' // a stream limit was reached; a retry may succeed
  | 'malformed' // the peer violated the protocol or a size limit
  | 'refused' // the peer rejected the request
  | 'unknown-site' // no such member

export function failure(code: FailureCode, message: string, cause?: unknown): Failure {
  return new Failure(code, message, cause)
}

/** Wraps a rejection by the peer; its code follows `refused:`. */
export function remoteFailure(code: string, message: string): Failure {
  return new Failure(code === '' ? 'refused' : `refused:${code}`, message)
}

/**
 * Returns whether the code and message may be sent to the peer. System errors, which have uppercase
 * codes, may not, because their messages contain file names.
 */
export function isForPeer(error: unknown): boolean {
  return /^[a-z][a-z0-9:-]{0,63}$/.test(codeOf(error))
}

/** Terminates the process after a bug, which must not be mistaken for a peer failure. */
export function crash(error: unknown): void {
  queueMicrotask(() => {
    throw error
  })
}
