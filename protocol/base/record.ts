// Encodes records for the local store as JSON with bigints and bytes. The encoding is not canonical
// and is never signed.
//
// Invariants: `unpack(pack(value))` equals `value`. A bigint is encoded as {"$n":"-12"}, bytes as
// {"$b":"<base64>"}; an object key that starts with `$` is escaped with a second `$`. Undefined,
// Map, Set, other classes, NaN and infinities are rejected, because they would not round-trip.

import { assert } from './assert.ts'
import { fromBase64, toBase64 } from './crypto.ts'

/** Encodes null, booleans, finite numbers, strings, bigints, bytes, arrays and plain objects. */
export function pack(value: unknown): string {
  return JSON.stringify(isPlain(value, 0) ? value : tagged(value, 0))
}

/** Decodes the output of `pack`. Throws on other text, which indicates a corrupt store. */
export function unpack(text: string): unknown {
  const value: unknown = JSON.parse(text)
  return text.includes('"$') ? untagged(value) : value
}

/** Detects cycles; real records nest only a few levels. */
const depthMax = 64

/** Returns whether a value is valid and needs no tags, which saves copying it. */
function isPlain(value: unknown, depth: number): boolean {
  if (typeof value === 'string' || typeof value === 'boolean' || value === null) return true
  if (typeof value === 'number') return Number.isFinite(value) && !Object.is(value, -0)
  if (typeof value !== 'object' || depth >= depthMax) return false
  if (Array.isArray(value)) {
    for (const item of value) if (!isPlain(item, depth + 1)) return false
    return true
  }
  if (Object.getPrototypeOf(value) !== Object.prototype) return false
  const members = value as Record<string, unknown>
  for (const key in members) {
    if (key[0] === '$' || key === '__proto__' || !isPlain(members[key], depth + 1)) return false
  }
  return true
}

function tagged(value: unknown, depth: number): unknown {
  switch (typeof value) {
    case 'string':
    case 'boolean':
      return value
    case 'number':
      if (!isPlain(value, depth)) assert(false, `cannot store the number ${value} as JSON`)
      return value
    case 'bigint':
      return { $n: value.toString() }
    case 'object':
      if (value === null) return value
      return taggedObject(value, depth)
    default:
      throw new TypeError(`cannot store a value of type ${typeof value}`)
  }
}

function taggedObject(value: object, depth: number): unknown {
  assert(depth < depthMax, `records must not nest more than ${depthMax} levels`)
  if (value instanceof Uint8Array) return { $b: toBase64(value) }
  if (Array.isArray(value)) return Array.from(value, (item) => tagged(item, depth + 1))
  const prototype: unknown = Object.getPrototypeOf(value)
  assert(prototype === Object.prototype || prototype === null, 'only plain objects can be stored')
  const members = value as Record<string, unknown>
  const copy: Record<string, unknown> = {}
  for (const key of Object.keys(members)) {
    assert(key !== '__proto__', 'a record must not have the key __proto__')
    copy[key.startsWith('$') ? `$${key}` : key] = tagged(members[key], depth + 1)
  }
  return copy
}

function untagged(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value
  if (Array.isArray(value)) return value.map(untagged)
  const members = Object.entries(value)
  const [only, content] = members[0] ?? []
  if (members.length === 1 && only === '$n') return BigInt(String(content))
  if (members.length === 1 && only === '$b') {
    const bytes = fromBase64(String(content))
    assert(bytes, 'stored bytes must be base64')
    return bytes
  }
  const copy: Record<string, unknown> = {}
  for (const [key, member] of members) {
    assert(!key.startsWith('$') || key.startsWith('$$'), `stored key is not escaped: ${key}`)
    copy[key.startsWith('$') ? key.slice(1) : key] = untagged(member)
  }
  return copy
}
