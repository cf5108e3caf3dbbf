// A batch of signatures to check, in a form that moves between threads in few objects. The texts
// stay where they were read, in the bundle of entries.

import { verify } from '../../base/crypto.ts'

export interface Signed {
  /** 32 bytes. */
  readonly publicKey: Uint8Array
  readonly message: Uint8Array
  /** 64 bytes. */
  readonly signature: Uint8Array
}

export interface SignatureBatch {
  /** The bytes that contain the texts. */
  readonly bytes: Uint8Array
  /** For each signature the start and the end of its text, and the place of its key in `keys`. */
  readonly parts: Int32Array
  /** 64 bytes for each signature. */
  readonly signatures: Uint8Array
  /** Public keys of 32 bytes. */
  readonly keys: readonly Uint8Array[]
}

export const partsPerSignature = 3
export const signatureBytes = 64

/** The signatures one by one. */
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

/** 1 for each valid signature, 0 for any other. */
export function checkBatch(batch: SignatureBatch): Uint8Array {
  return Uint8Array.from(signedIn(batch), ({ publicKey, message, signature }) =>
    verify(publicKey, message, signature) ? 1 : 0,
  )
}

export interface SignaturePool {
  /** Batches that can be checked at the same time. */
  readonly threads: number
  check(batch: SignatureBatch): Promise<Uint8Array>
  close(): Promise<void>
}

/** Checks them one after another, on the caller's thread. */
export function openPlainPool(): SignaturePool {
  return {
    threads: 1,
    check: (batch) => Promise.resolve(checkBatch(batch)),
    close: () => Promise.resolve(),
  }
}
