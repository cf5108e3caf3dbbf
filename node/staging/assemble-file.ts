// Assembles files of a tree outside the chunk store. Chunks that this site lacks are fetched directly
// into the files, so that their bytes are written only once. Files that wait together share one fetch.
//
// Invariant: every chunk is verified before it is written. The part of a file that an interrupted
// attempt has left is verified again, and only the rest is fetched.

import { constants, open, type FileHandle } from 'node:fs/promises'
import type { Hash } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import { chunkLength, type ManifestFile } from '../../protocol/rules/jobs/manifest.ts'
import { orAborted } from '../system/waiting.ts'
import { writeAll } from '../system/write-all.ts'
import { hashChunk } from '../web/chunk-hash.ts'
import type { ChunkStore } from './chunk-store.ts'
import { readAll, writeSparse } from './confined.ts'
import { quoted, StagingError } from './staging-error.ts'
import { fetchInto, type ChunkSink, type ChunkTransfer } from './transfer.ts'

type LocalChunks = Pick<ChunkStore, 'buffers' | 'readInto'>
type Peer = Pick<ChunkTransfer, 'source' | 'scope'>

interface Assembly {
  readonly file: ManifestFile
  readonly path: string
  readonly signal: AbortSignal
  readonly onBytes: (bytesDone: number) => void
}

/** @throws CHUNK_MISSING, the errors of `fetchTree`, and those of the file system */
export type Assemble = (assembly: Assembly) => Promise<void>

/** The indexes of the chunks that a file still lacks, by hash. */
type Pending = Map<Hash, number[]>

interface WaitingFile {
  readonly lengths: ReadonlyMap<Hash, number>
  /** Fires when the file needs no further chunk. */
  readonly ended: AbortSignal
  write(hash: Hash, bytes: Uint8Array): Promise<void>
  fail(error: unknown): void
}

/** @param peer undefined if this site has the entire tree */
export function openAssembler(local: LocalChunks, peer: Peer | undefined): Assemble {
  const waiting: WaitingFile[] = []
  let fetched = Promise.resolve()
  return async ({ file, path, signal, onBytes }) => {
    await using handle = await open(path, constants.O_RDWR | constants.O_CREAT, 0o600)
    const { size: earlierBytes } = await handle.stat()
    const pending = await wrongChunks(handle, file, { buffers: local.buffers, signal })
    const lengthOf = (indexes: readonly number[]): number =>
      chunkLength(file.sizeBytes, indexes[0]!)
    let bytesDone = file.sizeBytes
    for (const indexes of pending.values()) bytesDone -= indexes.length * lengthOf(indexes)
    const write = async (hash: Hash, bytes: Uint8Array): Promise<void> => {
      for (const index of pending.get(hash) ?? []) {
        const offset = index * limits.chunkBytes
        await (offset < earlierBytes ? writeAll : writeSparse)(handle, bytes, offset)
        bytesDone += bytes.length
      }
      pending.delete(hash)
    }
    for (const [hash, indexes] of pending) {
      signal.throwIfAborted()
      await local.buffers.lend(async (buffer) => {
        const length = await local.readInto(hash, buffer)
        if (length === lengthOf(indexes)) await write(hash, buffer.subarray(0, length))
      })
    }
    onBytes(bytesDone)
    if (pending.size > 0) {
      const what = `a chunk of ${quoted(file.path)} is not in the spool`
      if (!peer) throw new StagingError('CHUNK_MISSING', what)
      const [done, ending] = [Promise.withResolvers<void>(), new AbortController()]
      waiting.push({
        lengths: new Map([...pending].map(([hash, indexes]) => [hash, lengthOf(indexes)])),
        ended: ending.signal,
        fail: done.reject,
        async write(hash, bytes) {
          await write(hash, bytes)
          onBytes(bytesDone)
          if (pending.size === 0) done.resolve()
        },
      })
      fetched = fetched.then(() => fetchFiles(peer, waiting.splice(0)))
      await orAborted(done.promise, signal).finally(() => ending.abort())
    }
    // The file may end with a hole.
    await handle.truncate(file.sizeBytes)
  }
}

/** Returns the chunks of `file` that the open file lacks. */
export async function wrongChunks(
  handle: FileHandle,
  file: ManifestFile,
  { buffers, signal }: Pick<ChunkStore, 'buffers'> & { readonly signal: AbortSignal },
): Promise<Pending> {
  const { size } = await handle.stat()
  const pending: Pending = new Map()
  for (const [index, hash] of file.chunks.entries()) {
    signal.throwIfAborted()
    const [offset, length] = [index * limits.chunkBytes, chunkLength(file.sizeBytes, index)]
    const isPresent =
      offset + length <= size &&
      (await buffers.lend(async (buffer) => {
        const bytes = buffer.subarray(0, length)
        return (
          (await readAll(handle, bytes, offset)) === length && (await hashChunk(bytes)) === hash
        )
      }))
    if (!isPresent) (pending.get(hash) ?? pending.set(hash, []).get(hash)!).push(index)
  }
  return pending
}

/** Reports each error to the files that it concerns, and never rejects. */
async function fetchFiles(peer: Peer, all: readonly WaitingFile[]): Promise<void> {
  const files = new Set(all.filter(({ ended }) => !ended.aborted))
  if (files.size === 0) return
  const [lengths, wanting] = [new Map<Hash, number>(), new Map<Hash, WaitingFile[]>()]
  const abandoned = new AbortController()
  for (const file of files) {
    for (const [hash, length] of file.lengths) {
      lengths.set(hash, length)
      ;(wanting.get(hash) ?? wanting.set(hash, []).get(hash)!).push(file)
    }
    file.ended.addEventListener('abort', () => {
      files.delete(file)
      // A complete fetch ends by itself, and keeps its connections.
      if (files.size === 0 && wanting.size > 0) abandoned.abort()
    })
  }
  const wantedBy = (hash: Hash): WaitingFile[] =>
    wanting.get(hash)?.filter((file) => files.has(file)) ?? []
  const store: ChunkSink = {
    has: async (hash) => wantedBy(hash).length === 0,
    missing: async (chunks) => new Map([...chunks].filter(([hash]) => wantedBy(hash).length > 0)),
    // The caller has reserved the space.
    requireSpace: async () => undefined,
    async put(hash, bytes) {
      if ((await hashChunk(bytes)) !== hash)
        throw new StagingError('CHUNK_MISMATCH', `the data does not match chunk ${hash}`)
      const receivers = wantedBy(hash)
      wanting.delete(hash)
      for (const one of receivers) await one.write(hash, bytes).catch(one.fail)
    },
  }
  await fetchInto({ ...peer, store, signal: abandoned.signal }, lengths, undefined).catch(
    (error: unknown) => {
      for (const file of files) file.fail(error)
    },
  )
}
