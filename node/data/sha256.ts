// Computes SHA-256 incrementally, for files that do not fit in memory.

import { createHash } from 'node:crypto'

interface Sha256 {
  update(bytes: Uint8Array): void
  /** Returns the digest in hexadecimal. It may be called once. */
  hex(): string
}

export function createSha256(): Sha256 {
  const hash = createHash('sha256')
  return { update: (bytes) => void hash.update(bytes), hex: () => hash.digest('hex') }
}
