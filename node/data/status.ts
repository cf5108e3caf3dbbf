// Converts HTTP statuses and network failures to errors that quote nothing a server sent [DATA-6].

import { codeOf } from '../system/failure.ts'
import { http } from '../system/http.ts'
import { DataError } from './interface.ts'

/** Returns the status with its standard phrase, such as `404 Not Found`. */
export function statusText(status: number): string {
  return `${status} ${http.STATUS_CODES[status] ?? ''}`.trim()
}

/** Classifies an unexpected status. Only `unavailable` is worth a retry. */
export function statusError(status: number): DataError {
  const isTemporary = status >= 500 || status === 408 || status === 425 || status === 429
  const permanent = status === 404 || status === 410 ? 'gone' : 'denied'
  return new DataError(isTemporary ? 'unavailable' : permanent, statusText(status))
}

/** Keeps only the code of an error, because its message may quote addresses or a certificate. */
export function networkError(error: unknown, problem = 'the connection failed'): DataError {
  if (error instanceof DataError) return error
  const code = codeOf(error)
  const text = /CERT|SIGNATURE/.test(code) ? 'cannot verify the TLS certificate' : problem
  return new DataError('unavailable', code === '' ? text : `${text} (${code})`)
}
