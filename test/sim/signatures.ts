// Signatures are made once and verified once in this process, however many simulated sites and runs
// ask: every site checks what every other one has checked, and that was a third of the time. Only
// what holds is remembered, by key, message and signature together, so a changed byte is verified
// anew. The program itself signs and verifies as ever; this stands below it, in `node:crypto`.

import crypto, { createPublicKey } from 'node:crypto'
import type { KeyObject } from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'

/** Of some fifty runs; each makes a few thousand. */
const rememberedMax = 200_000
const { sign, verify } = crypto

/** Signatures by key and message. Ed25519 has one for each: RFC 8032 draws nothing at random. */
const remembered = new Map<string, Buffer>()
const names = new WeakMap<KeyObject, string>()

/** The same for both halves of a key pair. */
function nameOf(key: KeyObject): string {
  let name = names.get(key)
  if (name === undefined) {
    const half = key.type === 'private' ? createPublicKey(key) : key
    names.set(key, (name = String(half.export({ format: 'jwk' }).x)))
  }
  return name
}

function placeOf(key: KeyObject, message: Uint8Array): string {
  return nameOf(key) + crypto.hash('sha256', message, 'base64')
}

function remember(place: string, signature: Uint8Array): void {
  if (remembered.size >= rememberedMax) remembered.clear()
  remembered.set(place, Buffer.from(signature))
}

function signOnce(algorithm: null, message: Uint8Array, key: KeyObject): Buffer {
  const place = placeOf(key, message)
  const known = remembered.get(place)
  if (known) return Buffer.from(known)
  const signature = sign(algorithm, message, key)
  remember(place, signature)
  return signature
}

function verifyOnce(
  algorithm: null,
  message: Uint8Array,
  key: KeyObject,
  signature: Uint8Array,
): boolean {
  const place = placeOf(key, message)
  if (remembered.get(place)?.equals(signature)) return true
  if (!verify(algorithm, message, key, signature)) return false
  remember(place, signature)
  return true
}

Object.assign(crypto, { sign: signOnce, verify: verifyOnce })
syncBuiltinESMExports()
