// Encodes and validates the messages for joining a federation: the join token from a member, the
// new site's request, and the response. The token identifies the federation, and the new site
// verifies the response statement by statement, starting from the founder [MEMBER-3].

import { fromBase64, sha256Hex, toBase64 } from '../../base/crypto.ts'
import {
  decode,
  encode,
  fromUtf8,
  malformed,
  notJson,
  type Malformed,
} from '../../base/encoding.ts'
import type { Hash } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import type { Outcome } from '../../base/outcome.ts'
import {
  hash,
  hex,
  integer,
  list,
  record,
  shaped,
  siteName,
  text,
  unshape,
  type Shape,
  type Shaped,
} from '../../base/shape.ts'

export const joinTokenPrefix = 'gridnode-join-v1.'
/** Size of the one-time secret, which is sent in hexadecimal. */
export const secretBytes = 16
export const joinTokenBytesMax = 8_192
export const addressesMax = 16
/** Maximum number of epochs and key changes of one site that are logged and forwarded. */
export const renewalsMax = 128

const note = text({ bytesMax: limits.statementBytes })
/** Multiaddrs without `/p2p`, such as `/ip4/192.0.2.7/tcp/7700`. */
const address = text({
  bytesMax: 256,
  pattern: /^\/(ip4|ip6|dns|dns4|dns6)\/[^/\s]+\/tcp\/[0-9]{1,5}$/,
})
const addresses = list(address, { max: addressesMax })
const epochMs = integer({ min: 0, max: Number.MAX_SAFE_INTEGER })

export const joinTokenShape = record({
  federation: hash(),
  name: text({ bytesMax: 63 }),
  sponsor: siteName(),
  /** The sponsor's network key, with which the remote end of the connection must authenticate. */
  key: hex({ bytes: 32 }),
  addresses,
  secret: hex({ bytes: secretBytes }),
  /** Expiry time in milliseconds since 1970, by the sponsor's clock. */
  expires: epochMs,
})
export type JoinToken = Shaped<typeof joinTokenShape>

export const joinRequestShape = record({
  secret: hex({ bytes: secretBytes }),
  /** The new site's signed genesis. A retried request contains the same one. */
  genesis: note,
  addresses,
})
export type JoinRequest = Shaped<typeof joinRequestShape>

export const joinResponseShape = record({
  /** The `federation` statement, whose sid is the federation id. */
  federation: note,
  members: list(
    record({
      genesis: note,
      /** The statement that admitted the site; '' for the founder. */
      policy: note,
      addresses,
      /** The genesis statements of its later epochs and its key changes, in order. */
      renewals: list(note, { max: renewalsMax }),
    }),
    { max: limits.sitesMax },
  ),
})
/** Lists all members, including the new site, in any order. */
export type JoinResponse = Shaped<typeof joinResponseShape>

export function formatJoinToken(token: JoinToken): string {
  const base64 = toBase64(new TextEncoder().encode(encode(unshape(token))))
  return joinTokenPrefix + base64.replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')
}

/** [MEMBER-1] Parses a join token. Accepts only the exact encoding of `formatJoinToken`. */
export function parseJoinToken(token: string): Outcome<JoinToken, Malformed> {
  if (!token.startsWith(joinTokenPrefix)) {
    return malformed(`expected the prefix ${joinTokenPrefix}`)
  }
  if (token.length > joinTokenBytesMax) {
    return malformed(`expected at most ${joinTokenBytesMax} characters, got ${token.length}`)
  }
  const base64 = token.slice(joinTokenPrefix.length)
  const broken = 'it is truncated or modified; copy the entire token on one line'
  if (!/^[A-Za-z0-9_-]+$/.test(base64)) return malformed(broken)
  const padding = '='.repeat((4 - (base64.length % 4)) % 4)
  const bytes = fromBase64(base64.replaceAll('-', '+').replaceAll('_', '/') + padding)
  const json = bytes && fromUtf8(bytes)
  if (json === undefined) return malformed(broken)
  const parsed = read(joinTokenShape, json, joinTokenBytesMax)
  if (parsed.ok) return parsed
  const { detail } = parsed.refusal
  // A truncated token is invalid JSON, but reporting that would mislead the user.
  return malformed(detail === notJson ? broken : `${broken} (${detail})`)
}

/** Returns the valid addresses, which can be forwarded to a new site. */
export function readAddresses(candidates: readonly string[]): string[] {
  return candidates.filter((one) => shaped(address, one).ok).slice(0, addressesMax)
}

/** [MEMBER-2] Hashes a join secret. The sponsor stores only this hash. */
export function secretHashOf(secret: string): Hash {
  return sha256Hex(secret)
}

export function encodeJoinRequest(request: JoinRequest): string {
  return encode(unshape(request))
}

export function readJoinRequest(encoded: string): Outcome<JoinRequest, Malformed> {
  return read(joinRequestShape, encoded, 2 * limits.statementBytes)
}

export function encodeJoinResponse(response: JoinResponse): string {
  return encode(unshape(response))
}

export function readJoinResponse(encoded: string): Outcome<JoinResponse, Malformed> {
  return read(joinResponseShape, encoded, limits.messageBytes)
}

function read<T>(shape: Shape<T>, encoded: string, bytesMax: number): Outcome<T, Malformed> {
  const value = decode(encoded, { bytesMax })
  return value.ok ? shaped(shape, value.value) : value
}
