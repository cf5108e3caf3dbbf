// Adds a checksum to a JSON object that is stored in a file, because most flipped bits leave it valid.

import { crc32 } from 'node:zlib'
import { parseJson } from './decoding.ts'

export function checkedJson(value: object): string {
  return JSON.stringify({ ...value, checksum: crc32(JSON.stringify(value)) })
}

/** Returns undefined for a damaged text. The files of earlier releases have no checksum. */
export function parseChecked<Value>(text: string): Value | undefined {
  const parsed = parseJson(text)
  if (typeof parsed !== 'object' || parsed === null) return undefined
  const { checksum, ...value } = parsed as Record<string, unknown>
  const isIntact = checksum === undefined || checksum === crc32(JSON.stringify(value))
  return isIntact ? (value as Value) : undefined
}
