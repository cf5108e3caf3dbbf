// Stores file chunks by hash: small ones in the site's database, and the others in files. Owners,
// reference counts and totals are in the database too, so neither startup nor garbage collection
// visits a retained chunk.
//
// Invariants: a chunk is verified before it is stored, and a corrupt one is removed and treated as
// missing. The total size stays within bytesMax, and the disk keeps its reserve. Garbage collection
// never removes a chunk that is retained or was used within the grace period. Every change is
// durable with the next `commit`, or within a second. One process owns the directory.

import { rmSync, statSync } from 'node:fs'
import { stat, type FileHandle } from 'node:fs/promises'
import { sha256Hex } from '../../protocol/base/crypto.ts'
import type { Hash } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import type { Write } from '../../protocol/base/tables.ts'
import { formatBytes } from '../../protocol/base/units.ts'
import type { ChunkRecord } from '../../protocol/machine/model/spool-records.ts'
import type { ManifestFile } from '../../protocol/rules/jobs/manifest.ts'
import { codeOf, ignoreAbsent } from '../system/failure.ts'
import { inParallel } from '../system/parallel.ts'
import { hashChunk } from '../web/chunk-hash.ts'
import { openBufferPool, type BufferPool } from './buffer-pool.ts'
import type { DiskReserve } from './disk-reserve.ts'
import { spoolBytesMin } from './space/default-limits.ts'
import { splitFile } from './split-file.ts'
import type { SmallChunkWorker } from './spool/chunk-files.ts'
import { openChunkHolders, type ChunkHolders } from './spool/chunk-holders.ts'
import { isInDatabase, isInFile } from './spool/chunk-index.ts'
import type { ReleaseOptions } from './spool/chunk-owners.ts'
import { collectGarbage, type Removed } from './spool/collect-garbage.ts'
import { writeKeptSince } from './spool/kept-since.ts'
import { openSpoolParts, type OpenedParts, type SpoolOptions } from './spool/open-spool.ts'
import { adoptFile, markClosed } from './spool/reconcile.ts'
import { spoolFull, StagingError } from './staging-error.ts'

export interface ChunkStoreUsage {
  readonly bytes: number
  readonly bytesMax: number
  readonly chunks: number
  /** Number of corrupt chunks found and removed since startup. */
  readonly corrupt: number
}

export interface ChunkStore {
  /** Returns whether the chunk exists. Its contents are verified only when it is read. */
  has(hash: Hash): Promise<boolean>
  /** Returns the chunks (hash → length) that are missing or have a different length. */
  missing(chunks: ReadonlyMap<Hash, number>): Promise<Map<Hash, number>>
  /** Returns the chunk's verified bytes, or undefined if it is missing or corrupt. */
  read(hash: Hash): Promise<Buffer | undefined>
  /** Reads many small chunks. For an undefined result, the caller must fall back to `read`. */
  readSmall(hashes: readonly Hash[]): Promise<readonly (Uint8Array | undefined)[]>
  /** Like `read`, but fills `buffer` (limits.chunkBytes long) and returns the length [BULK-5]. */
  readInto(hash: Hash, buffer: Buffer, isForPeer?: boolean): Promise<number | undefined>
  /** Returns the bytes of a retained chunk, or the path of a file that the caller must verify. */
  sourceOf(hash: Hash, sizeBytes: number): Promise<Uint8Array | string>
  /** Collects garbage if this size does not fit. @throws SPOOL_FULL if it still does not */
  requireSpace(sizeBytes: number): Promise<void>
  /** Stores a chunk. @throws CHUNK_MISMATCH, SPOOL_FULL */
  put(hash: Hash, bytes: Uint8Array): Promise<void>
  /**
   * Stores a regular file's chunks, which is faster if they are the `likely` ones.
   * @throws FILE_CHANGED, SPOOL_FULL, PATH_REFUSED
   */
  addFile(
    source: string | FileHandle,
    path: string,
    likely?: readonly Hash[],
  ): Promise<ManifestFile>
  /** Retains chunks for the owner until `release`. Returns the size of those that had no owner. */
  retain(owner: string, hashes: Iterable<Hash>): Promise<number>
  /** Releases all of the owner's chunks except these. */
  narrow(owner: string, hashes: ReadonlySet<Hash>): Promise<void>
  release(owner: string, options?: ReleaseOptions): Promise<void>
  /** With `count`, successive calls cycle through the owners in groups of this size. */
  owners(count?: number): Promise<string[]>
  /** Removes chunks that no owner retains and that were not used within the grace period. */
  gc(): Promise<Removed>
  /** Like `gc`, but only for discarded chunks, and the oldest ones beyond `unownedMax`. */
  trim(unownedMax: number, signal?: AbortSignal): Promise<void>
  usage(): ChunkStoreUsage
  /** [SPACE-9] Returns whether the file of a retained chunk was found missing within the last day. */
  hasLostChunks(): boolean
  /** Returns the size of the chunks that garbage collection cannot remove. */
  retainedBytes(): number
  /** Every chunk that was used after this time is still stored, unless it was discarded. */
  keptSinceEpochMs(): number
  /** Delegates the I/O of small files to `worker`, while it is available. */
  useSmallChunkWorker(worker: SmallChunkWorker): void
  /** Chunk-sized buffers, shared by all staging that uses this store. */
  readonly buffers: BufferPool
  readonly disk: DiskReserve
  readonly holders: ChunkHolders
  /** Commits the store's changes together with `writes`, which may depend on them. */
  commit(writes: readonly Write[]): Promise<void>
  /** Call it before the database is closed. */
  close(): Promise<void>
}

/** [EXPORT-5] */
export const siteLayersOwner = 'site-layers'
export const graceMsDefault = 3_600_000
/** A chunk up to this size is stored in the database. As a file it would occupy a whole block. */
const recordBytesMax = 4_096
/** A chunk's timestamp is refreshed at most this many times per grace period. */
const stampsPerGrace = 10
const lookupConcurrency = 256
const buffersCount = 8

export type ChunkStoreOptions = SpoolOptions

export async function openChunkStore(options: ChunkStoreOptions): Promise<ChunkStore> {
  return new Spool(options, await openSpoolParts(options))
}

class Spool implements ChunkStore {
  readonly buffers = openBufferPool({ count: buffersCount, bytes: limits.chunkBytes })
  readonly disk: DiskReserve
  readonly holders: ChunkHolders
  readonly #registration: Disposable
  readonly #parts: OpenedParts
  readonly #bytesMax: number
  readonly #graceMs: number
  readonly #stampMs: number
  readonly #writing = new Map<Hash, Promise<void>>()
  /** Counting a chunk before it is written keeps concurrent writes within the quota. */
  #writingBytes = 0
  #corrupt = 0
  #lostEpochMs = -Infinity
  #keptSinceEpochMs: number
  #worker: SmallChunkWorker | undefined
  #collecting: Promise<Removed> | undefined

  constructor(options: ChunkStoreOptions, parts: OpenedParts) {
    this.#parts = parts
    this.#bytesMax = options.bytesMax ?? Infinity
    this.#graceMs = options.graceMs ?? graceMsDefault
    this.#stampMs = this.#graceMs / stampsPerGrace
    this.#keptSinceEpochMs = parts.keptSinceEpochMs
    this.disk = parts.reserve
    this.holders = openChunkHolders(parts.records)
    this.#registration = this.disk.register({
      bytes: () => parts.index.totals().bytes,
      unusedBytes: () => parts.index.totals().bytes - this.retainedBytes(),
      evict: async (bytes, idleMs) => {
        await this.#collect({ bytes }, idleMs)
      },
    })
  }

  async has(hash: Hash): Promise<boolean> {
    return (await this.#touch(hash)) > 0
  }

  async missing(chunks: ReadonlyMap<Hash, number>): Promise<Map<Hash, number>> {
    const missing = new Map<Hash, number>()
    await inParallel(chunks, lookupConcurrency, async ([hash, length]) => {
      if ((await this.#touch(hash)) !== length) missing.set(hash, length)
    })
    return missing
  }

  read(hash: Hash): Promise<Buffer | undefined> {
    return this.#read(hash, (sizeBytes) => Buffer.allocUnsafeSlow(sizeBytes))
  }

  readSmall(hashes: readonly Hash[]): Promise<readonly (Uint8Array | undefined)[]> {
    return Promise.all(
      hashes.map(
        async (hash) =>
          (await this.#readRecord(hash)) ??
          this.#worker?.read({ path: this.#parts.files.pathOf(hash), hash }),
      ),
    )
  }

  async readInto(hash: Hash, buffer: Buffer, isForPeer?: boolean): Promise<number | undefined> {
    return (await this.#read(hash, (sizeBytes) => buffer.subarray(0, sizeBytes), isForPeer))?.length
  }

  async sourceOf(hash: Hash, sizeBytes: number): Promise<Uint8Array | string> {
    const bytes = sizeBytes <= recordBytesMax && (await this.#readRecord(hash))
    // Posting a pooled buffer would copy the entire pool to the other thread.
    return bytes ? new Uint8Array(bytes) : this.#parts.files.pathOf(hash)
  }

  async requireSpace(sizeBytes: number): Promise<void> {
    if (!this.#fits(sizeBytes)) await this.gc()
    if (!this.#fits(sizeBytes)) throw this.#full(sizeBytes)
    using _ = await this.disk.claim(sizeBytes)
  }

  async put(hash: Hash, bytes: Uint8Array): Promise<void> {
    if (
      bytes.length === 0 ||
      bytes.length > limits.chunkBytes ||
      (await hashChunk(bytes)) !== hash
    ) {
      const expected = `1 to ${limits.chunkBytes} bytes with hash ${hash}`
      throw new StagingError(
        'CHUNK_MISMATCH',
        `expected ${expected}, got ${bytes.length} bytes that do not match`,
      )
    }
    await this.#putChecked(hash, bytes)
  }

  addFile(
    source: string | FileHandle,
    path: string,
    likely?: readonly Hash[],
  ): Promise<ManifestFile> {
    return splitFile(source, path, {
      buffers: this.buffers,
      hashOf: (bytes, index) => this.#parts.files.hashOf(bytes, likely?.[index]),
      put: (hash, bytes) => this.#putChecked(hash, bytes),
    })
  }

  retain(owner: string, hashes: Iterable<Hash>): Promise<number> {
    return this.#parts.owners.retain(owner, hashes)
  }

  narrow(owner: string, hashes: ReadonlySet<Hash>): Promise<void> {
    return this.#parts.owners.narrow(owner, hashes)
  }

  release(owner: string, options?: ReleaseOptions): Promise<void> {
    return this.#parts.owners.narrow(owner, new Set(), options)
  }

  async owners(count = Infinity): Promise<string[]> {
    const { records, index } = this.#parts
    const owners: string[] = []
    for await (const owner of records.keys('spoolOwners', index.totals().nextOwner, '~')) {
      if (owners.push(owner) > count) break
    }
    index.note({ nextOwner: owners[count] ?? '' })
    return owners.slice(0, count)
  }

  gc(): Promise<Removed> {
    return (this.#collecting ??= this.#collect({}).finally(() => {
      this.#collecting = undefined
    }))
  }

  async trim(unownedMax: number, signal?: AbortSignal): Promise<void> {
    await this.#collect({ chunks: this.#parts.index.totals().unowned - unownedMax }, 0, signal)
  }

  usage(): ChunkStoreUsage {
    const { bytes, chunks } = this.#parts.index.totals()
    const space = Math.max(spoolBytesMin, this.retainedBytes() + this.disk.bytesAvailable())
    const bytesMax = this.#bytesMax === Infinity ? space : this.#bytesMax
    return { bytes, bytesMax, chunks, corrupt: this.#corrupt }
  }

  hasLostChunks(): boolean {
    return this.#parts.now() - this.#lostEpochMs < 24 * 3_600_000
  }

  retainedBytes(): number {
    return this.#parts.index.totals().retainedBytes
  }

  keptSinceEpochMs(): number {
    return this.#keptSinceEpochMs
  }

  useSmallChunkWorker(worker: SmallChunkWorker): void {
    this.#worker = worker
  }

  commit(writes: readonly Write[]): Promise<void> {
    return this.#parts.records.commit(writes)
  }

  async close(): Promise<void> {
    const { closing, reconciled, owners, records } = this.#parts
    if (closing.signal.aborted) return
    closing.abort()
    this.#registration[Symbol.dispose]()
    await Promise.allSettled([
      reconciled,
      owners.idle(),
      this.#collecting,
      ...this.#writing.values(),
    ])
    await records.flush()
    if (await reconciled) await markClosed(this.#parts)
    await this.#parts.own?.close()
  }

  #fits(sizeBytes: number): boolean {
    return this.#parts.index.totals().bytes + this.#writingBytes + sizeBytes <= this.#bytesMax
  }

  #full(sizeBytes: number): StagingError {
    const used = formatBytes(this.#parts.index.totals().bytes + this.#writingBytes)
    const limit = `its limit of ${formatBytes(this.#bytesMax)} (${used} in use)`
    return spoolFull(this.#parts.directory, { sizeBytes, limit })
  }

  /** The lost file of a retained chunk may have been copied back, for example after a restore. */
  async #recordOf(hash: Hash): Promise<ChunkRecord | undefined> {
    const chunk = await this.#parts.records.read('spoolChunks', hash)
    if (!chunk?.isFile || chunk.sizeBytes > 0) return chunk
    await adoptFile(this.#parts, hash)
    return this.#parts.records.read('spoolChunks', hash)
  }

  /** Restarts a chunk's grace period. Returns its size, or 0 if it is missing. */
  async #touch(hash: Hash): Promise<number> {
    const { index, files, now } = this.#parts
    await this.#recordOf(hash)
    const chunk = await index.update([hash], () => {
      // An upload relies on a chunk that it has found, and may outlast the grace period.
      const { isDiscarded, ...known } = index.get(hash)
      const isDue = isDiscarded || Math.abs(now() - known.usedEpochMs) > this.#stampMs
      if (known.sizeBytes > 0 && isDue) index.set(hash, { ...known, usedEpochMs: now() })
      return known
    })
    if (!isInFile(chunk)) return chunk.sizeBytes
    // A power failure may have truncated the file, and a backup does not contain it.
    const found = await stat(files.pathOf(hash)).catch(ignoreAbsent)
    // A longer file may be a good copy that has just replaced a truncated one.
    if (found && found.size >= chunk.sizeBytes) return found.size
    await this.#removeFile(hash, found?.ino)
    return 0
  }

  async #read(hash: Hash, allocate: (sizeBytes: number) => Buffer, isForPeer?: boolean) {
    await this.#writing.get(hash)?.catch(() => undefined)
    const chunk = await this.#recordOf(hash)
    if (!chunk || chunk.sizeBytes === 0) return undefined
    if (chunk.isFile) {
      const found = await this.#parts.files.read(hash, allocate, isForPeer)
      if (found.kind === 'valid') return found.bytes
      await this.#removeFile(hash, found.kind === 'corrupt' ? found.ino : undefined)
      return undefined
    }
    const bytes = await this.#readRecord(hash)
    if (bytes) {
      const buffer = allocate(bytes.length)
      bytes.copy(buffer)
      return buffer
    }
    const { index } = this.#parts
    await index.update([hash], () => {
      const known = index.get(hash)
      // Another time indicates that the chunk was collected and stored again meanwhile.
      if (!isInDatabase(known) || known.usedEpochMs !== chunk.usedEpochMs) return
      index.set(hash, { ...known, sizeBytes: 0 })
      this.#noteCorrupt(hash)
    })
    return undefined
  }

  async #readRecord(hash: Hash): Promise<Buffer | undefined> {
    const text = await this.#parts.records.read('spoolContents', hash).catch((error: unknown) => {
      if (codeOf(error) !== 'CORRUPT') throw error
    })
    const bytes = text ? Buffer.from(text, 'base64') : undefined
    return bytes && sha256Hex(bytes) === hash ? bytes : undefined
  }

  /** Removes a corrupt or missing file's record. A good copy has another inode, and stays. */
  #removeFile(hash: Hash, corruptIno: number | undefined): Promise<void> {
    const { index, files } = this.#parts
    return index.update([hash], () => {
      if (!isInFile(index.get(hash))) return
      const found = statSync(files.pathOf(hash), { throwIfNoEntry: false })
      if (found && found.ino !== corruptIno) return
      if (found) {
        rmSync(files.pathOf(hash), { force: true })
        this.#noteCorrupt(hash)
      } else if (index.get(hash).references > 0) this.#lostEpochMs = this.#parts.now()
      index.set(hash, { ...index.get(hash), sizeBytes: 0 })
    })
  }

  #noteCorrupt(chunk: Hash): void {
    this.#corrupt++
    this.#parts.logger?.warn('removed a chunk that fails its checksum; check the disk', { chunk })
  }

  #putChecked(hash: Hash, bytes: Uint8Array): Promise<void> {
    let writing = this.#writing.get(hash)
    if (!writing) {
      writing = this.#write(hash, bytes).finally(() => this.#writing.delete(hash))
      this.#writing.set(hash, writing)
    }
    return writing
  }

  async #write(hash: Hash, bytes: Uint8Array): Promise<void> {
    const { index, records, files, now, signal } = this.#parts
    const sizeBytes = bytes.length
    signal.throwIfAborted()
    if ((await this.#touch(hash)) === sizeBytes) return
    if (!this.#fits(sizeBytes)) await this.gc()
    if (!this.#fits(sizeBytes)) throw this.#full(sizeBytes)
    this.#writingBytes += sizeBytes
    try {
      const isFile = sizeBytes > recordBytesMax
      using _ = await (isFile ? this.disk : this.#parts.databaseReserve).claim(sizeBytes)
      const write = (): Promise<void> => files.write(hash, bytes, this.#worker)
      if (isFile) {
        await write().catch((error: unknown) => {
          ignoreAbsent(error)
          return this.#parts.restoreDirectories().then(write)
        })
      }
      await index.update([hash], () => {
        const { isDiscarded: _discarded, ...known } = index.get(hash)
        // An imported file of the wrong size is replaced by the record.
        if (!isFile && isInFile(index.get(hash))) rmSync(files.pathOf(hash), { force: true })
        index.set(hash, { ...known, sizeBytes, isFile, usedEpochMs: now() })
        if (!isFile) records.set('spoolContents', hash, Buffer.from(bytes).toString('base64'))
      })
    } catch (error) {
      await this.disk.learnFrom(error)
      throw error
    } finally {
      this.#writingBytes -= sizeBytes
    }
  }

  async #collect(wanted: Partial<Removed>, idleMs = 0, stop?: AbortSignal): Promise<Removed> {
    const parts = this.#parts
    const usedEpochMsMax = parts.now() - Math.max(idleMs, this.#graceMs + this.#stampMs)
    const { usedEpochMs, ...removed } = await collectGarbage(parts, usedEpochMsMax, wanted, stop)
    if (usedEpochMs > 0 && usedEpochMs + this.#stampMs > this.#keptSinceEpochMs) {
      this.#keptSinceEpochMs = Math.floor(usedEpochMs + this.#stampMs)
      await writeKeptSince(parts.directory, this.#keptSinceEpochMs)
    }
    return removed
  }
}
