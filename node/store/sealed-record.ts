// Encodes a stored record as a checksum followed by its text. The checksum also covers the key, so
// a record under the wrong key is detected like a flipped bit.

import { crc32 } from 'node:zlib'
import { pack, unpack } from '../../protocol/base/record.ts'
import { StoreError } from './store-error.ts'

const checksumDigits = 8

export function sealRecord(storedKey: string, value: unknown): string {
  const text = pack(value)
  return checksum(storedKey, text) + text
}

/** Decodes a record. Throws CORRUPT if the bytes are not those written under this key. */
export function openRecord(storedKey: string, stored: string): unknown {
  const text = stored.slice(checksumDigits)
  if (stored.slice(0, checksumDigits) !== checksum(storedKey, text)) {
    throw new StoreError(
      'CORRUPT',
      `the stored record ${printable(storedKey)} is damaged: checksum mismatch; check the ` +
        'disk, keep a copy of the directory, and stop using it',
    )
  }
  return unpack(text)
}

/** Returns the checksum of a sealed record as a number. */
export function checksumOf(stored: string): number {
  return Number.parseInt(stored.slice(0, checksumDigits), 16)
}

function checksum(storedKey: string, text: string): string {
  return crc32(text, crc32(`${storedKey}\n`))
    .toString(16)
    .padStart(checksumDigits, '0')
}

function printable(key: string): string {
  return JSON.stringify(key.slice(0, 100))
}
