// Converts HTTP statuses and network failures to errors that quote nothing a server sent [DATA-6].

import { clock } from '../system/clock.ts'
import { codeOf } from '../system/failure.ts'
import { http } from '../system/http.ts'
import { DataError, type HttpResponse } from './interface.ts'

export type ResponseHead = Pick<HttpResponse, 'status' | 'headers'>

/** A response that may be due to a limit on requests or connections. */
export class ServerBusy extends DataError {
  readonly status: number
  readonly retryAfterMs: number | undefined

  constructor(message: string, { status, headers }: ResponseHead) {
    super('unavailable', message)
    this.status = status
    this.retryAfterMs = retryAfterMsOf(headers)
  }
}

/** A response 401 or 403 to a request with a ticket, which may have expired. */
export class RejectedTicket extends DataError {}

/** Returns the status with its standard phrase, such as `404 Not Found`. */
export function statusText(status: number): string {
  return `${status} ${http.STATUS_CODES[status] ?? ''}`.trim()
}

/** Some servers report an exhausted quota as 403 with `Retry-After`. */
export function isTemporary({ status, headers }: ResponseHead): boolean {
  if (status === 403) return retryAfterMsOf(headers) !== undefined
  return status >= 500 || status === 408 || status === 425 || status === 429
}

/** Classifies an unexpected status. Only `unavailable` is worth a retry. */
export function statusError(response: ResponseHead, describe = (text: string) => text): DataError {
  const { status, headers } = response
  const message = describe(statusText(status))
  if (!isTemporary(response)) {
    return new DataError(status === 404 || status === 410 ? 'gone' : 'denied', message)
  }
  const isBusy = status === 429 || status === 503 || retryAfterMsOf(headers) !== undefined
  return isBusy ? new ServerBusy(message, response) : new DataError('unavailable', message)
}

/** Like `statusError`, for a request whose ticket can be renewed. */
export function ticketError(response: ResponseHead): DataError {
  const error = statusError(response)
  const isRejected = error.code === 'denied' && [401, 403].includes(response.status)
  return isRejected ? new RejectedTicket(error.code, error.message) : error
}

/** Parses `Retry-After` (RFC 9110, 10.2.3). A date is compared with the server's own clock. */
export function retryAfterMsOf(headers: HttpResponse['headers']): number | undefined {
  const { 'retry-after': text = '', date = '' } = headers
  if (/^\d{1,9}(\.\d+)?$/.test(text)) return Math.ceil(Number(text) * 1000)
  const untilEpochMs = text.endsWith(' GMT') ? Date.parse(text) : NaN
  if (Number.isNaN(untilEpochMs)) return undefined
  return Math.max(0, untilEpochMs - (Date.parse(date) || clock.now()))
}

/** Keeps only the code of an error, because its message may quote addresses or a certificate. */
export function networkError(error: unknown, problem = 'the connection failed'): DataError {
  if (error instanceof DataError) return error
  const code = codeOf(error)
  if (code === 'UND_ERR_HEADERS_TIMEOUT' || code === 'UND_ERR_BODY_TIMEOUT')
    return new DataError('unavailable', 'the server sent no data for too long')
  if (code === 'UND_ERR_SOCKET')
    return new DataError('unavailable', `${problem} (closed by the server)`)
  const text = /CERT|SIGNATURE/.test(code) ? 'cannot verify the TLS certificate' : problem
  return new DataError('unavailable', code === '' ? text : `${text} (${code})`)
}
