// Provides reused buffers for one chunk each, which other threads can access without a copy.
//
// Invariant: a buffer is recycled only after its work has succeeded. After a failure another thread
// may still use it, so it is left to the garbage collector.

import { limits } from '../../protocol/base/limits.ts'
import { clock } from './clock.ts'

const freeMax = 24
const keptMs = 10_000
const free: Buffer[] = []
/** V8 does not count shared memory when it decides to collect. Untouched pages cost no memory. */
const ballast = new WeakMap<Buffer, Buffer>()
let [allocated, isWatched, wasUsed] = [0, false, false]

/** The buffer may contain the data of an earlier caller. */
export function takeSharedBuffer(): Buffer {
  if (free.length > 0) return free.pop()!
  const buffer = Buffer.from(new SharedArrayBuffer(limits.chunkBytes))
  if (++allocated > freeMax) ballast.set(buffer, Buffer.allocUnsafeSlow(buffer.length))
  return buffer
}

export function recycleSharedBuffer(buffer: Buffer): void {
  if (free.length < freeMax) free.push(buffer)
  wasUsed = true
  if (!isWatched) releaseWhenIdle()
}

function releaseWhenIdle(): void {
  ;[isWatched, wasUsed] = [wasUsed, false]
  if (isWatched) clock.deadline(keptMs).addEventListener('abort', releaseWhenIdle, { once: true })
  else free.length = 0
}

export function isShared(bytes: Uint8Array): boolean {
  return bytes.buffer instanceof SharedArrayBuffer
}

/** Like `target.set`, which is several times slower if either memory is shared. */
export function copyBytes(source: Uint8Array, target: Uint8Array, offset: number): void {
  if (source.length === 0) return
  const view = Buffer.from(target.buffer, target.byteOffset, target.length)
  view.fill(source, offset, offset + source.length)
}
