// Defines how a stream of lines reports an error after its status has been sent. Clients that do not
// request this would take the line for an item, so their connection is closed instead.

import type { ApiError } from './jobs.ts'

/** The request header with which a client accepts a `StreamError` as the last line. */
export const streamErrorHeader = 'gridnode-stream-error'

export interface StreamError {
  readonly streamError: ApiError['error']
}
