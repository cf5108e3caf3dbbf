// Caches valid signatures, so that a note that appears in several logs is verified only once.
//
// Invariants: the cache has a fixed size; once it is full, further signatures are verified each
// time. A fingerprint is the SHA-256 of key, text and signature, so no other note can match it.

import { sha256 } from '../../base/crypto.ts'
import type { Sid } from '../../base/ids.ts'

export interface KnownNotes {
  fingerprint(of: {
    readonly publicKey: Uint8Array
    readonly sid: Sid
    readonly signature: Uint8Array
  }): Uint8Array
  has(fingerprint: Uint8Array): boolean
  add(fingerprint: Uint8Array): void
}

const hashBytes = 32
const sidDigits = 64
const slotsMax = 1 << 20

/** Creates a cache for about `expected` signatures, using at most 32 MiB. */
export function openKnownNotes(expected: number): KnownNotes {
  let slots = 1_024
  while (slots < slotsMax && slots < expected * 2) slots *= 2
  const table = Buffer.alloc(slots * hashBytes)
  const used = new Uint8Array(slots)
  const full = slots - slots / 4
  let size = 0
  /** Returns the slot that contains the fingerprint, or the free slot for it. */
  const slotOf = (fingerprint: Uint8Array): number => {
    let slot = Buffer.from(fingerprint.buffer, fingerprint.byteOffset, 4).readUInt32LE() % slots
    while (used[slot] === 1) {
      const at = slot * hashBytes
      if (table.compare(fingerprint, 0, hashBytes, at, at + hashBytes) === 0) return slot
      slot = (slot + 1) % slots
    }
    return slot
  }
  return {
    fingerprint({ publicKey, sid, signature }) {
      const bytes = Buffer.allocUnsafe(publicKey.length + sidDigits + signature.length)
      bytes.set(publicKey)
      bytes.write(sid, publicKey.length, 'latin1')
      bytes.set(signature, publicKey.length + sidDigits)
      return sha256(bytes)
    },
    has: (fingerprint) => used[slotOf(fingerprint)] === 1,
    add(fingerprint) {
      if (size >= full) return
      const slot = slotOf(fingerprint)
      if (used[slot] === 1) return
      table.set(fingerprint, slot * hashBytes)
      used[slot] = 1
      size += 1
    },
  }
}
