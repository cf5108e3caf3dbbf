// Encodes a stored record as a checksum followed by its text. The checksum also covers the key, so
// a record under the wrong key is detected like a flipped bit.

import { crc32 } from 'node:zlib'
import { pack, unpack } from '../../protocol/base/record.ts'
import { DamageError, type Damage } from './damage/damage.ts'
import { boundsOf, innerKey, namespaceOf, storedTables } from './keyspace.ts'

const checksumDigits = 8

export function sealRecord(storedKey: string, value: unknown): string {
  const text = pack(value)
  return checksum(storedKey, text) + text
}

/** Decodes a record. Throws CORRUPT if the bytes are not those written under this key. */
export function openRecord(storedKey: string, stored: string): unknown {
  if (!isSealed(storedKey, stored)) throw new DamageError(damageAt(storedKey))
  return unpack(stored.slice(checksumDigits))
}

export function isSealed(storedKey: string, stored: string): boolean {
  return stored.slice(0, checksumDigits) === checksum(storedKey, stored.slice(checksumDigits))
}

/** Names the record with a stored key, which may itself be damaged. */
export function damageAt(storedKey: string): Damage {
  const table = storedTables.find((one) => storedKey.startsWith(boundsOf(namespaceOf(one)).first))
  return table === undefined ? { table: '', key: storedKey } : { table, key: innerKey(storedKey) }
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
