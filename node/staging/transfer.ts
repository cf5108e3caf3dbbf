// Fetches a tree from another site by hash: first the root and manifest, then the missing chunks.
// Each chunk is verified and stored as it arrives, so a fetch after an interruption requests only
// the rest. A chunk that another fetch has requested is awaited instead of requested twice.
//
// A fetch has at most two requests in progress, and each buffers at most eight large chunks. The
// caller's signal aborts everything. The source has a timeout for a silent peer, and each request has
// one that depends on its size.

import type { Hash } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import {
  attributesFileOf,
  chunkLength,
  chunksOf,
  describeStageRefusal,
  sizeOf,
  unpackRoot,
  type Manifest,
  type ManifestFile,
} from '../../protocol/rules/jobs/manifest.ts'
import { clock, type Timer } from '../system/clock.ts'
import { codeOf, messageOf } from '../system/failure.ts'
import { recycleSharedBuffer, takeSharedBuffer } from '../system/shared-buffers.ts'
import { chunksHashedTogether } from '../web/chunk-hash.ts'
import type { ChunkStore } from './chunk-store.ts'
import { chunksPerRequest, encodeRequest, openFrameReader, type FrameReader } from './frames.ts'
import { StagingError } from './staging-error.ts'
import { loadPackedTree, treeRefused, withAttributes } from './stored-tree.ts'

/** One peer. Its stream ends only after the peer has sent everything; an interruption throws. */
export interface ChunkSource {
  /** Announces a transfer of about this size, so that its connections open early. */
  prepare?(bytesExpected: number): void
  fetch(header: string, signal: AbortSignal, bytesExpected: number): AsyncIterable<Uint8Array>
}

export interface TransferProgress {
  /** Counts the distinct chunks of the tree's files, including those that were already stored. */
  readonly bytesDone: number
  readonly bytesTotal: number
  /** Number of chunks discarded because their data did not match the request. */
  readonly mismatches: number
}

export interface FetchOptions {
  readonly source: ChunkSource
  /** The name under which the peer serves these chunks, such as the contract id. */
  readonly scope: string
  readonly treeHash: Hash
  readonly store: ChunkStore
  /** Retains the tree's chunks as soon as they are known to fit, even if the fetch fails. */
  readonly owner: string
  readonly signal: AbortSignal
  readonly onProgress?: (progress: TransferProgress) => void
  /** Maximum total size of the tree's files, as previously declared by its owner. */
  readonly bytesMax?: number
  /** An estimate of that size. The default is `bytesMax`. */
  readonly bytesExpected?: number
}

/** The destination of fetched chunks. `put` verifies a chunk against its hash. */
export type ChunkSink = Pick<ChunkStore, 'has' | 'missing' | 'put' | 'requireSpace'>

/** The peer from which chunks are fetched, and their destination. */
export interface ChunkTransfer extends Pick<FetchOptions, 'source' | 'scope' | 'signal'> {
  readonly store: ChunkSink
}

const triesMax = 3
/** A transfer slower than 32 KB/s eventually times out. The received chunks are retained. */
const bytesPerMsMin = 32
const slackMs = 60_000
/** Beyond this many requests in the process, each has few buffers. They still fill the hasher together. */
const wideRequestsMax = 3
const narrowBuffers = 3
let requestsInProgress = 0
const heldMsMax = 1_000
/** Chunks up to this size get their own buffers and are stored in batches. */
const smallBytesMax = 64 * 1024
const smallBatchSize = 64

/**
 * Fetches a tree's manifest, in which the attributes are one of its files.
 * @throws TREE_REFUSED and the errors of `fetchTree`
 */
export async function fetchManifest(
  options: Omit<FetchOptions, 'onProgress' | 'owner'>,
): Promise<{ readonly manifest: Manifest; readonly packing: readonly Hash[] }> {
  const { store, treeHash } = options
  for (let tries = 1; ; tries++) {
    await fetchChunks(options, new Map([[treeHash, undefined]]), () => undefined)
    try {
      const root = await store.read(treeHash)
      if (root) await fetchChunks(options, piecesOf(treeHash, root), () => undefined)
      return await loadPackedTree(store, treeHash)
    } catch (error) {
      // A corrupt piece was removed when it was read, so it is fetched again.
      if (codeOf(error) !== 'CHUNK_MISSING' || tries >= triesMax) throw error
    }
  }
}

/**
 * Fetches an entire tree.
 * @throws CHUNK_MISMATCH, CHUNK_ABSENT, CHUNK_REFUSED, TREE_REFUSED, TREE_TOO_LARGE, FRAME_BROKEN,
 * SPOOL_FULL, TRANSFER_INTERRUPTED (another fetch resumes), or the signal's reason
 */
export async function fetchTree(options: FetchOptions): Promise<Manifest> {
  return fetchSelected(options, (manifest) => manifest.files)
}

/**
 * [DATA-4] Fetches the manifest of a tree with its attributes, but only the selected files.
 * @throws the errors of `fetchTree`
 */
export async function fetchSelected(
  options: FetchOptions,
  select: (manifest: Manifest) => readonly ManifestFile[],
): Promise<Manifest> {
  const { store, owner, bytesExpected = options.bytesMax ?? 0 } = options
  options.source.prepare?.(bytesExpected)
  const { manifest, packing } = await fetchManifest(options)
  const { bytesMax = Infinity } = options
  if (sizeOf(manifest) > bytesMax) {
    // The sizes are exact, because rounded values might look identical.
    const sizes = `expected at most ${bytesMax} bytes, got ${sizeOf(manifest)}`
    throw new StagingError('TREE_TOO_LARGE', `tree ${options.treeHash} is too large: ${sizes}`)
  }
  const attributes = attributesFileOf(manifest)
  const files = [...select(manifest), ...(attributes ? [attributes] : [])]
  const chunks = chunksOf({ files, directories: [] })
  // A tree that waits for space is fetched many times, and must not add to its owner each time.
  await fetchInto(options, chunks, options.onProgress, async () => {
    await store.retain(owner, [...chunks.keys(), ...packing])
  })
  return (await withAttributes(store, options.treeHash, { manifest, packing })).manifest
}

/**
 * Fetches the chunks (hash → length) that the destination lacks.
 * @param begin called once they are known to fit
 * @throws the errors of `fetchTree`
 */
export async function fetchInto(
  transfer: ChunkTransfer,
  chunks: ReadonlyMap<Hash, number>,
  onProgress: FetchOptions['onProgress'],
  begin?: () => Promise<void>,
): Promise<void> {
  let bytesTotal = 0
  for (const length of chunks.values()) bytesTotal += length
  const report: FetchState['report'] = ({ bytesLeft, mismatches }) => {
    onProgress?.({ bytesDone: bytesTotal - bytesLeft, bytesTotal, mismatches })
  }
  await fetchChunks(transfer, chunks, report, begin)
}

function piecesOf(treeHash: Hash, bytes: Uint8Array): Map<Hash, number> {
  const root = unpackRoot(bytes)
  if (!root.ok) throw treeRefused(treeHash, describeStageRefusal(root.refusal))
  const { chunks, sizeBytes } = root.value
  return new Map(chunks.map((hash, index) => [hash, chunkLength(sizeBytes, index)]))
}

/**
 * The chunks requested by all fetches into a store. Each resolves when it is stored or abandoned.
 */
type Expected = Map<Hash, PromiseWithResolvers<void>>
const expectedByStore = new WeakMap<ChunkSink, Expected>()

function expectedOf(store: ChunkSink): Expected {
  let expected = expectedByStore.get(store)
  if (!expected) expectedByStore.set(store, (expected = new Map()))
  return expected
}

/** The state of one fetch. `left` maps the pending chunks to their lengths, if known. */
interface FetchState {
  readonly options: ChunkTransfer
  readonly left: Map<Hash, number | undefined>
  readonly tries: Map<Hash, number>
  bytesLeft: number
  mismatches: number
  report(state: { readonly bytesLeft: number; readonly mismatches: number }): void
}

async function fetchChunks(
  options: FetchState['options'],
  chunks: ReadonlyMap<Hash, number | undefined>,
  report: FetchState['report'],
  begin?: () => Promise<void>,
): Promise<void> {
  const { store, signal } = options
  const left = await missingOf(store, chunks)
  let bytesLeft = 0
  for (const length of left.values()) bytesLeft += length ?? 0
  const state: FetchState = {
    options,
    left,
    tries: new Map(),
    bytesLeft,
    mismatches: 0,
    report,
  }
  report(state)
  if (bytesLeft > 0) await store.requireSpace(bytesLeft)
  await begin?.()
  const expected = expectedOf(store)
  const failures: unknown[] = []
  const request = async (): Promise<void> => {
    while (left.size > 0 && failures.length === 0) {
      signal.throwIfAborted()
      const batch = nextBatch(left, expected)
      if (batch.length > 0) await claimBatch(state, batch)
      else await awaitOthers(state, expected)
    }
  }
  // The second request uses the line during the round trip between two others.
  const length = left.size > chunksPerRequest ? 2 : 1
  await Promise.all(
    Array.from({ length }, () => request().catch((error: unknown) => void failures.push(error))),
  )
  if (failures.length > 0) throw failures[0]
}

async function missingOf(
  store: ChunkSink,
  chunks: ReadonlyMap<Hash, number | undefined>,
): Promise<Map<Hash, number | undefined>> {
  const known = new Map<Hash, number>()
  const missing = new Map<Hash, number | undefined>()
  for (const [hash, length] of chunks) {
    if (length !== undefined) known.set(hash, length)
    else if (!(await store.has(hash))) missing.set(hash, undefined)
  }
  for (const [hash, length] of await store.missing(known)) missing.set(hash, length)
  return missing
}

/** Returns the next chunks that no fetch has requested, within the limits of one request. */
function nextBatch(left: FetchState['left'], expected: Expected): Hash[] {
  const batch: Hash[] = []
  for (const hash of left.keys()) {
    if (batch.length === chunksPerRequest) break
    if (!expected.has(hash)) batch.push(hash)
  }
  return batch
}

/**
 * Waits for one of the remaining chunks, all of which other fetches have requested, and rechecks.
 */
async function awaitOthers(state: FetchState, expected: Expected): Promise<void> {
  const { left, options } = state
  const [first] = left.keys()
  const pending = first && expected.get(first)?.promise
  if (pending) {
    await unlessAborted(options.signal, (aborted) => Promise.race([pending, aborted]))
  }
  await skipArrived(
    state,
    [...left.keys()].filter((hash) => !expected.has(hash)),
  )
}

/** Marks the chunks that other fetches have stored as received, and returns the rest. */
async function skipArrived(state: FetchState, hashes: readonly Hash[]): Promise<Hash[]> {
  const requested = new Map(hashes.map((hash) => [hash, state.left.get(hash)]))
  const missing = await missingOf(state.options.store, requested)
  for (const hash of hashes) if (!missing.has(hash)) arrived(state, hash)
  return hashes.filter((hash) => missing.has(hash))
}

function arrived(state: FetchState, hash: Hash): void {
  state.bytesLeft -= state.left.get(hash) ?? 0
  state.left.delete(hash)
  state.report(state)
}

/** Runs `work` with a promise that rejects when the signal fires, then removes the listener. */
async function unlessAborted<T>(
  signal: AbortSignal,
  work: (aborted: Promise<never>) => Promise<T>,
): Promise<T> {
  const aborted = Promise.withResolvers<never>()
  aborted.promise.catch(() => undefined)
  const abort = (): void => aborted.reject(signal.reason)
  signal.addEventListener('abort', abort, { once: true })
  try {
    signal.throwIfAborted()
    return await work(aborted.promise)
  } finally {
    signal.removeEventListener('abort', abort)
  }
}

async function claimBatch(state: FetchState, batch: readonly Hash[]): Promise<void> {
  const expected = expectedOf(state.options.store)
  for (const hash of batch) expected.set(hash, Promise.withResolvers())
  try {
    // Another fetch may have stored some of them since the last check.
    const missing = await skipArrived(state, batch)
    if (missing.length > 0) await fetchBatch(state, missing)
  } finally {
    for (const hash of batch) {
      expected.get(hash)?.resolve()
      expected.delete(hash)
    }
  }
}

async function fetchBatch(state: FetchState, batch: readonly Hash[]): Promise<void> {
  const { source, scope, signal } = state.options
  const stop = new AbortController()
  const bytes = batch.reduce((sum, hash) => sum + (state.left.get(hash) ?? limits.chunkBytes), 0)
  // Without a deadline, a peer that sends an occasional byte could stall the fetch forever.
  const deadline = clock.deadline(slackMs + Math.ceil(bytes / bytesPerMsMin))
  const ends = AbortSignal.any([signal, deadline])
  try {
    await unlessAborted(ends, async (aborted) => {
      const both = AbortSignal.any([ends, stop.signal])
      const header = encodeRequest({ scope, hashes: batch })
      const iterator = source.fetch(header, both, bytes)[Symbol.asyncIterator]()
      let interrupt = (_: unknown): void => undefined
      aborted.catch((reason: unknown) => interrupt(reason))
      const reader = openFrameReader(async (into) => {
        // `Promise.race` would keep every part referenced until the request ends.
        const next = await new Promise<IteratorResult<Uint8Array>>((resolve, reject) => {
          ends.throwIfAborted()
          interrupt = reject
          iterator.next(into).then(resolve, reject)
        })
        return next.done ? undefined : next.value
      })
      try {
        await receiveBatch(state, batch, reader)
      } finally {
        stop.abort()
        // Not awaited, because a source that ignores its signal must not delay the caller.
        iterator.return?.().then(undefined, () => undefined)
      }
    })
  } catch (error) {
    throw error instanceof StagingError || signal.aborted ? error : interrupted(error)
  }
}

function interrupted(cause: unknown): StagingError {
  const why = messageOf(cause)
  const what = `the transfer was interrupted (${why}); another fetch will resume it`
  return new StagingError('TRANSFER_INTERRUPTED', what, cause)
}

/**
 * Reads the frames in order while a few large chunks, or many small ones, are being stored.
 * Returns once all of them are stored.
 */
async function receiveBatch(
  state: FetchState,
  batch: readonly Hash[],
  reader: FrameReader,
): Promise<void> {
  const failures: unknown[] = []
  const small: Promise<void>[] = []
  const store = (hash: Hash, bytes: Buffer): Promise<void> =>
    storeChunk(state, hash, bytes).catch((error: unknown) => void failures.push(error))
  const slots: { readonly buffer: Buffer; busy: Promise<void> }[] = []
  const slotsMax = requestsInProgress++ < wideRequestsMax ? chunksHashedTogether : narrowBuffers
  const group = openGroup(slotsMax)
  let unavailable: StagingError | undefined
  try {
    for (const hash of batch) {
      const content = await reader.head(hash)
      if (typeof content === 'string') {
        unavailable ??= unavailableError(hash, content)
        continue
      }
      if (content <= smallBytesMax) {
        const bytes = Buffer.allocUnsafeSlow(content)
        await reader.fill(bytes)
        small.push(store(hash, bytes))
        if (small.length === smallBatchSize) await Promise.all(small.splice(0))
        if (failures.length > 0) break
        continue
      }
      const slot =
        slots.length < slotsMax
          ? { buffer: takeSharedBuffer(), busy: Promise.resolve() }
          : slots.shift()!
      slots.push(slot)
      await slot.busy
      if (failures.length > 0) break
      const bytes = slot.buffer.subarray(0, content)
      await reader.fill(bytes)
      slot.busy = group.join().then(() => store(hash, bytes))
    }
    group.release()
    if (failures.length === 0) await reader.end()
  } finally {
    group.release()
    await Promise.all([...small, ...slots.map((slot) => slot.busy)])
    requestsInProgress--
  }
  for (const { buffer } of slots) recycleSharedBuffer(buffer)
  if (failures.length > 0) throw failures[0]
  if (unavailable) throw unavailable
}

/** Holds chunks until `size` have arrived, because they are hashed faster together. */
function openGroup(size: number): { join(): Promise<void>; release(): void } {
  const held: (() => void)[] = []
  let timer: Timer | undefined
  const release = (): void => {
    timer?.stop()
    for (const resume of held.splice(0)) resume()
  }
  const join = (): Promise<void> =>
    new Promise((resolve) => {
      if (held.push(resolve) === 1) timer = clock.after(heldMsMax, release)
      if (held.length === size) release()
    })
  return { join, release }
}

async function storeChunk(state: FetchState, hash: Hash, bytes: Buffer): Promise<void> {
  const { options, left, tries } = state
  const length = left.get(hash)
  let isValid = length === undefined || length === bytes.length
  if (isValid) {
    try {
      await options.store.put(hash, bytes)
    } catch (error) {
      if (codeOf(error) !== 'CHUNK_MISMATCH') throw error
      isValid = false
    }
  }
  if (isValid) {
    arrived(state, hash)
    return
  }
  state.mismatches++
  const count = (tries.get(hash) ?? 0) + 1
  tries.set(hash, count)
  state.report(state)
  if (count < triesMax) return
  const what = `the peer sent invalid data for chunk ${hash} ${count} times`
  throw new StagingError('CHUNK_MISMATCH', `${what}; its spool may be corrupt, try again later`)
}

function unavailableError(hash: Hash, content: 'absent' | 'refused'): StagingError {
  return content === 'absent'
    ? new StagingError('CHUNK_ABSENT', `the peer does not have chunk ${hash}`)
    : new StagingError('CHUNK_REFUSED', `the peer denied access to chunk ${hash}`)
}
