// Hashes and Ed25519 signatures (node:crypto and @noble/ed25519). All signing and verification goes
// through this file, so that two sites cannot disagree about a signature.
//
// The rules for Ed25519 (RFC 8032, pure), on which OpenSSL, Go and this file agree:
//   1. The key A is 32 bytes, canonical (y < p, no sign bit where x = 0), not the identity and of
//      prime order (no torsion part). Checked once for each key, by `checkPublicKey`.
//   2. The signature is 64 bytes R ‖ S, with S < L as a little-endian integer.
//   3. Cofactorless: the encoding of [S]B − [k]A is R byte for byte, k = SHA-512(R ‖ A ‖ M) mod L.
//      R is therefore canonical, and by rule 1 torsion-free.
//   4. R is not the identity (nor, by rule 3, any other point of small order).
// Rules 1 and 4 are stricter than OpenSSL and Go. @noble multiplies by the cofactor and accepts an
// R with a torsion part; it agrees with rule 3 only after R is checked to be torsion-free.

import {
  createHash,
  createPrivateKey,
  createPublicKey,
  hash as hashOnce,
  sign as nodeSign,
  verify as nodeVerify,
  type KeyObject,
} from 'node:crypto'
import * as ed from '@noble/ed25519'
import { sha512 } from '@noble/hashes/sha2.js'
import { assert } from './assert.ts'
import type { Hash } from './ids.ts'
import { limits } from './limits.ts'
import { ok, refuse, type Outcome } from './outcome.ts'

ed.hashes.sha512 = sha512

type Part = Uint8Array | string

export interface KeyPair {
  /** 32 bytes. */
  readonly publicKey: Uint8Array
  /** The 32-byte seed of RFC 8032. */
  readonly secretKey: Uint8Array
}

/** Refusal of an invalid public key. */
interface BadKey {
  readonly reason: 'bad_key'
  readonly detail: string
}

/** Returns the SHA-256 of the concatenated parts; strings are encoded as UTF-8. */
export function sha256(...parts: readonly Part[]): Uint8Array {
  if (parts.length === 1) return bytesOfDigest(hashOnce('sha256', parts[0] as Part, 'binary'))
  const hash = createHash('sha256')
  for (const part of parts) hash.update(part)
  return plain(hash.digest())
}

export function sha256Hex(...parts: readonly Part[]): Hash {
  if (parts.length === 1) return hashOnce('sha256', parts[0] as Part, 'hex') as Hash
  const hash = createHash('sha256')
  for (const part of parts) hash.update(part)
  return hash.digest('hex') as Hash
}

/** V8 allocates a short string and a short array on its heap, which is cheaper than one Buffer. */
function bytesOfDigest(digest: string): Uint8Array {
  const bytes = new Uint8Array(digest.length)
  for (let at = 0; at < digest.length; at++) bytes[at] = digest.charCodeAt(at)
  return bytes
}

/** The PKCS #8 prefix of an Ed25519 seed (RFC 8410). */
const privateKeyPrefix = Uint8Array.fromHex('302e020100300506032b657004220420')

/**
 * Imports a private key from its seed alone. A statement preview signs with a dummy seed under the
 * site's public key, and Node.js rejects such a pair in JWK form.
 */
function importSeed(seed: Uint8Array): KeyObject {
  const key = Buffer.concat([privateKeyPrefix, seed])
  return createPrivateKey({ key, format: 'der', type: 'pkcs8' })
}

export function keyPairFromSeed(seed: Uint8Array): KeyPair {
  assert(seed.length === 32, 'an Ed25519 seed must be 32 bytes')
  const secretKey = Uint8Array.from(seed)
  // OpenSSL derives the public key in 0.1 ms; @noble needs 50 ms to initialize.
  const imported = importSeed(secretKey)
  const { x = '' } = createPublicKey(imported).export({ format: 'jwk' })
  const pair = { publicKey: Uint8Array.fromBase64(x, { alphabet: 'base64url' }), secretKey }
  privateKeys.set(pair, imported)
  // The key is a multiple of the base point, so it satisfies rule 1.
  cacheValidKey(toHex(pair.publicKey))
  return pair
}

/** Returns a deterministic 64-byte signature. */
export function sign(key: KeyPair, message: Uint8Array): Uint8Array {
  return plain(nodeSign(null, message, privateKeyOf(key)))
}

/** Verifies `signature` over `message` under the rules above. Safe for untrusted input. */
export function verify(publicKey: Uint8Array, message: Uint8Array, signature: Uint8Array): boolean {
  if (publicKey.length !== 32 || signature.length !== 64 || isIdentity(signature)) return false
  const key = publicKeyOf(publicKey)
  return key !== undefined && nodeVerify(null, message, key, signature)
}

/** Validates a public key against rule 1, for enrollment. Returns the key or a refusal. */
export function checkPublicKey(publicKey: Uint8Array): Outcome<Uint8Array, BadKey> {
  const bad = (detail: string) => refuse<BadKey>({ reason: 'bad_key', detail })
  if (publicKey.length !== 32) return bad(`expected 32 bytes, got ${publicKey.length}`)
  const name = toHex(publicKey)
  if (validKeys.has(name)) return ok(publicKey)
  let point: ed.Point
  try {
    point = ed.Point.fromBytes(publicKey)
  } catch {
    return bad('not the canonical encoding of a point on the curve')
  }
  if (!sameBytes(point.toBytes(), publicKey)) return bad('not the canonical encoding of a point')
  if (point.is0()) return bad('the identity point')
  if (!point.isTorsionFree()) return bad('not of prime order')
  cacheValidKey(name)
  return ok(publicKey)
}

function cacheValidKey(name: string): void {
  if (validKeys.size >= publicKeysCachedMax) validKeys.clear()
  validKeys.add(name)
}

/**
 * Cache of validated keys. Validation takes a millisecond, and an audit encounters the same keys in
 * every log.
 */
const validKeys = new Set<string>()

export function sameBytes(left: Uint8Array, right: Uint8Array): boolean {
  if (left.length !== right.length) return false
  // For a hash or a key, a loop is faster than a native call.
  if (left.length > 64) return Buffer.compare(left, right) === 0
  for (let at = 0; at < left.length; at++) if (left[at] !== right[at]) return false
  return true
}

export function toHex(bytes: Uint8Array): string {
  return bytes.toHex()
}

/** Decodes an even number of lower-case hexadecimal digits. */
export function fromHex(text: string): Uint8Array | undefined {
  if (text.length % 2 !== 0 || !/^[0-9a-f]*$/.test(text)) return undefined
  return Uint8Array.fromHex(text)
}

export function toBase64(bytes: Uint8Array): string {
  return bytes.toBase64()
}

/** Decodes canonical base64 only: standard alphabet with padding (RFC 4648, section 4). */
export function fromBase64(text: string): Uint8Array | undefined {
  const bytes = Buffer.from(text, 'base64')
  return bytes.toString('base64') === text ? new Uint8Array(bytes) : undefined
}

/** Converts a Buffer to a plain Uint8Array, so that equal bytes always compare as deeply equal. */
function plain(buffer: Buffer): Uint8Array {
  return new Uint8Array(buffer.buffer, buffer.byteOffset, buffer.byteLength)
}

/** Detects R = (0, 1), the only small-order point that rule 3 permits. */
function isIdentity(signature: Uint8Array): boolean {
  if (signature[0] !== 1) return false
  for (let at = 1; at < 32; at++) if (signature[at] !== 0) return false
  return true
}

const privateKeys = new WeakMap<KeyPair, KeyObject>()

/** Returns the key in the form that TLS and X.509 need. */
export function privateKeyOf(key: KeyPair): KeyObject {
  return privateKeys.getOrInsertComputed(key, () => importSeed(key.secretKey))
}

/** Four keys per possible site: root, log, statement and witness. A cache miss costs 1 ms. */
const publicKeysCachedMax = 4 * limits.sitesMax
/** LRU cache of imported keys; undefined marks a key that `checkPublicKey` rejected. */
const publicKeys = new Map<string, KeyObject | undefined>()

function publicKeyOf(publicKey: Uint8Array): KeyObject | undefined {
  const x = publicKey.toBase64({ alphabet: 'base64url', omitPadding: true })
  const known = publicKeys.has(x)
  const found = known ? publicKeys.get(x) : importPublicKey(publicKey, x)
  publicKeys.delete(x)
  publicKeys.set(x, found)
  if (publicKeys.size > publicKeysCachedMax) publicKeys.delete(publicKeys.keys().next().value!)
  return found
}

/** Imports the key as a JWK, which is several times faster than SPKI. */
function importPublicKey(publicKey: Uint8Array, x: string): KeyObject | undefined {
  if (!checkPublicKey(publicKey).ok) return undefined
  return createPublicKey({ key: { kty: 'OKP', crv: 'Ed25519', x }, format: 'jwk' })
}
