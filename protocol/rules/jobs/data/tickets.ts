// Defines the request by which a host obtains tickets from a job's home, and its response [DATA-9].
// Also defines the URLs of uploaded outputs, on which home and host must agree.

import { decode, encode, type Malformed } from '../../../base/encoding.ts'
import { limits } from '../../../base/limits.ts'
import type { Outcome } from '../../../base/outcome.ts'
import {
  integer,
  list,
  oneOf,
  optional,
  record,
  shaped,
  text,
  trancheId,
  union,
  unshape,
  type Shaped,
} from '../../../base/shape.ts'
import { plainUrl, secretName } from './data-list.ts'

export const ticketsPerRequestMax = 512
/** The limit of a request and of a response. The network allows 1 MiB. */
const ticketMessageBytesMax = 1_000_000
/** The `secret` of a source that a parent job uploaded with a secret [PLACE-4]. */
export const inheritedSecretName = 'inherited'

const prefix = 'gridnode/tickets\n'

const writeFields = {
  task: integer({ min: 0, max: limits.taskNumberMax }),
  /** Relative to the task's directory. */
  path: text({ bytesMax: limits.pathBytes }),
  operation: oneOf(
    'put',
    'create_multipart',
    'upload_part',
    'complete_multipart',
    'abort_multipart',
  ),
  upload_id: optional(text({ bytesMax: 1_024, pattern: /^[!-~]+$/ })),
  part: optional(integer({ min: 1, max: 10_000 })),
}
const writeShape = record(writeFields)
export type OutputWrite = Shaped<typeof writeShape>

const itemShape = union('kind', {
  read: record({ url: plainUrl, secret: secretName }),
  write: writeShape,
})
export type TicketItem = Shaped<typeof itemShape>

export const ticketRequestShape = record({
  tranche: trancheId(),
  items: list(itemShape, { min: 1, max: ticketsPerRequestMax }),
})
export type TicketRequest = Shaped<typeof ticketRequestShape>

const detail = text({ bytesMax: 1_024 })
const grantShape = union('kind', {
  ticket: record({
    /** The host adds the query to the URL itself, so a ticket cannot name another object. */
    query: optional(text({ bytesMax: 65_536, pattern: /^[!"$-~]+$/ })),
    authorization: optional(text({ bytesMax: 65_536, pattern: /^[ -~]+$/ })),
    /** How long the host may use the ticket to start requests. */
    valid_ms: integer({ min: 0, max: 3_600_000 }),
  }),
  /** A retry cannot succeed. */
  denied: record({ detail }),
  /** A token service did not respond. */
  unavailable: record({ detail }),
})
export type TicketGrant = Shaped<typeof grantShape>

export const ticketResponseShape = union('kind', {
  /** The grants for the first items, in order. The host requests the remaining items again. */
  grants: record({ grants: list(grantShape, { min: 1, max: ticketsPerRequestMax }) }),
  /** The sender holds no live lease of the tranche, or the home cannot respond at the moment. */
  retry: record({ detail }),
})
export type TicketResponse = Shaped<typeof ticketResponseShape>

export function isTicketRequest(message: string): boolean {
  return message.startsWith(prefix)
}

export function encodeTicketRequest(request: TicketRequest): string {
  return prefix + encode(unshape(request))
}

export function decodeTicketRequest(message: string): Outcome<TicketRequest, Malformed> {
  const value = decode(message.slice(prefix.length), { bytesMax: ticketMessageBytesMax })
  return value.ok ? shaped(ticketRequestShape, value.value) : value
}

export function encodeTicketResponse(response: TicketResponse): string {
  return encode(unshape(response))
}

export function decodeTicketResponse(message: string): Outcome<TicketResponse, Malformed> {
  const value = decode(message, { bytesMax: ticketMessageBytesMax })
  return value.ok ? shaped(ticketResponseShape, value.value) : value
}

/** Returns the first values, as many as fit into one message. */
export function firstThatFit<T>(
  values: readonly T[],
  contentOf: (value: T) => TicketItem | TicketGrant,
): T[] {
  const encoder = new TextEncoder()
  let bytes = 1_024
  return values.slice(0, ticketsPerRequestMax).filter((value) => {
    bytes += encoder.encode(JSON.stringify(contentOf(value))).length + 1
    return bytes <= ticketMessageBytesMax
  })
}

export function isArrayJob(document: { readonly array: number }): boolean {
  return document.array === 1
}

/** Returns the URL of an output file below `out_to`. Each task of an array has a directory. */
export function outputUrl(
  { url, isArray }: { readonly url: string; readonly isArray: boolean },
  task: number,
  path: string,
): string {
  return `${url}${isArray ? `${task}/` : ''}${encodePath(path)}`
}

/** Percent-encodes all characters except slashes and the unreserved ones of RFC 3986. */
export function encodePath(path: string): string {
  return encodeURIComponent(path.toWellFormed())
    .replaceAll('%2F', '/')
    .replace(/[!'()*]/g, (character) => `%${character.charCodeAt(0).toString(16).toUpperCase()}`)
}
