// Verifies signatures in the audit's worker threads with libsodium, which is twice as fast as
// Node's OpenSSL.
//
// Invariants: the key has passed `checkPublicKey`, so every signature that libsodium accepts
// (cofactorless, S < L, R compared bytewise, no R of small order) is also accepted by
// protocol/base/crypto.ts. If libsodium rejects a signature or cannot be loaded, `verify` decides.
// The result is therefore always the same as that of `verify`.

import type { Signed } from '../../protocol/accounting/verify/signature-batch.ts'
import { checkPublicKey, verify } from '../../protocol/base/crypto.ts'

// The prebuilt addon needs glibc 2.33, which RHEL 8 lacks.
const sodium = await import('sodium-native').then(
  (loaded) => loaded.default,
  () => undefined,
)

const keysMax = 4_096
/** Caches the result of `checkPublicKey`, by hexadecimal key. */
const soundKeys = new Map<string, boolean>()

/** Equivalent to `verify` in protocol/base/crypto.ts, but faster for valid signatures. */
export function isSigned({ publicKey, message, signature }: Signed): boolean {
  return passesFastCheck({ publicKey, message, signature }) || verify(publicKey, message, signature)
}

/** Returns true only if `verify` would accept the signature. False is inconclusive. */
export function passesFastCheck({ publicKey, message, signature }: Signed): boolean {
  if (!sodium || signature.length !== 64 || !isSound(publicKey)) return false
  return sodium.crypto_sign_verify_detached(signature, message, publicKey)
}

function isSound(publicKey: Uint8Array): boolean {
  if (soundKeys.size > keysMax) soundKeys.clear()
  return soundKeys.getOrInsertComputed(publicKey.toHex(), () => checkPublicKey(publicKey).ok)
}
