// What protocol/ uses of `node:crypto`, for the browser: the server puts this file in its place
// (node/console/pages.ts). It checks, and never signs: the page's own key is in session.ts.

import * as ed from '@noble/ed25519'
import { sha256, sha512 } from '@noble/hashes/sha2.js'
import { buffer } from './node-bytes.ts'

// Files that import this one find it where Node has it.
Object.assign(globalThis, { Buffer: buffer })

type Part = Uint8Array | string
type Form = 'hex' | 'buffer'

const bytesOf = (part: Part): Uint8Array => (typeof part === 'string' ? buffer.from(part) : part)
const formed = (hash: Uint8Array, form?: Form) =>
  form === 'hex' ? buffer.from(hash).toString('hex') : buffer.from(hash)

export const hash = (_: 'sha256', part: Part, form: Form) => formed(sha256(bytesOf(part)), form)

export function createHash(_: 'sha256') {
  const made = sha256.create()
  return {
    update: (part: Part) => void made.update(bytesOf(part)),
    digest: (form?: Form) => formed(made.digest(), form),
  }
}

interface Key {
  readonly bytes: Uint8Array
  /** Minus the key's point. */
  readonly negated: ed.Point
}

/** Its rules were checked before (protocol/base/crypto.ts, rule 1). */
export function createPublicKey({ key }: { readonly key: { readonly x: string } }): Key {
  const bytes = buffer.from(key.x, 'base64url')
  return { bytes, negated: ed.Point.fromBytes(bytes).negate() }
}

const order = ed.Point.CURVE().n

/** Rules 2 and 3 of protocol/base/crypto.ts: [S]B − [k]A is R, byte for byte. */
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

/** Little-endian. */
function numberOf(bytes: Uint8Array): bigint {
  return BigInt(`0x${buffer.from(Uint8Array.from(bytes).reverse()).toString('hex')}`)
}

function neverSigns(): never {
  throw new Error("this page signs with the browser's own key alone")
}

export { neverSigns as createPrivateKey, neverSigns as sign }
