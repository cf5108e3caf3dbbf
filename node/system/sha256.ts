// Computes SHA-256 incrementally, for files that do not fit in memory, or in the thread pool.

import { createHash, subtle } from 'node:crypto'
import type { Hash } from '../../protocol/base/ids.ts'

interface Sha256 {
  update(bytes: Uint8Array): void
  /** Returns the digest in hexadecimal. It may be called once. */
  hex(): string
}

export function createSha256(): Sha256 {
  return createDigest('sha256')
}

/** For the digests that other programs have recorded, such as dpkg's MD5. */
export function createDigest(algorithm: string): Sha256 {
  const hash = createHash(algorithm)
  return { update: (bytes) => void hash.update(bytes), hex: () => hash.digest('hex') }
}

export async function sha256InPool(bytes: Uint8Array): Promise<Hash> {
  const digest = await subtle.digest('SHA-256', bytes as Uint8Array<ArrayBuffer>)
  return Buffer.from(digest).toString('hex') as Hash
}
