// A browser shim for the parts of `node:crypto` that protocol/ uses, substituted at build time
// (node/console/page-build.ts). It only verifies; the page's signing key is in session.ts.

import * as ed from '@noble/ed25519'
import { sha256, sha512 } from '@noble/hashes/sha2.js'
import { buffer } from './node-bytes.ts'

// Installs `Buffer` as a global, as in Node.js.
Object.assign(globalThis, { Buffer: buffer })

type Part = Uint8Array | string
type Form = 'hex' | 'binary'

const bytesOf = (part: Part): Uint8Array => (typeof part === 'string' ? buffer.from(part) : part)
const formed = (hash: Uint8Array, form?: Form) =>
  form === undefined ? buffer.from(hash) : buffer.from(hash).toString(form)

export const hash = (_: 'sha256', part: Part, form: Form) => formed(sha256(bytesOf(part)), form)

export function createHash(_: 'sha256') {
  const hasher = sha256.create()
  return {
    update: (part: Part) => void hasher.update(bytesOf(part)),
    digest: (form?: Form) => formed(hasher.digest(), form),
  }
}

interface Key {
  readonly bytes: Uint8Array
  /** The negated public key point. */
  readonly negated: ed.Point
}

/** The caller has already validated the key (protocol/base/crypto.ts, rule 1). */
export function createPublicKey({ key }: { readonly key: { readonly x: string } }): Key {
  const bytes = buffer.from(key.x, 'base64url')
  return { bytes, negated: ed.Point.fromBytes(bytes).negate() }
}

const order = ed.Point.CURVE().n

/** Implements rules 2 and 3 of protocol/base/crypto.ts: [S]B − [k]A must equal R byte for byte. */
export function verify(
  _: null,
  message: Uint8Array,
  { bytes, negated }: Key,
  signature: Uint8Array,
): boolean {
  const [r, s] = [signature.subarray(0, 32), numberOf(signature.subarray(32))]
  if (s >= order) return false
  const k = numberOf(sha512(buffer.concat([r, bytes, message]))) % order
  const point = ed.Point.BASE.multiply(s, false).add(negated.multiply(k, false))
  return buffer.compare(point.toBytes(), r) === 0
}

/** Decodes a little-endian integer. */
function numberOf(bytes: Uint8Array): bigint {
  return BigInt(`0x${buffer.from(Uint8Array.from(bytes).reverse()).toString('hex')}`)
}

function neverSigns(): never {
  throw new Error("this page signs only with the browser's key")
}

export { neverSigns as createPrivateKey, neverSigns as sign }
