// Caches signing and verification across all simulated sites and runs in this process. Every site
// verifies the same signatures, which took a third of the time. Only successful results are cached,
// by key, message and signature, so a changed byte is verified again. The program's own code is
// unchanged, because the cache wraps `node:crypto`.

import crypto, { createPublicKey } from 'node:crypto'
import type { KeyObject } from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'

/** Enough for about fifty runs, each of which creates a few thousand signatures. */
const rememberedMax = 200_000
const { sign, verify } = crypto

/** Signatures by key and message. Ed25519 is deterministic (RFC 8032). */
const remembered = new Map<string, Buffer>()
const names = new WeakMap<KeyObject, string>()

/** Identical for the private and the public key of a pair. */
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
