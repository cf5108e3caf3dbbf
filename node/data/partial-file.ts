// A file that is being downloaded in ranges, with a progress record that survives a restart [DATA-5].
//
// Invariants: each byte is written once, so the checksum covers what the file finally contains. The
// record never claims more than was written. After a reboot only its synced part is trusted.

import { constants } from 'node:fs'
import { open, readFile, rm, type FileHandle } from 'node:fs/promises'
import { sha256Hex } from '../../protocol/base/crypto.ts'
import { mebibyte } from '../../protocol/base/units.ts'
import type { Source } from '../../protocol/rules/jobs/data/data-list.ts'
import { Failure } from '../system/failure.ts'
import { createSha256 } from '../system/sha256.ts'
import { writeBuffers } from '../system/write-all.ts'
import { bootId } from './boot-id.ts'

/** The bytes from `start` up to `next` are in the file. `end` is exclusive. */
export interface Range {
  readonly start: number
  readonly end: number
  next: number
}

export interface PartialFile {
  readonly ranges: readonly Range[]
  bytesDone(): number
  /** Writes at `range.next` and advances it. Calls for one range must not overlap. */
  append(range: Range, buffers: readonly Buffer[]): Promise<void>
  /** Removes the record of a complete file. Returns the SHA-256 if the source is pinned by one. */
  finish(): Promise<string | undefined>
  close(): Promise<void>
}

export const connectionsMax = 4
const parallelAboveBytes = 64 * mebibyte
/** Short ranges complete the file from its start, so that hashing overlaps with the transfer. */
const rangeBytes = 32 * mebibyte
const rangesMax = 128
const recordAboveBytes = mebibyte
const syncEveryBytes = 32 * mebibyte

export async function openPartialFile(path: string, source: Source): Promise<PartialFile> {
  const ranges = splitRanges(source.size_bytes)
  const recordPath = `${path}.progress`
  const isRecorded = source.size_bytes > recordAboveBytes
  // Another URL may claim the same checksum, and its bytes must not be mixed with these.
  const identity = sha256Hex(JSON.stringify([source.url, source.offset, source.size_bytes]))
  const flags = constants.O_RDWR | constants.O_CREAT
  const file = await open(path, flags, 0o600)
  let record: FileHandle | undefined
  try {
    const { size } = await file.stat()
    if (isRecorded && size > 0) await restore(ranges, recordPath, { identity, size })
    const isResumed = ranges.some(({ start, next }) => next > start)
    if (isRecorded) record = await open(recordPath, isResumed ? flags : 'w', 0o600)
    if (size > 0 && !isResumed) await file.truncate(0)
  } catch (error) {
    await Promise.all([file.close(), record?.close()])
    throw error
  }

  const positions = (): number[] => ranges.map(({ next }) => next)
  let synced = ranges.map(({ start }) => start)
  let unsyncedBytes = 0
  let isClosing = false
  const saving = background(async () => {
    const numbers = [...positions(), ...synced].map((one) => String(one).padStart(16, '0'))
    await record?.write([identity, bootId(), ...numbers].join(' '), 0)
  })
  // Syncing during the transfer also shortens the final sync.
  const syncing = background(async () => {
    const written = positions()
    await file.datasync()
    synced = written
  })
  const hash = source.sha256 === undefined ? undefined : createSha256()
  let hashedBytes = 0
  let buffer: Buffer | undefined
  const hashing = background(async () => {
    for (;;) {
      const available = ranges.find(({ next, end }) => next < end)?.next ?? source.size_bytes
      if (!hash || isClosing || hashedBytes >= available) return
      buffer ??= Buffer.allocUnsafe(Math.min(2 * mebibyte, source.size_bytes))
      const length = Math.min(buffer.length, available - hashedBytes)
      const { bytesRead } = await file.read(buffer, 0, length, hashedBytes)
      if (bytesRead === 0) throw new Failure('EIO', 'the partial file was truncated')
      hash.update(buffer.subarray(0, bytesRead))
      hashedBytes += bytesRead
    }
  })

  return {
    ranges,
    bytesDone: () => ranges.reduce((sum, { start, next }) => sum + next - start, 0),
    async append(range, buffers) {
      const length = buffers.reduce((sum, one) => sum + one.length, 0)
      await writeBuffers(file, buffers, range.next)
      range.next += length
      unsyncedBytes += length
      if (unsyncedBytes >= syncEveryBytes) {
        unsyncedBytes = 0
        syncing.request()
      }
      saving.request()
      hashing.request()
    },
    async finish() {
      hashing.request()
      await Promise.all([hashing.idle(), saving.idle(), syncing.idle()])
      if (isRecorded) await rm(recordPath, { force: true })
      return hash?.hex()
    },
    async close() {
      isClosing = true
      await Promise.allSettled([hashing.idle(), saving.idle(), syncing.idle()])
      await Promise.all([file.close(), record?.close()])
    },
  }
}

function splitRanges(sizeBytes: number): Range[] {
  const rounds = Math.ceil(sizeBytes / (connectionsMax * rangeBytes))
  const count = sizeBytes > parallelAboveBytes ? Math.min(rangesMax, connectionsMax * rounds) : 1
  const step = Math.ceil(sizeBytes / count)
  return Array.from({ length: count }, (_, index) => ({
    start: index * step,
    next: index * step,
    end: Math.min(sizeBytes, (index + 1) * step),
  }))
}

/** Advances the ranges to the recorded positions, unless the record does not match the file. */
async function restore(
  ranges: readonly Range[],
  recordPath: string,
  file: { readonly identity: string; readonly size: number },
): Promise<void> {
  const text = await readFile(recordPath, 'latin1').catch(() => '')
  const [identity, boot, ...numbers] = text.split(' ')
  if (identity !== file.identity || numbers.length !== 2 * ranges.length) return
  const isSameBoot = boot !== '' && boot === bootId()
  const positions = numbers.slice(isSameBoot ? 0 : ranges.length).map(Number)
  for (const [index, range] of ranges.entries()) {
    const next = positions[index] ?? 0
    if (next > range.start && next <= Math.min(range.end, file.size)) range.next = next
  }
}

/** Runs `work` after each request, one run at a time. `idle` rejects if any run has failed. */
function background(work: () => Promise<void>): { request(): void; idle(): Promise<void> } {
  let last = Promise.resolve()
  let isQueued = false
  return {
    request() {
      if (isQueued) return
      isQueued = true
      last = last.then(() => {
        isQueued = false
        return work()
      })
      last.catch(() => {})
    },
    idle: () => last,
  }
}
