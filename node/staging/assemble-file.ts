// Assembles one file of a tree outside the chunk store. Chunks that the store lacks are fetched
// directly into the file, so that its bytes are written only once.
//
// Invariant: every chunk is verified before it is written. The part of the file that an interrupted
// attempt has left is verified again, and only the rest is fetched.

import { constants, open, type FileHandle } from 'node:fs/promises'
import type { Hash } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import { chunkLength, type ManifestFile } from '../../protocol/rules/jobs/manifest.ts'
import { hashChunk } from '../web/chunk-hash.ts'
import type { ChunkStore } from './chunk-store.ts'
import { readAll, writeAll } from './confined.ts'
import { quoted, StagingError, writeError } from './staging-error.ts'
import { fetchInto, type ChunkSink, type ChunkTransfer } from './transfer.ts'

export interface AssembleOptions {
  readonly file: ManifestFile
  readonly path: string
  readonly store: ChunkStore
  /** Undefined if the store has the entire tree. */
  readonly peer: Pick<ChunkTransfer, 'source' | 'scope'> | undefined
  readonly signal: AbortSignal
  readonly onBytes: (bytesDone: number) => void
}

/** The indexes of the chunks that the file still lacks, by hash. */
type Pending = Map<Hash, number[]>

/** @throws CHUNK_MISSING, and the errors of `fetchTree` */
export async function assembleFile(options: AssembleOptions): Promise<void> {
  const { file, path, store, peer, signal } = options
  await using handle = await open(path, constants.O_RDWR | constants.O_CREAT, 0o600)
  const pending = await pendingChunks(handle, options)
  const lengthOf = (indexes: readonly number[]): number => chunkLength(file.sizeBytes, indexes[0]!)
  let bytesDone = file.sizeBytes
  for (const indexes of pending.values()) bytesDone -= indexes.length * lengthOf(indexes)
  const write = async (hash: Hash, bytes: Uint8Array): Promise<void> => {
    for (const index of pending.get(hash) ?? []) {
      await writeAll(handle, bytes, index * limits.chunkBytes).catch((error: unknown) => {
        throw writeError(error, path, file.sizeBytes)
      })
      bytesDone += bytes.length
    }
    pending.delete(hash)
  }
  for (const [hash, indexes] of pending) {
    signal.throwIfAborted()
    await store.buffers.lend(async (buffer) => {
      const length = await store.readInto(hash, buffer)
      if (length === lengthOf(indexes)) await write(hash, buffer.subarray(0, length))
    })
  }
  options.onBytes(bytesDone)
  if (pending.size === 0) return
  if (!peer) {
    throw new StagingError('CHUNK_MISSING', `a chunk of ${quoted(file.path)} is not in the spool`)
  }
  const chunks = new Map([...pending].map(([hash, indexes]) => [hash, lengthOf(indexes)]))
  const transfer = { ...peer, signal, store: sinkOf(pending, write) }
  await fetchInto(transfer, chunks, () => options.onBytes(bytesDone))
}

async function pendingChunks(
  handle: FileHandle,
  { file, store, signal }: AssembleOptions,
): Promise<Pending> {
  const { size } = await handle.stat()
  const pending: Pending = new Map()
  for (const [index, hash] of file.chunks.entries()) {
    signal.throwIfAborted()
    const [offset, length] = [index * limits.chunkBytes, chunkLength(file.sizeBytes, index)]
    const isPresent =
      offset + length <= size &&
      (await store.buffers.lend(async (buffer) => {
        const bytes = buffer.subarray(0, length)
        return (
          (await readAll(handle, bytes, offset)) === length && (await hashChunk(bytes)) === hash
        )
      }))
    if (isPresent) continue
    const indexes = pending.get(hash)
    if (indexes) indexes.push(index)
    else pending.set(hash, [index])
  }
  return pending
}

function sinkOf(
  pending: Pending,
  write: (hash: Hash, bytes: Uint8Array) => Promise<void>,
): ChunkSink {
  return {
    has: async (hash) => !pending.has(hash),
    missing: async (chunks) => new Map([...chunks].filter(([hash]) => pending.has(hash))),
    // The caller has reserved the space.
    requireSpace: async () => undefined,
    async put(hash, bytes) {
      if ((await hashChunk(bytes)) === hash) return write(hash, bytes)
      throw new StagingError('CHUNK_MISMATCH', `the data does not match chunk ${hash}`)
    },
  }
}
