// Defines a batch of signatures to verify, packed into few objects for cheap transfer between
// threads. The signed messages are not copied out of the entry bundle.

import { verify } from '../../base/crypto.ts'

export interface Signed {
  /** 32 bytes. */
  readonly publicKey: Uint8Array
  readonly message: Uint8Array
  /** 64 bytes. */
  readonly signature: Uint8Array
}

export interface SignatureBatch {
  /** The bytes that contain the signed messages. */
  readonly bytes: Uint8Array
  /**
   * For each signature: the start and end offsets of its message, and the index of its key in `keys`.
   */
  readonly parts: Int32Array
  /** 64 bytes for each signature. */
  readonly signatures: Uint8Array
  /** Public keys of 32 bytes. */
  readonly keys: readonly Uint8Array[]
}

export const partsPerSignature = 3
export const signatureBytes = 64

/** Unpacks a batch into individual signatures. */
export function signedIn({ bytes, parts, signatures, keys }: SignatureBatch): Signed[] {
  return Array.from({ length: parts.length / partsPerSignature }, (_, at) => {
    const part = at * partsPerSignature
    return {
      publicKey: keys[parts[part + 2] as number] ?? new Uint8Array(),
      message: bytes.subarray(parts[part], parts[part + 1]),
      signature: signatures.subarray(at * signatureBytes, (at + 1) * signatureBytes),
    }
  })
}

/** Returns 1 for each valid signature and 0 for each invalid one. */
export function checkBatch(batch: SignatureBatch): Uint8Array {
  return Uint8Array.from(signedIn(batch), ({ publicKey, message, signature }) =>
    verify(publicKey, message, signature) ? 1 : 0,
  )
}

export interface SignaturePool {
  /** The number of batches that can be verified concurrently. */
  readonly threads: number
  check(batch: SignatureBatch): Promise<Uint8Array>
  close(): Promise<void>
}

/** Creates a pool that verifies signatures sequentially on the caller's thread. */
export function openPlainPool(): SignaturePool {
  return {
    threads: 1,
    check: (batch) => Promise.resolve(checkBatch(batch)),
    close: () => Promise.resolve(),
  }
}
