// Decides which chunks a caller may use [GATE-3]. All users share one chunk store, so a hash would
// otherwise be enough to read another user's file: a job could name it as an input and return it.
//
// Invariants: a key can use, or learn of, only the chunks of the keys whose jobs it can read: their
// uploads, and the inputs and results of their jobs. Unsigned uploads on a shared socket belong to
// all of its callers. The chunks that a remote user has uploaded and that no job has used occupy at
// most that user's share of the free spool.

import { parseHash, type Hash } from '../../protocol/base/ids.ts'
import { ok, type Outcome } from '../../protocol/base/outcome.ts'
import type { Tables } from '../../protocol/base/tables.ts'
import { formatBytes } from '../../protocol/base/units.ts'
import { chunksOf } from '../../protocol/rules/jobs/manifest.ts'
import { readCaller } from '../../protocol/rules/jobs/users/caller.ts'
import { shareOf } from '../../protocol/rules/jobs/users/share.ts'
import type { InputStore } from '../home/home-work.ts'
import { viewerOf, type Caller } from '../http/caller.ts'
import { refused, type ApiRefusal, type ApiRefused } from '../http/refusal.ts'
import { stagingRefusal } from '../loop/refusals.ts'
import { get } from '../loop/tables.ts'
import { graceMsDefault, type ChunkStore } from '../staging/chunk-store.ts'
import { openUploadWriter } from '../staging/space/upload-writer.ts'
import { StagingError } from '../staging/staging-error.ts'
import { loadPackedTree } from '../staging/stored-tree.ts'
import { clock } from '../system/clock.ts'
import { hasJobWithInputs, keysSpokenFor } from '../views/jobs/archived-jobs.ts'

/**
 * A verified key. `user` is absent on a shared socket, where a key need not be registered yet.
 * Undefined is the daemon's own account, which can read the spool anyway.
 */
export type Uploader = { readonly key: string; readonly user?: string } | undefined

export interface Uploads {
  /** Returns the chunks that the uploader must upload before a job can use them. */
  missing(uploader: Uploader, hashes: readonly Hash[]): Promise<readonly Hash[]>
  /** Stores a chunk. @throws CHUNK_MISMATCH, SPOOL_FULL */
  put(uploader: Uploader, hash: Hash, bytes: Uint8Array): Promise<void>
  /**
   * Returns how much more the caller may upload before a job uses it. Clients do not start a larger
   * upload, whose first part would occupy the spool for the grace period.
   */
  bytesFree(uploader: Uploader): number
  /** [EXPORT-6] Lets the uploader use chunks of the site's own. They do not count toward the limit. */
  grant(uploader: Uploader, hashes: readonly Hash[]): Promise<void>
  /** Returns undefined if the uploader may use every chunk of this tree, perhaps for an existing job. */
  checkInputs(uploader: Uploader, tree: Hash, job?: string): Promise<ApiRefused | undefined>
  /** Returns the store without the chunks for which the uploader is not recorded. */
  storeFor(uploader: Uploader): InputStore
  /** Records that a job uses this tree, whose chunks then no longer count toward the limit. */
  noteUsed(uploader: Uploader, tree: Hash): Promise<void>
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

const unsignedKey = ''
const unusedChunksMax = 250_000
/** The records of one batch stay in memory between its two lookups. */
const lookupBatchSize = 512
const sweepMs = 60_000

export function uploaderOf(caller: Caller): Uploader {
  if (caller.via !== 'socket') return viewerOf(caller) ?? { key: unsignedKey }
  if (caller.isAdmin) return undefined
  const { header = '', target = '' } = caller.signed ?? {}
  return { key: readCaller(header, { target, nowMs: clock.systemNow() })?.key ?? unsignedKey }
}

export function openUploads({
  tables,
  chunks,
  now = () => clock.monotonicMs(),
}: UploadsParts): Uploads {
  const store = openUploadWriter(chunks)
  const unusedByUser = new Map<string, Unused>()
  let sweptMs = now()
  const spoolFree = (): number =>
    Math.min(chunks.usage().bytesMax - chunks.retainedBytes(), chunks.disk.bytesAvailable())
  const bytesMax = ({ bytes: own }: Unused): number => {
    const all = [...unusedByUser.values()].reduce((sum, { bytes }) => sum + bytes, 0)
    return shareOf({ own, all, max: spoolFree() })
  }

  /** After the store's grace period, an unused chunk is garbage and makes way for any other. */
  const unusedOf = (user: string): Unused => {
    if (now() - sweptMs >= sweepMs) {
      sweptMs = now()
      sweep(unusedByUser, sweptMs)
    }
    return unusedByUser.getOrInsertComputed(user, () => ({ chunks: new Map(), bytes: 0 }))
  }
  const count = (unused: Unused, hash: Hash, bytes: number): void => {
    forget(unused, hash)
    unused.chunks.set(hash, { bytes, usedMs: now() })
    unused.bytes += bytes
  }

  const grant: Uploads['grant'] = async (uploader, hashes) => {
    if (uploader) await chunks.holders.add(uploader.key, hashes)
  }

  return {
    grant,
    storeFor: (uploader) => (uploader ? heldStore(chunks, holdersFor(tables, uploader)) : chunks),
    checkInputs: (...args) => checkInputs({ tables, chunks }, ...args),

    async missing(uploader, hashes) {
      const keys = uploader && holdersFor(tables, uploader)
      const found = new Set<Hash>()
      const lookUp = async (hash: Hash): Promise<void> => {
        if (!(await chunks.has(hash))) return
        found.add(hash)
        if (uploader?.user === undefined) return
        // The lookup has restarted the chunk's grace period.
        const unused = unusedOf(uploader.user)
        const bytes = unused.chunks.get(hash)?.bytes
        if (bytes !== undefined) count(unused, hash, bytes)
      }
      for (let at = 0; at < hashes.length; at += lookupBatchSize) {
        const batch = hashes.slice(at, at + lookupBatchSize)
        await Promise.all((keys ? await chunks.holders.heldBy(keys, batch) : batch).map(lookUp))
      }
      if (found.size < hashes.length) await chunks.disk.bytesFree()
      return hashes.filter((hash) => !found.has(hash))
    },

    async put(uploader, hash, bytes) {
      if (uploader?.user === undefined) {
        await store(hash, bytes)
        return grant(uploader, [hash])
      }
      const unused = unusedOf(uploader.user)
      const before = unused.chunks.get(hash)?.bytes
      if (before === undefined) {
        if (
          unused.bytes + bytes.length > bytesMax(unused) ||
          unused.chunks.size >= unusedChunksMax
        ) {
          throw overLimit(uploader.user, unused, bytesMax(unused))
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
      await grant(uploader, [hash])
    },

    bytesFree(uploader) {
      const unused = uploader?.user === undefined ? undefined : unusedOf(uploader.user)
      return Math.max(0, unused ? bytesMax(unused) - unused.bytes : spoolFree())
    },

    async noteUsed(uploader, tree) {
      if (uploader?.user === undefined || unusedOf(uploader.user).chunks.size === 0) return
      const used = await chunksIn(chunks, tree)
      const unused = unusedOf(uploader.user)
      for (const hash of used.ok ? used.value : []) forget(unused, hash)
    },
  }
}

function holdersFor(tables: Tables, { key, user }: NonNullable<Uploader>): readonly string[] {
  return [...keysSpokenFor(tables, key), ...(user === undefined ? [unsignedKey] : [])]
}

function heldStore(chunks: ChunkStore, keys: readonly string[]): InputStore {
  return {
    retain: (owner, hashes) => chunks.retain(owner, hashes),
    read: async (hash) =>
      (await chunks.holders.heldBy(keys, [hash])).length > 0 ? chunks.read(hash) : undefined,
    async missing(lengths) {
      const [missing, hashes] = [new Map(lengths), [...lengths.keys()]]
      for (let at = 0; at < hashes.length; at += lookupBatchSize) {
        const held = await chunks.holders.heldBy(keys, hashes.slice(at, at + lookupBatchSize))
        const lost = await chunks.missing(new Map(held.map((hash) => [hash, lengths.get(hash)!])))
        for (const hash of held) if (!lost.has(hash)) missing.delete(hash)
      }
      return missing
    },
  }
}

async function checkInputs(
  { tables, chunks }: UploadsParts,
  uploader: Uploader,
  tree: Hash,
  job = '',
): Promise<ApiRefused | undefined> {
  const check = (one: Hash) => checkTree({ tables, chunks }, uploader, one)
  const refusal = await check(tree)
  // New inputs may keep files of the job's first ones, for which no holder may be recorded.
  const first = parseHash(get(tables, 'jobNotes', job)?.document.inputs ?? '')
  return refusal && first && !(await check(first)) ? check(tree) : refusal
}

async function checkTree(
  { tables, chunks }: UploadsParts,
  uploader: Uploader,
  tree: Hash,
): Promise<ApiRefused | undefined> {
  if (!uploader) return undefined
  const keys = holdersFor(tables, uploader)
  const holds = async (hashes: readonly Hash[]): Promise<boolean> =>
    (await chunks.holders.heldBy(keys, hashes)).length === hashes.length
  const uploaded = await chunksIn(heldStore(chunks, keys), tree)
  if (uploaded.ok && (await holds(uploaded.value))) return undefined
  if (!uploaded.ok && uploaded.refusal.reason !== 'conflict') return uploaded
  if (uploader.key === unsignedKey || !(await hasJobWithInputs(tables, uploader.key, tree))) {
    return refused('conflict', 'some input chunks are missing; upload them first')
  }
  const own = await chunksIn(chunks, tree)
  if (!own.ok) return own
  await chunks.holders.add(uploader.key, own.value)
  return undefined
}

async function chunksIn(
  source: Pick<ChunkStore, 'read'>,
  tree: Hash,
): Promise<Outcome<readonly Hash[], ApiRefusal>> {
  try {
    const { manifest, packing } = await loadPackedTree(source, tree)
    return ok([...chunksOf(manifest).keys(), ...packing])
  } catch (error) {
    return stagingRefusal(error)
  }
}

function sweep(unusedByUser: Map<string, Unused>, nowMs: number): void {
  for (const [name, unused] of unusedByUser) {
    for (const [hash, { usedMs }] of unused.chunks) {
      if (nowMs - usedMs < graceMsDefault) break
      forget(unused, hash)
    }
    if (unused.chunks.size === 0) unusedByUser.delete(name)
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
      `limit is ${formatBytes(bytesMax)} (a share of the free spool) in ${unusedChunksMax} ` +
      'chunks. Unused chunks stop counting after an hour.',
  )
}
