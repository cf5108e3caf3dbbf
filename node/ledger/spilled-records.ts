// Stores a table that grows with the ledger in bounded memory. Live and recently used records are
// in memory. The others are spilled to a temporary file until an entry refers to them again.
//
// Invariants: memory contains the live records, at most `recordsMax` others, and one fixed-size
// offset table. A read returns the most recent write, wherever it is stored. The file is unlinked
// as soon as it is opened, so it is removed even after a crash.

import { closeSync, openSync, readSync, unlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Spill } from '../../protocol/accounting/verify/verify-log.ts'
import { assert } from '../../protocol/base/assert.ts'
import { compareBytes } from '../../protocol/base/ids.ts'
import { pack, unpack } from '../../protocol/base/record.ts'
import type { Records } from '../../protocol/rules/audit/replay-tables.ts'
import { writeAllSync } from '../system/write-all.ts'

export interface DiskSpill extends Spill {
  /** Returns the number of bytes written to disk. */
  spilledBytes(): number
}

interface SpillOptions {
  /** Maximum number of dead records per table that stay in memory. */
  readonly recordsMax?: number
  readonly directory?: string
}

export function openSpill(options: SpillOptions = {}): DiskSpill {
  const { recordsMax = 8_192, directory = tmpdir() } = options
  const files: SpillFile[] = []
  return {
    recordsOf(_, isDead) {
      if (!isDead) return new Map<string, unknown>()
      const file = openSpillFile(directory)
      files.push(file)
      return spilledRecords(file, isDead, recordsMax)
    },
    spilledBytes: () => files.reduce((sum, file) => sum + file.size(), 0),
    close() {
      for (const file of files.splice(0)) file.close()
    },
  }
}

function spilledRecords(
  file: SpillFile,
  isDead: (value: unknown) => boolean,
  recordsMax: number,
): Records {
  const live = new Map<string, unknown>()
  // Two generations: an access moves a record to the young one, and the old one is evicted at once.
  let young = new Map<string, unknown>()
  let old = new Map<string, unknown>()
  /** Keys in either generation whose latest value is already in the file. */
  const clean = new Set<string>()
  const cache = (key: string, value: unknown): void => {
    young.set(key, value)
    if (young.size * 2 < recordsMax) return
    const leaving: (readonly [string, unknown])[] = []
    for (const record of old) {
      if (young.has(record[0])) continue
      if (!clean.delete(record[0])) leaving.push(record)
    }
    file.write(leaving)
    old = young
    young = new Map()
  }
  return {
    get(key) {
      const found = live.get(key) ?? young.get(key)
      if (found !== undefined) return found
      const older = old.get(key)
      if (older !== undefined) {
        cache(key, older)
        return older
      }
      const text = file.read(key)
      if (text === undefined) return undefined
      const value = unpack(text)
      clean.add(key)
      cache(key, value)
      return value
    },
    set(key, value) {
      if (!isDead(value)) return live.set(key, value)
      live.delete(key)
      clean.delete(key)
      cache(key, value)
      return value
    },
    delete(key) {
      assert(live.delete(key), 'only live records are deleted')
    },
    entries: () => live.entries(),
    get size() {
      return live.size
    },
    *dead(retains) {
      const cached = new Map([...old, ...young])
      file.write([...cached].filter(([key]) => !clean.has(key)))
      for (const each of [old, young, clean]) each.clear()
      yield* file.compact((key, value) => !live.has(key) && retains(key, value))
    },
  }
}

interface SpillFile {
  write(records: readonly (readonly [string, unknown])[]): void
  /** Returns the value most recently written for `key`. */
  read(key: string): string | undefined
  /**
   * Yields the latest value of each key that satisfies `retains`, in byte order. Deletes each other
   * key and yields undefined for it. The file cannot be used until the iteration has ended.
   */
  compact(
    retains: (key: string, value: unknown) => boolean,
  ): Iterable<readonly [string, unknown] | undefined>
  size(): number
  close(): void
}

interface SpilledRecord {
  readonly key: string
  readonly text: string
  /** Offset of the previous record in the same bucket. */
  readonly before: number
}

const bucketsMax = 1 << 17
const headerBytes = 16
const firstReadBytes = 1_024
const writeBatchSize = 1_024

function openSpillFile(directory: string): SpillFile {
  let file = openBuckets(directory)
  return {
    write: (records) => file.write(records.map(([key, value]) => ({ key, text: pack(value) }))),
    read(key) {
      for (const record of file.chain(bucketOf(key))) if (record.key === key) return record.text
      return undefined
    },
    *compact(retains) {
      if (file.size() === 0) return
      const before = file
      file = openBuckets(directory)
      const retained: Packed[] = []
      try {
        for (let bucket = 0; bucket < bucketsMax; bucket++) {
          const newest = new Map<string, string>()
          for (const { key, text } of before.chain(bucket)) {
            if (!newest.has(key)) newest.set(key, text)
          }
          for (const [key, text] of [...newest].sort(([a], [b]) => compareBytes(a, b))) {
            const value = unpack(text)
            const isRetained = retains(key, value)
            if (isRetained) retained.push({ key, text })
            if (retained.length === writeBatchSize) file.write(retained.splice(0))
            yield isRetained ? [key, value] : undefined
          }
        }
        file.write(retained)
      } finally {
        before.close()
      }
    },
    size: () => file.size(),
    close: () => file.close(),
  }
}

type Packed = Pick<SpilledRecord, 'key' | 'text'>

interface Buckets extends Pick<SpillFile, 'size' | 'close'> {
  write(records: readonly Packed[]): void
  /** Yields the records of a bucket, newest first. */
  chain(bucket: number): Iterable<Packed>
}

/**
 * Opens an append-only file in which each record links to the previous one in its bucket. The
 * offset of each bucket's latest record is in memory.
 */
function openBuckets(directory: string): Buckets {
  let descriptor = -1
  let size = 0
  let newest = new Float64Array()
  const open = (): void => {
    const path = join(directory, `gridnode-audit-${process.pid}-${spillFiles++}`)
    descriptor = openSync(path, 'wx+', 0o600)
    unlinkSync(path)
    newest = new Float64Array(bucketsMax).fill(-1)
  }
  const recordAt = (offset: number): SpilledRecord => {
    const first = Buffer.allocUnsafe(Math.min(firstReadBytes, size - offset))
    readFully(descriptor, first, offset)
    const [keyEnd, end] = [headerBytes + first.readUInt32LE(0), headerBytes + first.readUInt32LE(4)]
    const bytes = end <= first.length ? first : Buffer.allocUnsafe(end)
    if (bytes !== first) readFully(descriptor, bytes, offset)
    return {
      key: bytes.toString('utf8', headerBytes, keyEnd),
      text: bytes.toString('utf8', keyEnd, end),
      before: bytes.readDoubleLE(8),
    }
  }
  return {
    write(packed) {
      if (packed.length === 0) return
      if (descriptor < 0) open()
      const lengths = packed.map(
        ({ key, text }) => Buffer.byteLength(key) + Buffer.byteLength(text),
      )
      const bytes = Buffer.allocUnsafe(lengths.reduce((sum, one) => sum + headerBytes + one, 0))
      const from = size
      for (const { key, text } of packed) {
        const start = size - from
        const keyBytes = bytes.write(key, start + headerBytes)
        const length = keyBytes + bytes.write(text, start + headerBytes + keyBytes)
        const bucket = bucketOf(key)
        bytes.writeUInt32LE(keyBytes, start)
        bytes.writeUInt32LE(length, start + 4)
        bytes.writeDoubleLE(newest[bucket] as number, start + 8)
        newest[bucket] = size
        size += headerBytes + length
      }
      writeAllSync(descriptor, bytes, from)
    },
    *chain(bucket) {
      for (let offset = newest[bucket] ?? -1; offset >= 0;) {
        const record = recordAt(offset)
        yield record
        offset = record.before
      }
    },
    size: () => size,
    close() {
      if (descriptor >= 0) closeSync(descriptor)
      descriptor = -1
    },
  }
}

/** Sequence number for unique file names within a process. */
let spillFiles = 0

function readFully(descriptor: number, bytes: Buffer, position: number): void {
  for (let at = 0; at < bytes.length;) {
    const read = readSync(descriptor, bytes, at, bytes.length - at, position + at)
    assert(read > 0, 'the temporary file contains everything written to it')
    at += read
  }
}

/**
 * Returns the first 17 bits of a hexadecimal key. Sids are uniformly distributed, and the buckets
 * are in the byte order of their keys, even of malformed ones.
 */
function bucketOf(key: string): number {
  let prefix = 0
  for (let at = 0; at < 5; at++) {
    const character = key[at] ?? ' '
    const digit = '0123456789abcdef'.indexOf(character)
    const next = digit >= 0 ? digit : character < '0' ? 0 : character < 'a' ? 10 : 16
    prefix += next * 16 ** (4 - at)
    if (digit < 0) break
  }
  return Math.min(bucketsMax - 1, prefix >> 3)
}
