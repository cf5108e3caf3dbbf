// Tracks which chunks each browser, remote login and token has uploaded [GATE-3]. All users share
// one chunk store, so without this record a hash would be enough to read another user's file: a job
// could name it as an input and return it as a result.
//
// Invariants: a key can use, or learn of, only the chunks that it uploaded and the inputs of the
// jobs that it controls. The chunks that a user has uploaded and that no job has used occupy at
// most a tenth of the spool. The record is in memory and bounded; a client uploads again what is
// not in it. Callers on a Unix socket have no viewer, and may use all free space.

import type { Hash } from '../../protocol/base/ids.ts'
import { ok, type Outcome } from '../../protocol/base/outcome.ts'
import type { Tables } from '../../protocol/base/tables.ts'
import { formatBytes } from '../../protocol/base/units.ts'
import { chunksOf } from '../../protocol/rules/jobs/manifest.ts'
import type { Viewer } from '../http/caller.ts'
import { refused, type ApiRefusal, type ApiRefused } from '../http/refusal.ts'
import { stagingRefusal } from '../loop/refusals.ts'
import { graceMsDefault, type ChunkStore } from '../staging/chunk-store.ts'
import { openUploadWriter } from '../staging/space/upload-writer.ts'
import { StagingError } from '../staging/staging-error.ts'
import { loadPackedTree } from '../staging/stored-tree.ts'
import { clock } from '../system/clock.ts'
import { hasJobWithInputs } from '../views/jobs/archived-jobs.ts'

type Uploader = Pick<Viewer, 'user' | 'key'> | undefined

export interface Uploads {
  /** Returns the chunks that the viewer must upload before a job can use them. */
  missing(viewer: Uploader, hashes: readonly Hash[]): Promise<readonly Hash[]>
  /** Stores a chunk. @throws CHUNK_MISMATCH, SPOOL_FULL */
  put(viewer: Uploader, hash: Hash, bytes: Uint8Array): Promise<void>
  /**
   * Returns how much more the caller may upload before a job uses it. Clients do not start a larger
   * upload, whose first part would occupy the spool for the grace period.
   */
  bytesFree(viewer: Uploader): number
  /** [EXPORT-6] Lets the viewer use chunks of the site's own. They do not count toward the limit. */
  grant(viewer: Uploader, hashes: readonly Hash[]): void
  /** Returns undefined if the viewer may use every chunk of this tree. */
  checkInputs(viewer: Uploader, tree: Hash): Promise<ApiRefused | undefined>
  /** Records that a job uses this tree, whose chunks then no longer count toward the limit. */
  noteUsed(viewer: Uploader, tree: Hash): Promise<void>
}

interface UploadsParts {
  readonly tables: Tables
  readonly chunks: ChunkStore
  /** Replaces the system clock in tests. */
  readonly now?: () => number
}

/** A user's chunks that no job has used, least recently used first. */
interface Unused {
  readonly chunks: Map<Hash, { readonly bytes: number; readonly usedMs: number }>
  bytes: number
}

const spoolShares = 10
const unusedChunksMax = 250_000
const knownChunksMax = 500_000
const sweepMs = 60_000

export function openUploads({
  tables,
  chunks,
  now = () => clock.monotonicMs(),
}: UploadsParts): Uploads {
  const known = openKnownChunks()
  const store = openUploadWriter(chunks)
  const unusedByUser = new Map<string, Unused>()
  let sweptMs = now()
  const bytesMax = (): number => Math.floor(chunks.usage().bytesMax / spoolShares)

  /** After the store's grace period, an unused chunk is garbage and makes way for any other. */
  const unusedOf = (user: string): Unused => {
    if (now() - sweptMs >= sweepMs) {
      sweptMs = now()
      for (const [name, unused] of unusedByUser) {
        for (const [hash, { usedMs }] of unused.chunks) {
          if (sweptMs - usedMs < graceMsDefault) break
          forget(unused, hash)
        }
        if (unused.chunks.size === 0) unusedByUser.delete(name)
      }
    }
    let unused = unusedByUser.get(user)
    if (!unused) unusedByUser.set(user, (unused = { chunks: new Map(), bytes: 0 }))
    return unused
  }
  const count = (unused: Unused, hash: Hash, bytes: number): void => {
    forget(unused, hash)
    unused.chunks.set(hash, { bytes, usedMs: now() })
    unused.bytes += bytes
  }

  /** Lists the chunks of a tree, without reading any that `mayUse` rejects. */
  const chunksIn = async (
    tree: Hash,
    mayUse: (hash: Hash) => boolean,
  ): Promise<Outcome<readonly Hash[], ApiRefusal>> => {
    const read = async (hash: Hash) => (mayUse(hash) ? chunks.read(hash) : undefined)
    try {
      const { manifest, packing } = await loadPackedTree({ read }, tree)
      return ok([...chunksOf(manifest).keys(), ...packing])
    } catch (error) {
      return stagingRefusal(error)
    }
  }

  return {
    async missing(viewer, hashes) {
      const isHere = await Promise.all(
        hashes.map(async (hash) => {
          if (!viewer) return chunks.has(hash)
          if (!known.has(viewer.key, hash) || !(await chunks.has(hash))) return false
          // The lookup has restarted the chunk's grace period.
          const unused = unusedOf(viewer.user)
          const bytes = unused.chunks.get(hash)?.bytes
          if (bytes !== undefined) count(unused, hash, bytes)
          return true
        }),
      )
      if (isHere.includes(false)) await chunks.disk.bytesFree()
      return hashes.filter((_, index) => !isHere[index])
    },

    async put(viewer, hash, bytes) {
      if (!viewer) return store(hash, bytes)
      const unused = unusedOf(viewer.user)
      const before = unused.chunks.get(hash)?.bytes
      if (before === undefined) {
        if (unused.bytes + bytes.length > bytesMax() || unused.chunks.size >= unusedChunksMax) {
          throw overLimit(viewer.user, unused, bytesMax())
        }
        // Counted before the write, so that parallel uploads cannot exceed the limit.
        count(unused, hash, bytes.length)
      }
      try {
        await store(hash, bytes)
      } catch (error) {
        if (before === undefined) forget(unused, hash)
        throw error
      }
      count(unused, hash, bytes.length)
      known.add(viewer.key, hash)
    },

    grant(viewer, hashes) {
      if (viewer) for (const hash of hashes) known.add(viewer.key, hash)
    },

    bytesFree(viewer) {
      const free = Math.min(
        chunks.usage().bytesMax - chunks.retainedBytes(),
        chunks.disk.bytesAvailable(),
      )
      return Math.max(0, viewer ? Math.min(free, bytesMax() - unusedOf(viewer.user).bytes) : free)
    },

    async checkInputs(viewer, tree) {
      if (!viewer) return undefined
      const isKnown = (hash: Hash): boolean => known.has(viewer.key, hash)
      const uploaded = await chunksIn(tree, isKnown)
      if (uploaded.ok && uploaded.value.every(isKnown)) return undefined
      if (!uploaded.ok && uploaded.refusal.reason !== 'conflict') return uploaded
      if (!(await hasJobWithInputs(tables, viewer.key, tree))) {
        return refused('conflict', 'some input chunks are missing; upload them first')
      }
      const own = await chunksIn(tree, () => true)
      if (!own.ok) return own
      for (const hash of own.value) known.add(viewer.key, hash)
      return undefined
    },

    async noteUsed(viewer, tree) {
      if (!viewer || unusedOf(viewer.user).chunks.size === 0) return
      const used = await chunksIn(tree, () => true)
      const unused = unusedOf(viewer.user)
      for (const hash of used.ok ? used.value : []) forget(unused, hash)
    },
  }
}

function forget(unused: Unused, hash: Hash): void {
  unused.bytes -= unused.chunks.get(hash)?.bytes ?? 0
  unused.chunks.delete(hash)
}

function overLimit(user: string, { chunks, bytes }: Unused, bytesMax: number): StagingError {
  return new StagingError(
    'SPOOL_FULL',
    `${user} has uploaded ${formatBytes(bytes)} in ${chunks.size} chunks that no job uses; the ` +
      `limit is ${formatBytes(bytesMax)} (a tenth of staging.spool_max) in ${unusedChunksMax} ` +
      'chunks. Unused chunks stop counting after an hour.',
  )
}

/** At its limit, the record drops the older half of the key that has the most chunks. */
function openKnownChunks(): {
  has(key: string, hash: Hash): boolean
  add(key: string, hash: Hash): void
} {
  const byKey = new Map<string, Set<Hash>>()
  let size = 0
  const shrink = (): void => {
    const [key, hashes] = [...byKey].reduce((a, b) => (b[1].size > a[1].size ? b : a))
    const dropped = Math.ceil(hashes.size / 2)
    size -= dropped
    if (dropped === hashes.size) byKey.delete(key)
    else byKey.set(key, new Set([...hashes].slice(dropped)))
  }
  return {
    has: (key, hash) => byKey.get(key)?.has(hash) === true,
    add(key, hash) {
      if (size >= knownChunksMax) shrink()
      let hashes = byKey.get(key)
      if (!hashes) byKey.set(key, (hashes = new Set()))
      if (!hashes.delete(hash)) size++
      hashes.add(hash)
    },
  }
}
