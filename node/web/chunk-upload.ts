// Uploads the input chunks that a site lacks: large chunks individually, and small ones in bundles.
// The command line, the console and gateway sites use it, so it must also run in a browser.
//
// Invariant: only the caller's own chunks are read, whatever the site reports as missing.

import {
  bundleBytesMax,
  bundleChunksMax,
  bundledBytesMax,
  bundleHeaderBytes,
  type MissingChunks,
} from '../../protocol/api/chunk-bundle.ts'
import { inParallel } from '../system/parallel.ts'
import { openUploadWindow, type Pause } from './upload-window.ts'

/** The requests to a site. An error of the API must have the API's `code`. */
export interface ChunkTarget<Content> {
  findMissing(hashes: readonly string[]): Promise<MissingChunks>
  put(hash: string, content: Content): Promise<void>
  putBundle(contents: readonly Content[]): Promise<void>
}

interface ChunkUpload<Hash, Content> {
  readonly target: ChunkTarget<Content>
  sizeOf(hash: Hash): number
  /**
   * Reads the chunks of one request and passes them to `send`. It may repeat `send`, explain its
   * error, and reuse the memory afterwards.
   */
  read(hashes: readonly Hash[], send: (contents: Content[]) => Promise<void>): Promise<void>
  /** The maximum number of requests in progress. Each has at most `limits.chunkBytes`. */
  readonly concurrency: number
  /** Waits before a request is repeated because the site is busy. Without it, the upload fails. */
  readonly pause?: Pause
  /** Called before the first chunk is sent. It may throw. */
  onStart?(size: { readonly totalBytes: number; readonly bytesFree: number }): void
  onProgress?(sentBytes: number, totalBytes: number): void
}

const hashesPerRequest = 4_096

/** Uploads the chunks among `hashes` that the site lacks, and returns the number of bytes sent. */
export async function uploadChunks<Hash extends string, Content>(
  hashes: readonly Hash[],
  upload: ChunkUpload<Hash, Content>,
): Promise<number> {
  const { target } = upload
  const inWindow = openUploadWindow(upload.concurrency, upload.pause)
  const bytesOf = (some: readonly Hash[]): number =>
    some.reduce((sum, hash) => sum + upload.sizeOf(hash), 0)
  const { missing, bytesFree } = await inWindow(() => findMissingChunks(hashes, target))
  const totalBytes = bytesOf(missing)
  upload.onStart?.({ totalBytes, bytesFree })
  let sentBytes = 0
  const send = (group: readonly Hash[]): Promise<void> =>
    upload.read(group, (contents) =>
      group.length > 1 ? target.putBundle(contents) : target.put(group[0]!, contents[0]!),
    )
  // The chunks that were hashed last are the most likely to be in the page cache.
  const groups = groupIntoRequests(missing, upload).toReversed()
  await inParallel(groups, upload.concurrency, async (group) => {
    await inWindow(() => send(group))
    sentBytes += bytesOf(group)
    upload.onProgress?.(sentBytes, totalBytes)
  })
  return sentBytes
}

/** Returns those of `hashes` that the site lacks, and how many more bytes it accepts. */
export async function findMissingChunks<Hash extends string>(
  hashes: readonly Hash[],
  target: Pick<ChunkTarget<never>, 'findMissing'>,
): Promise<{ readonly missing: Hash[]; readonly bytesFree: number }> {
  const missing: Hash[] = []
  let bytesFree = Infinity
  for (let at = 0; at < hashes.length; at += hashesPerRequest) {
    const requested = hashes.slice(at, at + hashesPerRequest)
    const response = await target.findMissing(requested)
    const named = new Set(response.missing)
    missing.push(...requested.filter((hash) => named.has(hash)))
    bytesFree = response.bytesFree ?? bytesFree
  }
  return { missing, bytesFree }
}

function groupIntoRequests<Hash>(
  hashes: readonly Hash[],
  chunks: { sizeOf(hash: Hash): number },
): Hash[][] {
  const groups: Hash[][] = []
  let [bundle, freeBytes]: [Hash[], number] = [[], 0]
  for (const hash of hashes) {
    const sizeBytes = chunks.sizeOf(hash)
    if (sizeBytes > bundledBytesMax) {
      groups.push([hash])
      continue
    }
    if (bundleHeaderBytes + sizeBytes > freeBytes || bundle.length === bundleChunksMax) {
      ;[bundle, freeBytes] = [[], bundleBytesMax]
      groups.push(bundle)
    }
    bundle.push(hash)
    freeBytes -= bundleHeaderBytes + sizeBytes
  }
  return groups
}
