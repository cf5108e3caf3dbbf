// Encodes and decodes API tokens (`gnt1.`) [TOKEN-1] and login keys (`gnk1.`) [LOGIN-1].
//
// A token is a secret: it contains the seed of a key. A login key is public. It is signed with the
// key that it names, so that a user cannot register the key of another user. No refusal quotes its
// input.

import { fromHex, sha256, sign, toHex, verify, type KeyPair } from '../../../base/crypto.ts'
import { decode, encode, fromUtf8 } from '../../../base/encoding.ts'
import type { SiteName } from '../../../base/ids.ts'
import { ok, refuse, type Outcome } from '../../../base/outcome.ts'
import { hex, list, openRecord, shaped, siteName, text } from '../../../base/shape.ts'
import { userPattern } from './login-name.ts'

/** How a client finds and authenticates a site. */
export interface SiteAddress {
  readonly site: SiteName
  /** The site's network key, in hexadecimal. */
  readonly key: string
  /** Each is `HOST:PORT` (TLS with the pinned key), `https://…/` or `ssh://[USER@]HOST`. */
  readonly addresses: readonly string[]
}

export interface Token extends SiteAddress {
  readonly user: string
  /** The 32-byte seed of the token's key. */
  readonly seed: Uint8Array
}

export interface LoginKey {
  /** The public key, in hexadecimal. */
  readonly key: string
  /** The name of the machine that holds the key. */
  readonly machine: string
  /** `siteKeyHash` of the network key that the client saw. */
  readonly siteHash: string
}

/** [TOKEN-2] `allocations` is for allocation portals, and has no access to jobs. */
export const tokenScopes = ['read', 'submit', 'all', 'allocations'] as const
export type TokenScope = (typeof tokenScopes)[number]

/** Only a token that may submit jobs has a budget, and may control jobs. */
export function maySubmit(scope: TokenScope): boolean {
  return scope === 'submit' || scope === 'all'
}

export const scopeTexts: Readonly<Record<TokenScope, string>> = {
  read: 'may only read jobs and their results',
  submit: 'may only submit jobs, and read and control those',
  all: 'may only submit, read and control jobs',
  allocations: 'may only manage allocations',
}

export const tokenPrefix = 'gnt1.'
export const loginKeyPrefix = 'gnk1.'
export const tokenNamePattern = /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/
export const tokenSecondsMax = 366 * 86_400
export const tokenBytesMax = 8_192
export const tokenAddressesMax = 16

const tokenShape = openRecord({
  site: siteName(),
  key: hex({ bytes: 32 }),
  // An address may become an argument of ssh, so it cannot start like an option.
  addresses: list(text({ bytesMax: 300, pattern: /^[A-Za-z0-9[][!-~]*$/ }), {
    max: tokenAddressesMax,
  }),
  user: text({ bytesMax: 64, pattern: userPattern }),
})

const seedBytes = 32
const checksumBytes = 4
const siteHashBytes = 16
const machinePattern = /^[A-Za-z0-9._-]{0,64}$/

/** Format: the seed, the other fields as canonical JSON, and a checksum. */
export function encodeToken({ site, key, addresses, user, seed }: Token): string {
  const body = Buffer.concat([seed, Buffer.from(encode({ site, key, addresses, user }))])
  return tokenPrefix + Buffer.concat([body, checksum(body)]).toString('base64url')
}

export function decodeToken(word: string): Outcome<Token, string> {
  if (!word.startsWith(tokenPrefix)) {
    return refuse(`expected a token that starts with ${tokenPrefix}`)
  }
  const damaged = refuse('the token is truncated or damaged; copy it again')
  const bytes = fromBase64Url(word.slice(tokenPrefix.length))
  if (!bytes || bytes.length <= seedBytes + checksumBytes) return damaged
  const body = bytes.subarray(0, -checksumBytes)
  if (!bytes.subarray(-checksumBytes).equals(checksum(body))) return damaged
  const value = decode(fromUtf8(body.subarray(seedBytes)) ?? '', { bytesMax: tokenBytesMax })
  const fields = value.ok ? shaped(tokenShape, value.value) : value
  if (!fields.ok) return damaged
  return ok({ ...fields.value, seed: Uint8Array.from(body.subarray(0, seedBytes)) })
}

/**
 * Format: the public key, the hash of the site's key, the machine name, and a signature of those.
 * `siteKey` is in hexadecimal. Characters that a host name cannot contain are replaced.
 */
export function encodeLoginKey(
  key: KeyPair,
  { machine, siteKey }: { readonly machine: string; readonly siteKey: string },
): string {
  const name = machine.replace(/[^A-Za-z0-9._-]/g, '-').slice(0, 64)
  const body = Buffer.concat([key.publicKey, fromHex(siteKeyHash(siteKey))!, Buffer.from(name)])
  return loginKeyPrefix + Buffer.concat([body, sign(key, signedText(body))]).toString('base64url')
}

/** Verifies the signature. The caller must compare `siteHash` with the hash of its own key. */
export function decodeLoginKey(word: string): Outcome<LoginKey, string> {
  if (!word.startsWith(loginKeyPrefix)) {
    return refuse(`expected a login key that starts with ${loginKeyPrefix}`)
  }
  const damaged = refuse('the login key is truncated or damaged; copy it again')
  const bytes = fromBase64Url(word.slice(loginKeyPrefix.length))
  if (!bytes || bytes.length < 32 + siteHashBytes + 64) return damaged
  const body = bytes.subarray(0, -64)
  const key = body.subarray(0, 32)
  const machine = body.subarray(32 + siteHashBytes).toString('latin1')
  if (!machinePattern.test(machine) || !verify(key, signedText(body), bytes.subarray(-64))) {
    return damaged
  }
  return ok({ key: toHex(key), machine, siteHash: toHex(body.subarray(32, 32 + siteHashBytes)) })
}

/** Hashes a site's network key. Both are in hexadecimal. */
export function siteKeyHash(siteKey: string): string {
  return toHex(sha256(Buffer.from(`gridnode/v1/site-key\n${siteKey}`)).subarray(0, siteHashBytes))
}

function signedText(body: Uint8Array): Uint8Array {
  return Buffer.concat([Buffer.from('gridnode/v1/login-key\n'), body])
}

function checksum(body: Uint8Array): Uint8Array {
  return sha256(body).subarray(0, checksumBytes)
}

function fromBase64Url(text: string): Buffer | undefined {
  if (text.length > tokenBytesMax) return undefined
  const bytes = Buffer.from(text, 'base64url')
  return bytes.toString('base64url') === text ? bytes : undefined
}
