// Encodes and decodes canonical JSON: every value has exactly one encoding, and the decoder accepts
// no other. The same bytes are signed, hashed, stored and sent, so they are never re-serialized.
//
// Invariants: objects, arrays, strings and safe integers only. Keys are 1-64 of [a-z0-9_], unique
// and sorted bytewise; `__proto__` and `constructor` are rejected, so a plain object is a safe map
// of decoded input. Strings are well-formed Unicode with the shortest escapes (as in RFC 8785 and
// JSON.stringify). The encoder and the decoder both limit nesting to limits.jsonDepth and strings
// to limits.jsonStringBytes.

import { assert } from './assert.ts'
import { compareBytes } from './ids.ts'
import { limits } from './limits.ts'
import { ok, refuse, type Outcome } from './outcome.ts'

export type Value = string | number | readonly Value[] | { readonly [key: string]: Value }

/** Refusal of invalid input; `detail` gives the location and the expected and actual values. */
export interface Malformed {
  readonly reason: 'malformed'
  readonly detail: string
}

/** The `detail` of text that does not parse. The published test vectors contain it. */
export const notJson = 'not JSON'

export function malformed(detail: string): { readonly ok: false; readonly refusal: Malformed } {
  return refuse({ reason: 'malformed', detail })
}

/** Returns the canonical encoding of `value`. A value that cannot be encoded is a bug. */
export function encode(value: Value): string {
  const failure: Failure = { detail: undefined }
  const text = write(value, 0, failure)
  assert(failure.detail === undefined, `cannot encode value: ${failure.detail}`)
  return text
}

/** Parses at most `bytesMax` UTF-8 bytes. Rejects text that is not in canonical form. */
export function decode(
  text: string,
  limit: { readonly bytesMax: number },
): Outcome<Value, Malformed> {
  if (exceedsBytes(text, limit.bytesMax)) return malformed(`more than ${limit.bytesMax} bytes`)
  let parsed: unknown
  try {
    parsed = JSON.parse(text)
  } catch {
    return malformed(notJson)
  }
  if (isPlainlyCanonical(parsed, 0) && JSON.stringify(parsed) === text) return ok(parsed as Value)
  const failure: Failure = { detail: undefined }
  const canonical = write(parsed, 0, failure)
  if (failure.detail !== undefined) return malformed(failure.detail)
  if (canonical !== text) {
    // The published test vectors contain "not canonical".
    return malformed('not canonical: expected sorted unique keys, no spaces and shortest escapes')
  }
  return ok(parsed as Value)
}

/** Checks whether `text` exceeds `bytesMax` UTF-8 bytes; counts bytes only when necessary. */
export function exceedsBytes(text: string, bytesMax: number): boolean {
  if (text.length > bytesMax) return true
  return text.length * 3 > bytesMax && Buffer.byteLength(text) > bytesMax
}

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/**
 * Decodes UTF-8 strictly, so that distinct byte strings never yield the same text. Returns
 * undefined for invalid input.
 */
export function fromUtf8(bytes: Uint8Array): string | undefined {
  try {
    return utf8.decode(bytes)
  } catch {
    return undefined
  }
}

interface Failure {
  detail: string | undefined
}

const keyPattern = /^[a-z0-9_]{1,64}$/
/** Strings of only these characters need no escaping; all others go through JSON.stringify. */
const plainPattern = /^[ !#-[\]-~]*$/

/** Cache of validated keys. The same few keys occur in every document. */
const knownKeys = new Set<string>()
const knownKeysMax = 1_024

function learnKey(key: string): boolean {
  if (!isKey(key)) return false
  if (knownKeys.size < knownKeysMax) knownKeys.add(key)
  return true
}

/** Checks whether `key` is a valid key of a canonical object. */
export function isKey(key: string): boolean {
  return keyPattern.test(key) && key !== '__proto__' && key !== 'constructor'
}

/**
 * Returns true only if `JSON.stringify`, which is faster, serializes a parsed value exactly as
 * `write` does. False is inconclusive.
 */
function isPlainlyCanonical(value: unknown, depth: number): boolean {
  if (typeof value === 'string') {
    return !exceedsBytes(value, limits.jsonStringBytes) && value.isWellFormed()
  }
  if (typeof value === 'number') return Number.isSafeInteger(value) && !Object.is(value, -0)
  if (typeof value !== 'object' || value === null || depth >= limits.jsonDepth) return false
  if (Array.isArray(value)) return value.every((item) => isPlainlyCanonical(item, depth + 1))
  const members = value as { readonly [key: string]: unknown }
  let before = ''
  for (const key in members) {
    if (key <= before || (!knownKeys.has(key) && !learnKey(key))) return false
    if (!isPlainlyCanonical(members[key], depth + 1)) return false
    before = key
  }
  return true
}

/** Serializes a value. Stops at the first non-canonical part and records it in `failure`. */
function write(value: unknown, depth: number, failure: Failure): string {
  if (typeof value === 'string') return writeString(value, failure)
  if (typeof value === 'number') {
    if (Number.isSafeInteger(value) && !Object.is(value, -0)) return String(value)
    return fail(failure, 'a number that is not a safe integer')
  }
  if (typeof value !== 'object' || value === null) {
    return fail(failure, value === null ? 'null' : `a ${typeof value}`)
  }
  if (depth >= limits.jsonDepth) return fail(failure, `nesting deeper than ${limits.jsonDepth}`)
  return Array.isArray(value)
    ? writeList(value, depth, failure)
    : writeObject(value, depth, failure)
}

function writeString(value: string, failure: Failure): string {
  if (exceedsBytes(value, limits.jsonStringBytes)) {
    return fail(failure, `a string of more than ${limits.jsonStringBytes} bytes`)
  }
  if (plainPattern.test(value)) return `"${value}"`
  if (!value.isWellFormed()) return fail(failure, 'a string with an unpaired surrogate')
  return JSON.stringify(value)
}

function writeList(value: readonly unknown[], depth: number, failure: Failure): string {
  let text = '['
  for (let at = 0; at < value.length && failure.detail === undefined; at++) {
    if (at > 0) text += ','
    text += write(value[at], depth + 1, failure)
  }
  return `${text}]`
}

function writeObject(value: object, depth: number, failure: Failure): string {
  const members = value as { readonly [key: string]: unknown }
  const keys = Object.keys(value)
  if (!isSorted(keys)) keys.sort(compareBytes)
  let text = '{'
  for (const key of keys) {
    if (failure.detail !== undefined) break
    if (!knownKeys.has(key) && !learnKey(key)) {
      return fail(failure, `the key ${JSON.stringify(key.slice(0, 80))}`)
    }
    if (text.length > 1) text += ','
    text += `"${key}":${write(members[key], depth + 1, failure)}`
  }
  return `${text}}`
}

function isSorted(keys: readonly string[]): boolean {
  for (let at = 1; at < keys.length; at++) {
    if ((keys[at - 1] as string) >= (keys[at] as string)) return false
  }
  return true
}

// The published test vectors contain "safe integer", "nesting deeper" and "the key".
function fail(failure: Failure, detail: string): string {
  failure.detail ??= detail
  return ''
}
