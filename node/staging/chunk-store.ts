// Stores the chunks of files by their hashes: `chunks/<2 hex>/<hash>`, one file a chunk, whole or
// absent.
//
// Invariants: a chunk appears by rename, after its hash was checked. It is checked again when it is
// read, unless this process did so minutes ago and the file is unchanged. A corrupt one is removed
// and counts as missing. So a power failure costs a transfer and never gives a wrong byte, and
// chunks need no sync. Their bytes stay within bytesMax. The garbage collection takes no chunk that
// an owner retains, that is in use, or that was used within the grace time. One process owns the
// directory.

import { statSync, unlinkSync } from 'node:fs'
import {
  constants,
  mkdir,
  open,
  readdir,
  rename,
  rm,
  stat,
  utimes,
  type FileHandle,
} from 'node:fs/promises'
import { join } from 'node:path'
import { assert } from '../../protocol/base/assert.ts'
import { sha256Hex } from '../../protocol/base/crypto.ts'
import { parseHash, type Hash } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import { divUp, formatBytes } from '../../protocol/base/units.ts'
import {
  chunkLength,
  chunksPerTreeMax,
  type ManifestFile,
} from '../../protocol/rules/jobs/manifest.ts'
import { clock } from '../system/clock.ts'
import { codeOf } from '../system/failure.ts'
import { openCheckedChunks, type CheckedChunks } from './checked-chunks.ts'
import { openChunkOwners } from './chunk-owners.ts'
import { readAll, writeAll } from './confined.ts'
import { inParallel, openBufferPool, type BufferPool } from './parallel.ts'
import type { KeepChunk, KeptChunk, ReadChunk, TouchChunk, TouchedChunk } from './small-chunks.ts'
import { spoolFull, StagingError, writeError } from './staging-error.ts'

export interface ChunkStoreOptions {
  readonly directory: string
  /** Most bytes in chunks. */
  readonly bytesMax: number
  /** How long a chunk that nobody retains stays after it was last asked about. Default one hour. */
  readonly graceMs?: number
  readonly now?: () => number
}

export interface ChunkStoreUsage {
  readonly bytes: number
  readonly bytesMax: number
  readonly chunks: number
  /** Chunks found corrupt, and removed, since the start. */
  readonly corrupt: number
}

export interface ChunkStore {
  /** Whether the chunk is here. Only reading it shows whether its bytes are right. */
  has(hash: Hash): Promise<boolean>
  /** The chunks (hash → length) that are not here, or have another length. */
  missing(chunks: ReadonlyMap<Hash, number>): Promise<Map<Hash, number>>
  /** The chunk's bytes, checked; undefined when missing or corrupt. */
  read(hash: Hash): Promise<Buffer | undefined>
  /** Many small chunks at a time. Of one that is not small, or not right, `read` knows more. */
  readSmall(hashes: readonly Hash[]): Promise<readonly (Uint8Array | undefined)[]>
  /** As `read`, into the beginning of `buffer` (limits.chunkBytes long); gives the length. */
  readInto(hash: Hash, buffer: Buffer): Promise<number | undefined>
  /** Where a retained chunk lies, for who reads it by himself and checks it. */
  fileOf(hash: Hash): string
  /** Frees room if this does not fit. @throws SPOOL_FULL if it still does not */
  demandRoom(sizeBytes: number): Promise<void>
  /** Stores a chunk. @throws CHUNK_MISMATCH, SPOOL_FULL */
  put(hash: Hash, bytes: Uint8Array): Promise<void>
  /** Stores a regular file's chunks. @throws FILE_CHANGED, SPOOL_FULL, PATH_REFUSED */
  addFile(source: string | FileHandle, path: string): Promise<ManifestFile>
  /** Keeps these chunks, beside those the owner has, until `release`. */
  retain(owner: string, hashes: Iterable<Hash>): Promise<void>
  /** Keeps only these of the owner's chunks. */
  narrow(owner: string, hashes: ReadonlySet<Hash>): Promise<void>
  release(owner: string): Promise<void>
  owners(): Promise<string[]>
  /** Removes chunks that no owner retains and that were not used within the grace time. */
  gc(): Promise<{ readonly chunks: number; readonly bytes: number }>
  usage(): ChunkStoreUsage
  /** From now on `keeper` looks for chunks and writes small ones, as long as it can. */
  keepSmallBy(keeper: SmallKeeper): void
  /** Chunk-sized buffers for all who stage files with this store. */
  readonly buffers: BufferPool
}

/** An answer of undefined: the store does it itself. */
export interface SmallKeeper {
  keep(request: KeepChunk): Promise<KeptChunk | undefined>
  touch(request: TouchChunk): Promise<TouchedChunk | undefined>
  /** Also undefined when it is missing, damaged or large. */
  read(request: ReadChunk): Promise<Uint8Array | undefined>
}

const graceMsDefault = 3_600_000
/** A chunk that is used often gets a new time only after this part of the grace time. */
const stampPart = 10
const stampedMax = 10_000
/** They travel to the thread for small files together. */
const touchedAtOnce = 512
const buffersCount = 4
/** Below this size an own buffer is cheaper than waiting for a lent one. */
const smallBytes = 64 * 1024
const noFollow = constants.O_RDONLY | constants.O_NOFOLLOW

export async function openChunkStore(options: ChunkStoreOptions): Promise<ChunkStore> {
  assert(options.bytesMax > 0, 'a chunk store has room')
  const store = new DirectoryChunkStore(options)
  await store.start()
  return store
}

interface Stamped {
  readonly size: number
  readonly ino: number
  readonly atMs: number
}

class DirectoryChunkStore implements ChunkStore {
  readonly buffers = openBufferPool({ count: buffersCount, bytes: limits.chunkBytes })
  readonly #options: ChunkStoreOptions
  readonly #now: () => number
  readonly #graceMs: number
  readonly #stampMs: number
  readonly #chunks: string
  readonly #partial: string
  readonly #owners: ReturnType<typeof openChunkOwners>
  #bytes = 0
  #count = 0
  #corrupt = 0
  #partialNumber = 0
  readonly #writing = new Map<Hash, Promise<void>>()
  /** Chunks that got a new time lately, the oldest first. They need no new one. */
  readonly #stamped = new Map<Hash, Stamped>()
  readonly #checked: CheckedChunks
  /** How many calls use a chunk now. */
  readonly #busy = new Map<Hash, number>()
  /** Chunks that were used while garbage is collected. */
  #spared: Set<Hash> | undefined
  #keeper: SmallKeeper | undefined
  #collecting: Promise<{ chunks: number; bytes: number }> | undefined

  constructor(options: ChunkStoreOptions) {
    this.#options = options
    this.#now = options.now ?? (() => clock.now())
    this.#checked = openCheckedChunks(this.#now)
    this.#graceMs = options.graceMs ?? graceMsDefault
    this.#stampMs = this.#graceMs / stampPart
    this.#chunks = join(options.directory, 'chunks')
    this.#partial = join(options.directory, 'partial')
    const directory = join(options.directory, 'owners')
    this.#owners = openChunkOwners({ directory, partial: this.#partial })
  }

  /** Removes what a crash left half-done and counts what there is. */
  async start(): Promise<void> {
    await rm(this.#partial, { recursive: true, force: true })
    for (const name of ['chunks', 'partial', 'owners']) {
      await mkdir(join(this.#options.directory, name), { recursive: true, mode: 0o700 })
    }
    await this.#eachChunk(async (_, path) => {
      this.#bytes += (await stat(path)).size
      this.#count++
    })
  }

  async has(hash: Hash): Promise<boolean> {
    return (await this.#touch(hash)) !== undefined
  }

  async missing(chunks: ReadonlyMap<Hash, number>): Promise<Map<Hash, number>> {
    const missing = new Map<Hash, number>()
    await inParallel(chunks, touchedAtOnce, async ([hash, length]) => {
      if ((await this.#touch(hash))?.size !== length) missing.set(hash, length)
    })
    return missing
  }

  async read(hash: Hash): Promise<Buffer | undefined> {
    return this.#readChecked(hash, (sizeBytes) => Buffer.allocUnsafeSlow(sizeBytes))
  }

  readSmall(hashes: readonly Hash[]): Promise<readonly (Uint8Array | undefined)[]> {
    return Promise.all(
      hashes.map((hash) =>
        this.#using(hash, async () => this.#keeper?.read({ path: this.fileOf(hash), hash })),
      ),
    )
  }

  async readInto(hash: Hash, buffer: Buffer): Promise<number | undefined> {
    const bytes = await this.#readChecked(hash, (sizeBytes) => buffer.subarray(0, sizeBytes))
    return bytes?.length
  }

  async demandRoom(sizeBytes: number): Promise<void> {
    if (!this.#fits(sizeBytes)) await this.gc()
    if (!this.#fits(sizeBytes)) throw this.#full(sizeBytes)
  }

  async put(hash: Hash, bytes: Uint8Array): Promise<void> {
    if (bytes.length === 0 || bytes.length > limits.chunkBytes || sha256Hex(bytes) !== hash) {
      const expected = `1 to ${limits.chunkBytes} bytes of hash ${hash}`
      throw new StagingError('CHUNK_MISMATCH', `expected ${expected}, got ${bytes.length} others`)
    }
    await this.#putChecked(hash, bytes)
  }

  async addFile(source: string | FileHandle, path: string): Promise<ManifestFile> {
    if (typeof source !== 'string') return this.#addHandle(source, path)
    // Not blocking: opening a fifo must not wait for a writer.
    const file = await open(source, noFollow | constants.O_NONBLOCK | constants.O_NOCTTY)
    try {
      return await this.#addHandle(file, path)
    } finally {
      await file.close()
    }
  }

  async retain(owner: string, hashes: Iterable<Hash>): Promise<void> {
    const all = [...hashes]
    for (const hash of all) this.#spared?.add(hash)
    try {
      await this.#owners.retain(owner, all)
    } catch (error) {
      throw writeError(error, this.#options.directory, all.length * 65)
    }
  }

  narrow(owner: string, hashes: ReadonlySet<Hash>): Promise<void> {
    return this.#owners.narrow(owner, hashes)
  }

  release(owner: string): Promise<void> {
    return this.#owners.release(owner)
  }

  owners(): Promise<string[]> {
    return this.#owners.list()
  }

  gc(): Promise<{ readonly chunks: number; readonly bytes: number }> {
    if (this.#collecting) return this.#collecting
    // From now on a chunk that is used or retained is spared. Earlier owners are read below.
    this.#spared = new Set()
    this.#collecting = this.#collect(this.#spared).finally(() => {
      this.#collecting = undefined
      this.#spared = undefined
    })
    return this.#collecting
  }

  usage(): ChunkStoreUsage {
    const bytesMax = this.#options.bytesMax
    return { bytes: this.#bytes, bytesMax, chunks: this.#count, corrupt: this.#corrupt }
  }

  keepSmallBy(keeper: SmallKeeper): void {
    this.#keeper = keeper
  }

  #fits(sizeBytes: number): boolean {
    return this.#bytes + sizeBytes <= this.#options.bytesMax
  }

  #full(sizeBytes: number): StagingError {
    const { bytesMax, directory } = this.#options
    const limit = `its ${formatBytes(bytesMax)} (${formatBytes(this.#bytes)} are taken)`
    return spoolFull(directory, { sizeBytes, limit })
  }

  fileOf(hash: Hash): string {
    return join(this.#chunks, hash.slice(0, 2), hash)
  }

  /** Protects a chunk from the garbage collection until `work` is over. */
  async #using<T>(hash: Hash, work: () => Promise<T>): Promise<T> {
    this.#spared?.add(hash)
    this.#busy.set(hash, (this.#busy.get(hash) ?? 0) + 1)
    try {
      return await work()
    } finally {
      const left = (this.#busy.get(hash) ?? 1) - 1
      if (left > 0) this.#busy.set(hash, left)
      else this.#busy.delete(hash)
      this.#spared?.add(hash)
    }
  }

  /** The chunk's file, with a new time; undefined when it is not here. */
  #touch(hash: Hash): Promise<{ size: number; ino: number } | undefined> {
    return this.#using(hash, async () => {
      const path = this.fileOf(hash)
      const atMs = this.#now()
      const stamped = this.#stamped.get(hash)
      if (stamped && Math.abs(atMs - stamped.atMs) < this.#stampMs) return stamped
      const known = await this.#keeper?.touch({ path, atMs })
      if (known?.size === -1) return undefined
      try {
        const { size, ino } = known ?? (await stat(path))
        if (!known) await utimes(path, atMs / 1000, atMs / 1000)
        this.#noteStamped(hash, { size, ino, atMs })
        return { size, ino }
      } catch (error) {
        if (codeOf(error) === 'ENOENT') return undefined
        throw error
      }
    })
  }

  #noteStamped(hash: Hash, stamped: Stamped): void {
    this.#stamped.delete(hash)
    this.#stamped.set(hash, stamped)
    const [oldest] = this.#stamped.keys()
    if (this.#stamped.size > stampedMax && oldest) this.#stamped.delete(oldest)
  }

  #readChecked(hash: Hash, room: (sizeBytes: number) => Buffer): Promise<Buffer | undefined> {
    return this.#using(hash, async () => {
      await this.#writing.get(hash)?.catch(() => undefined)
      let file: FileHandle
      try {
        file = await open(this.fileOf(hash), noFollow)
      } catch (error) {
        if (codeOf(error) === 'ENOENT') return undefined
        throw error
      }
      try {
        const found = await file.stat()
        const { size } = found
        const bytes = size > 0 && size <= limits.chunkBytes ? room(size) : undefined
        if (bytes && (await readAll(file, bytes, 0)) === size) {
          if (this.#checked.has(hash, found)) return bytes
          if (sha256Hex(bytes) === hash) {
            if (size > smallBytes) this.#checked.add(hash, found)
            return bytes
          }
        }
        this.#removeCorrupt(hash, found.ino)
        return undefined
      } finally {
        await file.close()
      }
    })
  }

  /** Synchronous, and only for this very file, because a good copy may have replaced it. */
  #removeCorrupt(hash: Hash, ino: number): void {
    const path = this.fileOf(hash)
    const found = statSync(path, { throwIfNoEntry: false })
    if (found?.ino !== ino) return
    unlinkSync(path)
    this.#stamped.delete(hash)
    this.#corrupt++
    this.#count--
    this.#bytes -= found.size
  }

  async #putChecked(hash: Hash, bytes: Uint8Array): Promise<void> {
    const begun = this.#writing.get(hash)
    if (begun) return begun
    const writing = this.#using(hash, () => this.#write(hash, bytes)).finally(() => {
      this.#writing.delete(hash)
    })
    this.#writing.set(hash, writing)
    return writing
  }

  /** False: nothing was done. */
  async #writeSmall(hash: Hash, bytes: Uint8Array): Promise<boolean> {
    const size = bytes.length
    const isKnown = this.#stamped.has(hash)
    if (!this.#keeper || isKnown || size > smallBytes || !this.#fits(size)) return false
    // Counted before it is written, as below.
    this.#bytes += size
    this.#count++
    const [path, atMs] = [this.fileOf(hash), this.#now()]
    const partial = join(this.#partial, String(this.#partialNumber++))
    // A part of a larger buffer would take all of that to the other thread.
    const own = size === bytes.buffer.byteLength ? bytes : new Uint8Array(bytes)
    const asked = { path, partial, bytes: own, atMs }
    const kept = await this.#keeper.keep(asked).catch(() => undefined)
    if (!kept?.isNew) {
      this.#bytes -= size
      this.#count--
    }
    if (kept) this.#noteStamped(hash, { size, ino: kept.ino, atMs })
    else await rm(partial, { force: true })
    return kept !== undefined
  }

  async #write(hash: Hash, bytes: Uint8Array): Promise<void> {
    if (await this.#writeSmall(hash, bytes)) return
    const found = await this.#touch(hash)
    if (found?.size === bytes.length) return
    if (found) this.#removeCorrupt(hash, found.ino)
    if (!this.#fits(bytes.length)) await this.demandRoom(bytes.length)
    if (!this.#fits(bytes.length)) throw this.#full(bytes.length)
    // Counted before they are written, so that chunks written together stay in the quota.
    this.#bytes += bytes.length
    this.#count++
    const partial = join(this.#partial, String(this.#partialNumber++))
    try {
      await writeFile(partial, bytes, this.#now())
      await this.#moveIn(partial, hash)
      this.#checked.add(hash, await stat(this.fileOf(hash)))
    } catch (error) {
      this.#bytes -= bytes.length
      this.#count--
      await rm(partial, { force: true })
      throw writeError(error, this.#options.directory, bytes.length)
    }
  }

  async #moveIn(partial: string, hash: Hash): Promise<void> {
    const path = this.fileOf(hash)
    try {
      await rename(partial, path)
    } catch (error) {
      if (codeOf(error) !== 'ENOENT') throw error
      await mkdir(join(this.#chunks, hash.slice(0, 2)), { recursive: true, mode: 0o700 })
      await rename(partial, path)
    }
  }

  async #addHandle(file: FileHandle, path: string): Promise<ManifestFile> {
    const before = await file.stat({ bigint: true })
    if (!before.isFile()) {
      throw new StagingError('PATH_REFUSED', `${path} is not a regular file; leave it out`)
    }
    const sizeBytes = Number(before.size)
    const sizeBytesMax = chunksPerTreeMax * limits.chunkBytes
    if (sizeBytes > sizeBytesMax) {
      const limit = `${formatBytes(sizeBytes)}, a tree takes ${formatBytes(sizeBytesMax)}`
      throw new StagingError('TREE_TOO_LARGE', `${path} has ${limit}`)
    }
    const chunks: Hash[] = []
    chunks.length = divUp(sizeBytes, limits.chunkBytes)
    const changed = new StagingError('FILE_CHANGED', `${path} changed while it was read; try again`)
    const add = async (index: number, buffer: Buffer): Promise<void> => {
      const bytes = buffer.subarray(0, chunkLength(sizeBytes, index))
      if ((await readAll(file, bytes, index * limits.chunkBytes)) < bytes.length) throw changed
      const hash = sha256Hex(bytes)
      await this.#putChecked(hash, bytes)
      chunks[index] = hash
    }
    await inParallel(chunks.keys(), 2, (index) =>
      sizeBytes <= smallBytes
        ? add(index, Buffer.allocUnsafe(sizeBytes))
        : this.buffers.lend((buffer) => add(index, buffer)),
    )
    const after = await file.stat({ bigint: true })
    if (after.size !== before.size || after.mtimeNs !== before.mtimeNs) throw changed
    return { path, executable: (before.mode & 0o100n) === 0n ? 0 : 1, sizeBytes, chunks }
  }

  async #collect(spared: Set<Hash>): Promise<{ chunks: number; bytes: number }> {
    const retained = await this.#owners.readAll()
    const removed = { chunks: 0, bytes: 0 }
    const untouchedSinceMs = this.#now() - this.#graceMs - this.#stampMs
    await this.#eachChunk(async (hash, path) => {
      if (retained.has(hash)) return
      const found = await stat(path).catch(ignoreAbsent)
      if (!found) return
      const { size, mtimeMs } = found
      if (mtimeMs > untouchedSinceMs || spared.has(hash) || this.#busy.has(hash)) return
      // Synchronous, so that no call can begin to use the chunk after the check.
      unlinkSync(path)
      this.#stamped.delete(hash)
      this.#bytes -= size
      this.#count--
      removed.bytes += size
      removed.chunks++
    })
    return removed
  }

  async #eachChunk(work: (hash: Hash, path: string) => Promise<void>): Promise<void> {
    for (const group of await readdir(this.#chunks)) {
      if (!/^[0-9a-f]{2}$/.test(group)) continue
      await inParallel(await readdir(join(this.#chunks, group)), 8, async (name) => {
        const hash = parseHash(name)
        if (hash && hash.startsWith(group)) await work(hash, join(this.#chunks, group, name))
      })
    }
  }
}

function ignoreAbsent(error: unknown): undefined {
  if (codeOf(error) !== 'ENOENT') throw error
}

async function writeFile(path: string, bytes: Uint8Array, atMs: number): Promise<void> {
  const file = await open(path, 'wx', 0o600)
  try {
    await writeAll(file, bytes, 0)
    // A clock that counts in ticks would give the same time to a change right after this.
    await file.utimes(atMs / 1000, atMs / 1000)
  } finally {
    await file.close()
  }
}
