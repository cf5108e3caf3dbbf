// [VAR-14] Finds the variables that a text or a file mentions. Reading a variable is no system call,
// so a job counts as using one if a file that it runs or reads has its name.

import { statSync } from 'node:fs'
import {
  gunzipSync,
  inflateRawSync,
  inflateSync,
  zstdDecompressSync,
  type Inflate,
} from 'node:zlib'
import { parseConstants } from '../../../../node/packing/elf-constants.ts'
import { readBinary, type ReadBytes } from '../../../../node/packing/elf.ts'
import { fileVersion } from '../../../../node/packing/file-version.ts'
import { readUntimed } from '../../../../node/packing/untimed-reads.ts'
import { mayAccess } from '../../../../node/system/access.ts'
import { BoundedMap } from '../../../../node/system/bounded-map.ts'
import { attempt } from '../../../submit/local-paths.ts'
import { startOfTar } from './tar-start.ts'

/** A larger file is data, unless it is a program or an archive of code. */
export const textBytesMax = 8 * 2 ** 20
const constantBytesMax = 256 * 2 ** 20
const unpacking = { maxOutputLength: 8 * textBytesMax }
/** An archive of code, and each of its members, must fit into a string. */
const archiveBytesMax = 500 * 2 ** 20
const codeBytesMax = 2 * 2 ** 30
const [zipEntry, zipListEntry, zipEnd] = ['PK\x03\x04', 'PK\x01\x02', 'PK\x05\x06']
const zipEndBytesMax = 22 + 2 ** 16
/** Java and Python run such members of a zip file. */
const codeMember = /\.(class|jar)(?![a-z])|__(init|main)__\.py/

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

/** @throws if the file cannot be searched */
export function mentionedInFile(path: string, names: readonly string[], { isExact = false } = {}) {
  if (names.length === 0) return []
  const key = [path, fileVersion(statSync(path, { bigint: true })), isExact, ...names].join('\0')
  let found = known.get(key)
  if (!found) {
    const all = new Set(
      searchedTexts(path).flatMap((text) => mentionedIn(text, names, { isExact })),
    )
    found = names.filter((name) => all.has(name))
  }
  known.set(key, found)
  return found
}

/**
 * Yields the constants of a program, the members of an archive, or the content of another file.
 *
 * @throws if the file cannot be read, or RangeError if it has too much code
 */
export function* searchedTexts(path: string): Generator<string, void, void> {
  const status = statSync(path)
  if (!status.isFile()) return
  const sections = readBinary(path, (read) => parseConstants(read, constantBytesMax))
  if (sections) return yield `\0${sections.get('.rodata') ?? ''}`
  if (readBinary(path, (read) => isCodeArchive(read, status.size))) {
    if (status.size > archiveBytesMax) throw new RangeError(`${path} is too large to search`)
    return yield* codeTexts(readUntimed(path))
  }
  const unpacked = startOfTar(path, unpacking.maxOutputLength)
  if (unpacked) return yield unpacked
  if (status.size > textBytesMax && mayAccess(path, 'read')) return
  const bytes = readUntimed(path)
  const members = attempt(() => Buffer.concat([...membersOf(bytes)]))
  yield (members?.length ? members : bytes).toString('latin1')
}

/** Reads only the list of members at the end of a zip file, so that large data stays cheap. */
function isCodeArchive(read: ReadBytes, size: number): boolean {
  const last = (length: number): Buffer => read({ offset: Math.max(0, size - length), length })
  const end = last(Math.min(size, zipEndBytesMax))
  const at = end.lastIndexOf(zipEnd)
  if (at < 0) return false
  const listBytes = Math.min(end.readUInt32LE(at + 12), unpacking.maxOutputLength)
  const list = last(Math.min(size, listBytes + zipEndBytesMax)).toString('latin1')
  return codeMember.test(list.slice(list.indexOf(zipListEntry)))
}

/** Joins the members, because a jar has thousands of small ones. */
function* codeTexts(archive: Buffer): Generator<string, void, void> {
  let [room, text] = [codeBytesMax, '']
  const archives = [archive]
  for (const bytes of archives) {
    for (const member of zipMembersOf(bytes, archiveBytesMax)) {
      room -= member.length
      if (room < 0) throw new RangeError('the archive has too much code to search')
      if (member !== bytes && isZip(member)) archives.push(member)
      else text += `\0${member.toString('latin1')}`
      if (text.length < textBytesMax) continue
      yield text
      text = ''
    }
  }
  yield text
}

/** Code also comes in gzip, zstd and zip files, and in series of zlib streams, as in R's packages. */
function* membersOf(bytes: Buffer): Iterable<Buffer> {
  let room = unpacking.maxOutputLength
  if (bytes.readUInt16BE(0) === 0x1f8b) yield gunzipSync(bytes, unpacking)
  if (bytes.readUInt32BE(0) === 0x28b52ffd) yield zstdDecompressSync(bytes, unpacking)
  for (const member of isZip(bytes) ? zipMembersOf(bytes, room) : []) {
    room -= member.length
    yield member
    if (room <= 0) return
  }
  for (let at = 4; bytes[at] === 0x78 && bytes[at + 1] === 0x9c && room > 0; at += 4) {
    const inflated: unknown = inflateSync(bytes.subarray(at), { ...unpacking, info: true })
    const { buffer, engine } = inflated as { buffer: Buffer; engine: Inflate }
    room -= buffer.length
    at += engine.bytesWritten
    yield buffer
  }
}

function isZip(bytes: Buffer): boolean {
  return bytes.toString('latin1', 0, 4) === zipEntry
}

/** @throws RangeError if a member is larger than `maxOutputLength` */
function* zipMembersOf(bytes: Buffer, maxOutputLength: number): Iterable<Buffer> {
  // It has the members that are stored as they are.
  yield bytes
  const headers = bytes.subarray(0, -26)
  for (let at = headers.indexOf(zipEntry); at >= 0; at = headers.indexOf(zipEntry, at + 1)) {
    const start = at + 30 + bytes.readUInt16LE(at + 26) + bytes.readUInt16LE(at + 28)
    try {
      yield inflateRawSync(bytes.subarray(start), { maxOutputLength })
    } catch (error) {
      if (error instanceof RangeError) throw error
    }
  }
}
