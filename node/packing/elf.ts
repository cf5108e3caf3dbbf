// Reads the architecture, C library version and shared libraries that an ELF file needs. Like the
// dynamic linker, it uses only the program headers, which stripping preserves. It reads a few small
// blocks of a file, and accepts any content.

import { closeSync, constants, fstatSync, readSync, realpathSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { compareVersions } from '../../protocol/rules/jobs/platform/version-order.ts'
import { openUntimedSync } from './untimed-reads.ts'

export interface Elf {
  /** As `uname -m` prints it. */
  readonly arch: string
  /** The highest version of the GNU C library that the file needs, such as `2.28`. */
  readonly libc?: string
  /** The path of the dynamic linker. */
  readonly loader?: string
  readonly needed: readonly string[]
  /** The entries of RPATH and RUNPATH, with `$ORIGIN` expanded. */
  readonly searchPath: readonly string[]
}

/** Returns up to `length` bytes; fewer at the end of the file. */
export type ReadBytes = (range: { readonly offset: number; readonly length: number }) => Buffer

/** By `e_machine`, word size and byte order. Code for GPUs and other devices is not listed. */
const architectures: Readonly<Record<string, string>> = {
  '3 32 little': 'i686',
  '20 32 big': 'ppc',
  '21 64 big': 'ppc64',
  '21 64 little': 'ppc64le',
  '22 64 big': 's390x',
  '40 32 little': 'armv7l',
  '62 64 little': 'x86_64',
  '183 64 little': 'aarch64',
  '243 64 little': 'riscv64',
  '258 64 little': 'loongarch64',
}

const magic = 0x7f454c46
const fileType = { executable: 2, shared: 3 }
const segmentType = { load: 1, dynamic: 2, loader: 3 }
const tag = { end: 0, needed: 1, strings: 5, rpath: 15, runpath: 29, versionNeeds: 0x6ffffffe }
/** Version names without a number, and the releases that introduced them. */
const namedVersions = new Map([['GLIBC_ABI_DT_RELR', '2.36']])
const blockBytes = 4096
const entriesMax = 1024
const stringBytesMax = 64 * 1024
const stringTableBytesMax = 1024 * 1024

/** Returns undefined unless the file is a readable program or shared library for a known CPU. */
export function readElf(path: string): Elf | undefined {
  return readBinary(path, (read) => parseElf(read, () => dirname(realpathSync.native(path))))
}

/** Returns undefined unless the path is a readable regular file. */
export function readBinary<T>(path: string, parse: (read: ReadBytes) => T): T | undefined {
  let descriptor: number | undefined
  try {
    // Opening a FIFO must not block.
    descriptor = openUntimedSync(path, constants.O_RDONLY | constants.O_NONBLOCK)
    return fstatSync(descriptor).isFile() ? parse(blockReader(descriptor)) : undefined
  } catch {
    return undefined
  } finally {
    if (descriptor !== undefined) closeSync(descriptor)
  }
}

/** Returns undefined unless the bytes start with an ELF header. */
export function openElf(read: ReadBytes): ElfFile | undefined {
  const start = read({ offset: 0, length: 64 })
  if (start.length < 52 || start.readUInt32BE(0) !== magic) return undefined
  return { read, wordBytes: start[4] === 2 ? 8 : 4, isLittle: start[5] === 1 }
}

/** @param origin returns the value of `$ORIGIN` */
export function parseElf(read: ReadBytes, origin: () => string): Elf | undefined {
  const file = openElf(read)
  if (!file) return undefined
  const header = recordAt(file, 0, 64)
  const order = file.isLittle ? 'little' : 'big'
  const arch = architectures[`${header(18, 2)} ${file.wordBytes * 8} ${order}`]
  const type = header(16, 2)
  if (!arch || (type !== fileType.executable && type !== fileType.shared)) return undefined

  const segments = segmentsOf(file, header)
  const entries = dynamicEntries(file, segments)
  const valuesOf = (...tags: number[]): number[] =>
    entries.filter((entry) => tags.includes(entry.tag)).map(({ value }) => value)
  const strings = offsetOf(segments, valuesOf(tag.strings)[0])
  if (strings === undefined) return { arch, needed: [], searchPath: [] }
  const stringAt = stringReader(read, strings)
  const needs = offsetOf(segments, valuesOf(tag.versionNeeds)[0])
  const libc =
    needs === undefined ? undefined : highestLibc(versionNames(file, needs).map(stringAt))
  const loader = segments.find((one) => one.type === segmentType.loader)
  let directory: string | undefined
  return {
    arch,
    ...(libc === undefined ? {} : { libc }),
    ...(loader && { loader: stringReader(read, loader.offset)(0) }),
    needed: valuesOf(tag.needed).map(stringAt).filter(Boolean),
    searchPath: valuesOf(tag.rpath, tag.runpath)
      .flatMap((value) => stringAt(value).split(':'))
      .filter(Boolean)
      .slice(0, entriesMax)
      .map((entry) => entry.replace(/\$ORIGIN\b|\$\{ORIGIN\}/, () => (directory ??= origin())))
      .map((entry) => (entry.startsWith('/') ? resolve(entry) : entry)),
  }
}

interface ElfFile {
  readonly read: ReadBytes
  readonly wordBytes: 4 | 8
  readonly isLittle: boolean
}

/** Returns an unsigned field of a record, by default a word; 0 beyond the end of the file. */
type Fields = (at: number, size?: 2 | 4 | 8) => number

interface Segment {
  readonly type: number
  readonly offset: number
  readonly address: number
  readonly size: number
}

export function bytesAt({ read }: ElfFile, offset: number, length: number): Buffer {
  return Number.isSafeInteger(offset + length) ? read({ offset, length }) : Buffer.alloc(0)
}

export function recordAt(file: ElfFile, offset: number, length: number): Fields {
  const { wordBytes, isLittle } = file
  const bytes = bytesAt(file, offset, length)
  return (at, size = wordBytes) => {
    if (at + size > bytes.length) return 0
    if (size === 8) return Number(isLittle ? bytes.readBigUInt64LE(at) : bytes.readBigUInt64BE(at))
    return isLittle ? bytes.readUIntLE(at, size) : bytes.readUIntBE(at, size)
  }
}

function segmentsOf(file: ElfFile, header: Fields): readonly Segment[] {
  const word = file.wordBytes
  const size = word === 8 ? 56 : 32
  const count = Math.min(header(32 + 3 * word, 2), entriesMax)
  const table = recordAt(file, header(24 + word), count * size)
  return Array.from({ length: count }, (_, index) => ({
    type: table(index * size, 4),
    offset: table(index * size + word),
    address: table(index * size + 2 * word),
    size: table(index * size + 4 * word),
  }))
}

function dynamicEntries(
  file: ElfFile,
  segments: readonly Segment[],
): readonly { readonly tag: number; readonly value: number }[] {
  const dynamic = segments.find(({ type }) => type === segmentType.dynamic)
  if (!dynamic) return []
  const size = 2 * file.wordBytes
  const table = recordAt(file, dynamic.offset, Math.min(dynamic.size, entriesMax * size))
  const entries = []
  for (let at = 0; table(at) !== tag.end; at += size) {
    entries.push({ tag: table(at), value: table(at + file.wordBytes) })
  }
  return entries
}

function offsetOf(segments: readonly Segment[], wanted: number | undefined): number | undefined {
  if (wanted === undefined) return undefined
  const segment = segments.find(
    ({ type, address, size }) =>
      type === segmentType.load && wanted >= address && wanted < address + size,
  )
  return segment && wanted - segment.address + segment.offset
}

/** Returns the string offsets of the version names in the `Verneed` list at `start`. */
function versionNames(file: ElfFile, start: number): readonly number[] {
  const names: number[] = []
  let remaining = entriesMax
  for (let at = start; remaining-- > 0;) {
    const library = recordAt(file, at, 16)
    let next = at + library(8, 4)
    for (let count = library(2, 2); count > 0 && remaining-- > 0; count--) {
      const version = recordAt(file, next, 16)
      names.push(version(8, 4))
      next += version(12, 4)
    }
    if (library(12, 4) === 0) break
    at += library(12, 4)
  }
  return names
}

function highestLibc(names: readonly string[]): string | undefined {
  const numbered = /^GLIBC_(\d{1,3}\.\d{1,3})(?:\.\d+)?$/
  const versions = names.flatMap(
    (name) => namedVersions.get(name) ?? numbered.exec(name)?.[1] ?? [],
  )
  return versions.toSorted(compareVersions).at(-1)
}

/** The reader returns '' for an unterminated string, and after it has read its limit. */
function stringReader(read: ReadBytes, table: number): (index: number) => string {
  let remainingBytes = stringTableBytesMax
  return (index) => {
    const offset = table + index
    for (const length of [128, stringBytesMax]) {
      if (remainingBytes < length || !Number.isSafeInteger(offset + length)) break
      remainingBytes -= length
      const bytes = read({ offset, length })
      const end = bytes.indexOf(0)
      if (end >= 0) return bytes.toString('utf8', 0, end)
    }
    return ''
  }
}

/** Keeps the blocks that it has read, because the strings and records are close to each other. */
function blockReader(descriptor: number): ReadBytes {
  const blocks = new Map<number, Buffer>()
  const load: ReadBytes = ({ offset, length }) => {
    const bytes = Buffer.allocUnsafe(length)
    return bytes.subarray(0, readSync(descriptor, bytes, 0, length, offset))
  }
  return (range) => {
    const skipped = range.offset % blockBytes
    if (skipped + range.length > blockBytes) return load(range)
    const offset = range.offset - skipped
    const block = blocks.get(offset) ?? load({ offset, length: blockBytes })
    blocks.set(offset, block)
    return block.subarray(skipped, skipped + range.length)
  }
}

/** What binaries require of a host. */
export interface BinaryNeeds {
  readonly arch?: string
  readonly libc?: string
}

/** Binaries of another architecture than most, such as those of a cross compiler, are ignored. */
export function binaryNeeds(files: readonly (Elf | undefined)[]): BinaryNeeds {
  const byArch = Map.groupBy(
    files.flatMap((file) => file ?? []),
    ({ arch }) => arch,
  )
  const [most] = [...byArch].toSorted((a, b) => b[1].length - a[1].length)
  return most ? joinedNeeds(most[1]) : {}
}

export function joinedNeeds(all: readonly BinaryNeeds[]): BinaryNeeds {
  const arch = all.find((one) => one.arch !== undefined)?.arch
  const libc = all
    .flatMap((one) => one.libc ?? [])
    .toSorted(compareVersions)
    .at(-1)
  return { ...(arch !== undefined && { arch }), ...(libc !== undefined && { libc }) }
}
