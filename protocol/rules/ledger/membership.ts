// Encodes and checks what a site needs to join a federation: the token from a member, the
// newcomer's request, and the answer. The token names the federation, and the newcomer checks the
// answer from the founder on, statement by statement [MEMBER-3].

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
/** How many epochs and changes of keys of one site are logged and passed on. */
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
  /** The sponsor's network key, which the other side of the connection must prove. */
  key: hex({ bytes: 32 }),
  addresses,
  secret: hex({ bytes: secretBytes }),
  /** Epoch ms, by the sponsor's clock. */
  expires: epochMs,
})
export type JoinToken = Shaped<typeof joinTokenShape>

export const joinRequestShape = record({
  secret: hex({ bytes: secretBytes }),
  /** The newcomer's signed statement. A repeated request has the same one. */
  genesis: note,
  addresses,
})
export type JoinRequest = Shaped<typeof joinRequestShape>

export const joinAnswerShape = record({
  /** The federation's statement: its sid is the federation's id. */
  federation: note,
  members: list(
    record({
      genesis: note,
      /** The statement that admitted the site; '' for the founder. */
      policy: note,
      addresses,
      /** The geneses of its later epochs and its changes of keys, in order. */
      renewals: list(note, { max: renewalsMax }),
    }),
    { max: limits.sitesMax },
  ),
})
/** All members, the newcomer among them, in any order. */
export type JoinResponse = Shaped<typeof joinAnswerShape>

export function formatJoinToken(token: JoinToken): string {
  const base64 = toBase64(new TextEncoder().encode(encode(unshape(token))))
  return joinTokenPrefix + base64.replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')
}

/** [MEMBER-1] Accepts only a text that `formatJoinToken` could have made. */
export function parseJoinToken(token: string): Outcome<JoinToken, Malformed> {
  if (!token.startsWith(joinTokenPrefix)) {
    return malformed(`expected a text that starts with ${joinTokenPrefix}`)
  }
  if (token.length > joinTokenBytesMax) {
    return malformed(`expected at most ${joinTokenBytesMax} characters, got ${token.length}`)
  }
  const base64 = token.slice(joinTokenPrefix.length)
  const broken = 'it is cut short or changed; copy it whole, on one line'
  if (!/^[A-Za-z0-9_-]+$/.test(base64)) return malformed(broken)
  const padding = '='.repeat((4 - (base64.length % 4)) % 4)
  const bytes = fromBase64(base64.replaceAll('-', '+').replaceAll('_', '/') + padding)
  const json = bytes && fromUtf8(bytes)
  if (json === undefined) return malformed(broken)
  const parsed = read(joinTokenShape, json, joinTokenBytesMax)
  if (parsed.ok) return parsed
  const { detail } = parsed.refusal
  // A token that was cut is no JSON, but saying so would send people looking for the wrong thing.
  return malformed(detail === notJson ? broken : `${broken} (${detail})`)
}

/** The valid ones among the addresses, which can be passed on to a newcomer. */
export function readAddresses(said: readonly string[]): string[] {
  return said.filter((one) => shaped(address, one).ok).slice(0, addressesMax)
}

/** [MEMBER-2] The hash of a secret, which is all that the sponsor keeps. */
export function secretHashOf(secret: string): Hash {
  return sha256Hex(secret)
}

export function encodeJoinRequest(request: JoinRequest): string {
  return encode(unshape(request))
}

export function readJoinRequest(encoded: string): Outcome<JoinRequest, Malformed> {
  return read(joinRequestShape, encoded, 2 * limits.statementBytes)
}

export function encodeJoinAnswer(answer: JoinResponse): string {
  return encode(unshape(answer))
}

export function readJoinAnswer(encoded: string): Outcome<JoinResponse, Malformed> {
  return read(joinAnswerShape, encoded, limits.messageBytes)
}

function read<T>(shape: Shape<T>, encoded: string, bytesMax: number): Outcome<T, Malformed> {
  const value = decode(encoded, { bytesMax })
  return value.ok ? shaped(shape, value.value) : value
}
