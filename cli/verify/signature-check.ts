// Checks signatures in the audit's threads, by libsodium, which is twice as fast as the OpenSSL of
// Node.
//
// Invariants: the key has passed `checkPublicKey`. So every signature that libsodium accepts
// (cofactorless, S < L, R compared byte for byte, no R of small order) is also accepted by
// protocol/base/crypto.ts. If libsodium refuses one, `verify` decides. So both ways give the same
// result, and `verify` alone decides where libsodium cannot be loaded.

import type { Signed } from '../../protocol/accounting/verify/signature-batch.ts'
import { checkPublicKey, toHex, verify } from '../../protocol/base/crypto.ts'

// The prebuilt addon needs glibc 2.33, which RHEL 8 lacks.
const sodium = await import('sodium-native').then(
  (loaded) => loaded.default,
  () => undefined,
)

const keysMax = 4_096
/** Whether a key may sign, by its hexadecimal digits. */
const soundKeys = new Map<string, boolean>()

/** The result of `verify` in protocol/base/crypto.ts, but faster for valid signatures. */
export function isSigned({ publicKey, message, signature }: Signed): boolean {
  return isQuickYes({ publicKey, message, signature }) || verify(publicKey, message, signature)
}

/** True only if `verify` accepts it, too. False means nothing. */
export function isQuickYes({ publicKey, message, signature }: Signed): boolean {
  if (!sodium || signature.length !== 64 || !isSound(publicKey)) return false
  return sodium.crypto_sign_verify_detached(
    asBuffer(signature),
    asBuffer(message),
    asBuffer(publicKey),
  )
}

function isSound(publicKey: Uint8Array): boolean {
  const name = toHex(publicKey)
  let sound = soundKeys.get(name)
  if (sound === undefined) {
    sound = checkPublicKey(publicKey).ok
    if (soundKeys.size >= keysMax) soundKeys.clear()
    soundKeys.set(name, sound)
  }
  return sound
}

/** The same bytes as a Buffer, which libsodium's binding needs. */
function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}
