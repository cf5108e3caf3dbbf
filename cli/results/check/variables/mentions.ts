// [VAR-14] Finds the variables that a text or a file mentions. Reading a variable is no system call,
// so a job counts as using one if a file that it runs or reads has its name.

import { statSync } from 'node:fs'
import { gunzipSync, inflateRawSync, inflateSync, type Inflate } from 'node:zlib'
import { parseConstants } from '../../../../node/packing/elf-constants.ts'
import { readBinary } from '../../../../node/packing/elf.ts'
import { fileVersion } from '../../../../node/packing/file-version.ts'
import { readUntimed } from '../../../../node/packing/untimed-reads.ts'
import { BoundedMap } from '../../../../node/system/bounded-map.ts'
import { attempt, mayAccess } from '../../../submit/local-paths.ts'

/** A larger file is data, unless it is a program. */
export const textBytesMax = 8 * 2 ** 20
const constantBytesMax = 256 * 2 ** 20
const unpacking = { maxOutputLength: 8 * textBytesMax }
const zipEntry = 'PK\x03\x04'

/** The tasks of an array open the same files. */
const known = new BoundedMap<string, readonly string[]>(50_000)

/**
 * Returns the names that a text has, or of which it has a prefix such as "APP_". Text with a null
 * character is compiled code, in which the case always counts.
 */
export function mentionedIn(text: string, names: readonly string[], { isExact = false } = {}) {
  const isCompiled = text.includes('\0')
  const ignoresCase = !isCompiled && !isExact
  const fold = (one: string): string => (ignoresCase ? one.toLowerCase() : one)
  const folded = fold(text)
  const has = (within: string, before: string, word: string, after: string): boolean =>
    within.includes(word) && new RegExp(before + RegExp.escape(word) + after).test(within)
  const hasName = (name: string): boolean => {
    if (!isCompiled) return has(folded, '\\b', fold(name), '\\b')
    // Some compilers join all strings. Others add a letter that marks the next one.
    if (!isExact && name.includes('_')) return text.includes(name)
    // A program's help has such words as NAME.
    const before = name.includes('_') ? '(?<![A-Z_])' : '(?<![A-Z_ =[])'
    return has(text, before, name, '(?![A-Z_]{2})')
  }
  const hasPrefix = (prefix: string): boolean =>
    isCompiled
      ? has(text, '(?<![A-Z_])', prefix, `[\\0%"']`)
      : has(text, '\\b', prefix, '\\b') || has(folded, `["']`, fold(prefix), `["']`)
  return names.filter(
    (name) =>
      hasName(name) ||
      name.matchAll(/(?<=\w\w)_/g).some(({ index }) => hasPrefix(name.slice(0, index + 1))),
  )
}

/** @throws if the file cannot be read */
export function mentionedInFile(path: string, names: readonly string[], { isExact = false } = {}) {
  if (names.length === 0) return []
  const key = [path, fileVersion(statSync(path, { bigint: true })), isExact, ...names].join('\0')
  const found = known.get(key) ?? mentionedIn(searchedText(path), names, { isExact })
  known.set(key, found)
  return found
}

/**
 * Returns the constants of a program, the members of an archive, or the content of another file.
 *
 * @throws if the file cannot be read
 */
export function searchedText(path: string): string {
  const status = statSync(path)
  if (!status.isFile()) return ''
  const sections = readBinary(path, (read) => parseConstants(read, constantBytesMax))
  if (sections) return `\0${sections.get('.rodata') ?? ''}`
  if (status.size > textBytesMax && mayAccess(path, 'read')) return ''
  const bytes = readUntimed(path)
  const members = attempt(() => Buffer.concat([...membersOf(bytes)]))
  return (members?.length ? members : bytes).toString('latin1')
}

/** Code also comes in gzip and zip files, and in series of zlib streams, as in R's packages. */
function* membersOf(bytes: Buffer): Iterable<Buffer> {
  let room = unpacking.maxOutputLength
  if (bytes.readUInt16BE(0) === 0x1f8b) yield gunzipSync(bytes, unpacking)
  const isZip = bytes.toString('latin1', 0, 4) === zipEntry
  for (let at = 0; isZip && at >= 0 && room > 0; at = bytes.indexOf(zipEntry, at + 1)) {
    const start = at + 30 + bytes.readUInt16LE(at + 26) + bytes.readUInt16LE(at + 28)
    const member = attempt(() => inflateRawSync(bytes.subarray(start), unpacking))
    room -= member?.length ?? 0
    if (member) yield member
  }
  // The other members are stored as they are.
  if (isZip) yield bytes
  for (let at = 4; bytes[at] === 0x78 && bytes[at + 1] === 0x9c && room > 0; at += 4) {
    const inflated: unknown = inflateSync(bytes.subarray(at), { ...unpacking, info: true })
    const { buffer, engine } = inflated as { buffer: Buffer; engine: Inflate }
    room -= buffer.length
    at += engine.bytesWritten
    yield buffer
  }
}
