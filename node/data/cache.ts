// The data cache of a host: files and unpacked images that tranches share [DATA-11] [DATA-12].
//
// Invariants: an entry appears by rename, after its fill has succeeded. At most one fill per name is
// active, and its space is reserved. An entry that has an owner or a waiting caller is not evicted.

import { appendFile, mkdir, rm } from 'node:fs/promises'
import { basename, join, resolve as resolvePath } from 'node:path'
import { assert } from '../../protocol/base/assert.ts'
import { formatBytes } from '../../protocol/base/units.ts'
import { openDiskReserve, type DiskReserve } from '../staging/disk-reserve.ts'
import { diskFullCause } from '../staging/staging-error.ts'
import { clock } from '../system/clock.ts'
import type { Counters } from '../system/counters.ts'
import { codeOf, Failure, ignoring, messageOf } from '../system/failure.ts'
import type { Logger } from '../system/logger.ts'
import { orAborted } from '../system/waiting.ts'
import * as disk from './cache-directory.ts'
import { createCacheIndex } from './cache-index.ts'
import { createCacheShares } from './cache-shares.ts'
import { inGroups, removeTree } from './cache-tree.ts'
import { DataError, isShortLived, type CacheRequest, type DataCache } from './interface.ts'

interface DataCacheOptions {
  readonly directory: string
  /** Returns the current limit. The default is a quarter of the disk [SPACE-1]. */
  readonly bytesMax: () => number | 'auto' | undefined
  readonly userOf?: (owner: string) => string | undefined
  readonly counters: Pick<Counters, 'add'>
  readonly logger: Pick<Logger, 'warn'>
}

/** A call of `fill` that concurrent requests share. */
interface Fill {
  readonly request: CacheRequest
  readonly controller: AbortController
  readonly waiters: Set<CacheRequest>
  readonly done: Promise<void>
}

const partialLifetimeMs = 24 * 3_600_000
/** An input tree can be unpacked again, but a result would have to be fetched [FILE-5]. */
const shortLifetimeMs = (entry: disk.StoredEntry): number =>
  basename(entry.path) === entry.name ? 3_600_000 : 600_000
const maintenanceEveryMs = 120_000
const spaceCheckMs = 20

export async function openDataCache(options: DataCacheOptions): Promise<DataCache> {
  const { counters, logger } = options
  const directory = resolvePath(options.directory)
  const warn = (error: unknown): void =>
    logger.warn('cannot update the data cache', { directory, error: messageOf(error) })
  const quarterBytes = Math.floor((await disk.diskBytes(directory)) / 4)
  const reserve = await openDiskReserve(directory)
  const spaceBytes = (): number => index.pinnedBytes() + writtenBytes + reserve.bytesAvailable()
  const bytesMax = (limit = options.bytesMax() ?? quarterBytes): number =>
    limit === 'auto' ? Math.max(quarterBytes, spaceBytes()) : limit
  const shares = createCacheShares((owner) => options.userOf?.(owner) ?? owner)
  const stored = await disk.readCache(directory, clock.now())
  const index = createCacheIndex()
  /** Interrupted fills, which a later request may resume. They are evicted first. */
  const partials = createCacheIndex()
  const owners = new Map<string, { names: Set<string>; saved: Promise<void> }>()
  const fills = new Map<string, Fill>()
  /** Deletions in progress by entry name. A new fill of that name waits for them. */
  const deletions = new Map<string, Promise<unknown>>()
  let reservedBytes = 0
  /** The part of `reservedBytes` that is on the disk. */
  let writtenBytes = 0
  let keptSinceEpochMs = stored?.keptSinceEpochMs ?? 0
  /** Serializes the writes to the files of owners and to `kept-since`. */
  let journal = Promise.resolve()
  const closing = new AbortController()
  let synced = Promise.resolve()

  const byUse = (a: disk.StoredEntry, b: disk.StoredEntry): number => a.usedEpochMs - b.usedEpochMs
  for (const [owner, names] of stored?.owners ?? []) {
    owners.set(owner, { names: new Set(names), saved: journal })
    for (const name of new Set(names)) index.pin(name)
  }
  for (const entry of stored?.entries.toSorted(byUse) ?? []) index.add(entry)
  for (const entry of stored?.partials.toSorted(byUse) ?? []) partials.add(entry)
  for (const [owner, { names }] of owners) {
    for (const name of names) shares.set(owner, index.get(name) ?? { name, bytes: 0 })
  }
  const registration = reserve.register({
    bytes: () => index.bytes() + partials.bytes() + writtenBytes,
    unusedBytes: () => index.bytes() - index.pinnedBytes() + partials.bytes(),
    async evict(bytes, idleMs) {
      await evict(bytes, idleMs > 0 ? clock.now() - idleMs : Infinity)
      await Promise.all(deletions.values())
    },
  })
  const emptied = stored && disk.emptyTrash(directory).catch(warn)
  const timer = clock.every(maintenanceEveryMs, () => {
    trim().catch(warn)
    if (keptSinceEpochMs === 0) return
    // The kernel has usually written the files by now, which makes this cheap.
    synced = synced
      .then(() => disk.syncImages(directory, closing.signal))
      .catch((error: unknown) => (closing.signal.aborted ? undefined : warn(error)))
  })

  const usedBytes = (): number => index.bytes() + partials.bytes() + reservedBytes

  function record(write: () => Promise<void>): Promise<void> {
    const written = journal.then(write)
    journal = written.catch(warn)
    return written
  }

  async function discard(entries: readonly disk.StoredEntry[]): Promise<void> {
    if (entries.length === 0) return
    const earlier = Promise.all(entries.flatMap(({ name }) => deletions.get(name) ?? []))
    const deleted = earlier.then(() =>
      inGroups(entries, ({ path }) => disk.discard(directory, path).catch(warn)),
    )
    for (const { name } of entries) deletions.set(name, deleted)
    await deleted
    for (const { name } of entries) if (deletions.get(name) === deleted) deletions.delete(name)
  }

  /** Deletes `bytes` of unused data, or all of it if there is less. */
  async function evict(bytes: number, usedEpochMsMax?: number): Promise<void> {
    const targetBytes = usedBytes() - bytes
    const abandoned = partials.evict(bytes, usedEpochMsMax)
    const victims = index.evict(usedBytes() - targetBytes, usedEpochMsMax)
    for (const { usedEpochMs } of victims)
      keptSinceEpochMs = Math.max(keptSinceEpochMs, usedEpochMs)
    if (victims.length > 0) {
      counters.add('cache_evictions', victims.length)
      record(() => disk.writeKeptSince(directory, keptSinceEpochMs)).catch(() => {})
    }
    await discard([...abandoned, ...victims])
  }

  async function trim(): Promise<void> {
    const all = partials.evict(Infinity)
    const isOld = ({ usedEpochMs }: disk.StoredEntry): boolean =>
      usedEpochMs < clock.now() - partialLifetimeMs
    for (const partial of all) if (!isOld(partial)) partials.add(partial)
    const expired = index
      .unused()
      .filter(
        (one) => isShortLived(one.name) && one.usedEpochMs < clock.now() - shortLifetimeMs(one),
      )
    for (const entry of expired) index.delete(entry)
    await Promise.all([
      discard([...all.filter(isOld), ...expired]),
      evict(usedBytes() - bytesMax()),
    ])
  }

  function cacheFull(message: string): DataError {
    counters.add('cache_full')
    return new DataError('cache_full', message)
  }

  /** Creates the directory of a fill, and the cache itself if it is new or was deleted. */
  async function createPartial(path: string): Promise<void> {
    const create = (): Promise<unknown> => mkdir(path, { mode: 0o700 }).catch(ignoring('EEXIST'))
    if (
      keptSinceEpochMs > 0 &&
      (await create().then(
        () => true,
        () => false,
      ))
    )
      return
    await record(async () => {
      await disk.prepareCache(directory, clock.now() - 1)
      keptSinceEpochMs = Math.max(
        keptSinceEpochMs,
        await disk.readKeptSince(directory, clock.now()),
      )
    })
    await create()
  }

  async function fillEntry(
    request: CacheRequest,
    signal: AbortSignal,
    onBytes: (bytesDone: number) => void,
  ): Promise<void> {
    const { name, sizeBytes } = request
    let ownBytes = 0
    const setWritten = (bytes: number): void => {
      writtenBytes += bytes - ownBytes
      ownBytes = bytes
    }
    using _ = { [Symbol.dispose]: () => setWritten(0) }
    if (request.isLink) setWritten(sizeBytes)
    const freeBytes = (): number => Math.max(0, bytesMax() - index.pinnedBytes() - reservedBytes)
    if (sizeBytes > freeBytes()) await reserve.bytesFree()
    if (sizeBytes > freeBytes()) {
      const [needed, free] = [sizeBytes, freeBytes()].map(formatBytes)
      throw cacheFull(`needs ${needed} in the data cache, but only ${free} is available`)
    }
    const resumed = partials.get(name)
    if (resumed) partials.delete(resumed)
    const path = disk.partialDirectory(directory, name)
    const partial = { name, path, bytes: sizeBytes, modifiedEpochMs: 0, usedEpochMs: 0 }
    let [isResumable, isWriting] = [false, true]
    reservedBytes += sizeBytes
    try {
      await Promise.all([deletions.get(name), evict(usedBytes() - bytesMax())])
      await createPartial(path)
      const content = join(path, 'content')
      await whileSpaceIsFree(
        reserve,
        { signal, everyMs: spaceCheckMs * fills.size },
        (stop, check) =>
          request.fill(content, stop, (bytesDone) => {
            if (isWriting) setWritten(Math.max(ownBytes, Math.min(bytesDone, sizeBytes)))
            check()
            onBytes(bytesDone)
          }),
      )
      const limits = { name, bytesMax: sizeBytes, nowEpochMs: clock.now() }
      const entry = await disk.publish(directory, content, limits)
      if (!entry)
        throw cacheFull(`exceeds the ${formatBytes(sizeBytes)} reserved in the data cache`)
      index.add(entry)
      setWritten(0)
    } catch (error) {
      isResumable = signal.aborted || codeOf(error) === 'unavailable'
      if (codeOf(error) !== 'RESERVE' && !diskFullCause(error)) throw error
      isResumable = false
      await reserve.learnFrom(error)
      // Other data has filled the disk. Eviction lets the next attempt succeed.
      await evict(sizeBytes)
      throw cacheFull('the disk of the data cache is full')
    } finally {
      reservedBytes -= sizeBytes
      isWriting = false
      if (isResumable) partials.add({ ...partial, usedEpochMs: clock.now() })
      else await removeTree(path).catch(warn)
    }
  }

  function startFill(request: CacheRequest): Fill {
    const [controller, waiters] = [new AbortController(), new Set<CacheRequest>()]
    const onBytes = (bytesDone: number): void => {
      for (const waiter of waiters) waiter.onBytes?.(bytesDone)
    }
    counters.add('cache_misses')
    const done = fillEntry(request, controller.signal, onBytes).finally(() => {
      fills.delete(request.name)
    })
    const fill = { request, controller, waiters, done }
    fills.set(request.name, fill)
    return fill
  }

  /** Waits for a fill. Returns without an entry if the caller should try its own fill. */
  async function waitFor(fill: Fill, request: CacheRequest): Promise<void> {
    const { signal, fillKey } = request
    fill.waiters.add(request)
    try {
      await orAborted(fill.done, signal)
    } catch (error) {
      signal.throwIfAborted()
      const isSameSource = fillKey !== undefined && fillKey === fill.request.fillKey
      // The tickets of a tranche that has ended say nothing about this request.
      const isShared = isSameSource && error instanceof DataError && !fill.request.signal.aborted
      if (fill.request === request || isShared) throw error
    } finally {
      fill.waiters.delete(request)
      if (fill.waiters.size === 0) fill.controller.abort()
    }
  }

  function admit(
    owner: string,
    entry: { name: string; bytes: number },
    { isLink }: CacheRequest,
  ): void {
    const all = index.pinnedBytes() + reservedBytes
    if (!isLink && !shares.admits(owner, entry, { all, max: Math.min(bytesMax(), spaceBytes()) }))
      throw cacheFull("the user's other jobs fill their share of the data cache")
    shares.set(owner, entry)
  }

  function addOwner(owner: string, { name, bytes }: disk.StoredEntry): Promise<void> {
    shares.set(owner, { name, bytes })
    const known = owners.get(owner)
    if (known?.names.has(name)) return known.saved
    const state = known ?? { names: new Set<string>(), saved: journal }
    owners.set(owner, state)
    state.names.add(name)
    index.pin(name)
    // Each line starts with its separator, so that an incomplete line does not damage the next one.
    const text = `${known ? '' : JSON.stringify(owner)}\n${name}`
    const path = disk.ownerPath(directory, owner)
    return (state.saved = record(() => appendFile(path, text, { mode: 0o600 })))
  }

  /** A new entry is not checked, so that an imprecise file system cannot cause endless fills. */
  function markUsed(entry: disk.StoredEntry, isHit: boolean): Promise<boolean> {
    entry.usedEpochMs = clock.now()
    return isHit ? disk.touchIfIntact(entry) : disk.touch(entry)
  }

  return {
    async acquire(request) {
      const { name, owner, signal } = request
      assert(/^[0-9a-f]{64}$/.test(name), 'a cache name must have 64 hexadecimal digits')
      if (owner !== undefined)
        admit(owner, index.get(name) ?? { name, bytes: request.sizeBytes }, request)
      let isHit = true
      index.pin(name)
      try {
        for (;;) {
          signal.throwIfAborted()
          if (closing.signal.aborted) throw new DataError('unavailable', 'the data cache is closed')
          const entry = index.get(name)
          if (!entry) {
            isHit = false
            await waitFor(fills.get(name) ?? startFill(request), request)
          } else if (isHit && (await request.isValid?.(entry.path)) === false) {
            if (index.get(name) !== entry) continue
            index.delete(entry)
            await discard([entry])
          } else if (await markUsed(entry, isHit)) {
            // An aborted tranche may already have been released.
            signal.throwIfAborted()
            if (owner !== undefined) await addOwner(owner, entry)
            if (isHit) counters.add('cache_hits')
            if (isHit) counters.add('cache_hit_bytes', entry.bytes)
            return { path: entry.path, isHit }
          } else {
            index.delete(entry)
          }
        }
      } finally {
        index.unpin(name)
        if (owner !== undefined && !owners.get(owner)?.names.has(name)) shares.delete(owner, [name])
      }
    },
    async ifCached(name, use) {
      index.pin(name)
      try {
        const entry = index.get(name)
        if (!entry) return undefined
        if (await markUsed(entry, true)) return await use(entry.path)
        index.delete(entry)
        return undefined
      } finally {
        index.unpin(name)
      }
    },
    async release(owner, how) {
      shares.delete(owner)
      const names = [...(owners.get(owner)?.names ?? [])]
      if (!owners.delete(owner)) return
      const entries = names.flatMap((name) => index.get(name) ?? [])
      for (const entry of entries) entry.usedEpochMs = clock.now()
      for (const name of names) index.unpin(name)
      await record(() => rm(disk.ownerPath(directory, owner), { force: true }))
      await inGroups(entries, disk.touchIfIntact)
      if (how?.discard) {
        const own = new Set(entries)
        const unused = index.unused().filter((entry) => own.has(entry))
        for (const entry of unused) index.delete(entry)
        await discard(unused)
      }
      await evict(usedBytes() - bytesMax())
    },
    disk: reserve,
    pathOf: (name) => index.get(name)?.path,
    owners: () => [...owners.keys()],
    trim,
    keptSinceEpochMs: () => keptSinceEpochMs,
    usage: () => ({
      bytes: usedBytes(),
      bytesInUse: index.pinnedBytes() + reservedBytes,
      bytesMax: bytesMax(),
    }),
    async close() {
      closing.abort()
      registration[Symbol.dispose]()
      timer.stop()
      for (const { controller } of fills.values()) controller.abort()
      await Promise.allSettled([...fills.values()].map(({ done }) => done))
      await Promise.all([emptied, synced, journal, ...deletions.values()])
    },
  }
}

/**
 * Runs a fill until it reaches the reserve of free space, which the database may depend on. Its
 * size cannot be claimed beforehand: that of an image is an estimate, and part of a file may exist.
 * @throws RESERVE
 */
async function whileSpaceIsFree(
  reserve: DiskReserve,
  { signal, everyMs }: { readonly signal: AbortSignal; readonly everyMs: number },
  fill: (signal: AbortSignal, check: () => void) => Promise<void>,
): Promise<void> {
  const full = new AbortController()
  // Eviction starts early, because the fill continues meanwhile.
  const hasSpace = async (): Promise<boolean> =>
    (await reserve.evictFor(reserve.reserveBytes / 4)) || reserve.bytesAvailable() > 0
  const measure = async (): Promise<void> => {
    if (await hasSpace().catch(() => true)) return
    full.abort(new Failure('RESERVE', 'only the reserve of disk space is free'))
  }
  let measuring: Promise<void> | undefined
  const check = (): void => void (measuring ??= measure().finally(() => (measuring = undefined)))
  await measure()
  full.signal.throwIfAborted()
  // Unpacking an image reports no progress.
  const timer = clock.every(everyMs, check)
  try {
    await fill(AbortSignal.any([signal, full.signal]), check)
  } catch (error) {
    full.signal.throwIfAborted()
    throw error
  } finally {
    timer.stop()
  }
}
