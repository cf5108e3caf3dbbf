// Keeps the descriptions of site layers in files, and their archives in the chunk store [EXPORT-5].
// All of it is a cache: what is lost is listed and packed again.

import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { SiteArchive, SiteLayer } from '../../../protocol/api/site-software.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { Hash } from '../../../protocol/base/ids.ts'
import { chunkLength } from '../../../protocol/rules/jobs/manifest.ts'
import { archiveIdOf } from '../../../protocol/rules/jobs/roots.ts'
import { siteLayersOwner, type ChunkStore } from '../../staging/chunk-store.ts'
import { BoundedMap } from '../../system/bounded-map.ts'
import { ignoreAbsent } from '../../system/failure.ts'

export interface StoredLayer {
  readonly layer: SiteLayer
  readonly archive: SiteArchive
}

export interface ArchiveWriter extends AsyncDisposable {
  readonly archive: SiteArchive
  readonly add: (hash: Hash, bytes: Uint8Array) => Promise<void>
  finish(layer: SiteLayer): Promise<void>
}

export interface LayerStore {
  /** Returns the description of the version that was packed last. */
  known(id: string): SiteLayer | undefined
  /** Returns the archive of this version, if all its chunks exist. They then last for the grace period. */
  archiveOf(layer: SiteLayer): Promise<SiteArchive | undefined>
  /** Also knows the archives that have been replaced since the daemon started. */
  sizeOf(archiveId: Hash): number | undefined
  write(): ArchiveWriter
  /** [EXPORT-9] Records that the rules with this key allow all entries of the archive. */
  approve(archive: SiteArchive, rulesKey: string): Promise<void>
  isApproved(archiveId: Hash, rulesKey: string): boolean
}

export const storedLayersMax = 2_048
/** Archives beyond this share of the spool remain only while nothing else needs the space. */
const spoolShares = 4

export function idOf({ path, content }: Pick<SiteLayer, 'path' | 'content'>): string {
  return sha256Hex(`${content} ${path}`)
}

export async function openLayerStore(directory: string, chunks: ChunkStore): Promise<LayerStore> {
  const all: StoredLayer[] = []
  for (const name of (await readdir(directory).catch(ignoreAbsent)) ?? []) {
    const one = name.length === 64 && (await readCached<StoredLayer>(join(directory, name)))
    if (one) all.push(one)
  }
  all.sort((a, b) => a.layer.listedEpochMs - b.layer.listedEpochMs)
  /** The least recently used comes first. */
  const stored = new Map<string, StoredLayer>()
  const sizes = new BoundedMap<Hash, number>(8 * storedLayersMax)
  const writing = new Set<SiteArchive>()
  const use = (one: StoredLayer): void => {
    stored.delete(idOf(one.layer))
    stored.set(idOf(one.layer), one)
    sizes.refresh(archiveIdOf(one.archive), one.archive.sizeBytes)
  }
  all.forEach(use)
  const trim = async (): Promise<void> => {
    let leftBytes = chunks.usage().bytesMax / spoolShares
    const kept = [...writing]
    for (const { archive } of [...stored.values()].reverse()) {
      if (archive.sizeBytes > leftBytes) continue
      leftBytes -= archive.sizeBytes
      kept.push(archive)
    }
    await chunks.narrow(siteLayersOwner, new Set(kept.flatMap((one) => one.chunks)))
    for (const id of [...stored.keys()].slice(0, -storedLayersMax)) {
      stored.delete(id)
      await rm(join(directory, id), { force: true })
    }
  }
  await trim()
  return {
    ...(await openApprovals(join(directory, 'approved'))),
    known: (id) => stored.get(id)?.layer,
    sizeOf: (archiveId) => sizes.get(archiveId),
    async archiveOf(layer) {
      const one = stored.get(idOf(layer))
      if (one?.layer.key !== layer.key) return undefined
      use(one)
      const { archive } = one
      const lengths = new Map(
        archive.chunks.map((hash, at) => [hash, chunkLength(archive.sizeBytes, at)]),
      )
      return (await chunks.missing(lengths)).size === 0 ? archive : undefined
    },
    write() {
      const archive = { chunks: [] as Hash[], sizeBytes: 0 }
      writing.add(archive)
      return {
        archive,
        async add(hash, bytes) {
          await chunks.put(hash, bytes)
          archive.chunks.push(hash)
          archive.sizeBytes += bytes.length
          await chunks.retain(siteLayersOwner, [hash])
        },
        async finish(layer) {
          await writeCached(join(directory, idOf(layer)), { layer, archive })
          use({ layer, archive })
        },
        [Symbol.asyncDispose]() {
          writing.delete(archive)
          return trim()
        },
      }
    },
  }
}

async function openApprovals(path: string): Promise<Pick<LayerStore, 'approve' | 'isApproved'>> {
  const approved = new BoundedMap<Hash, string>(2 * storedLayersMax)
  for (const entry of (await readCached<[Hash, string][]>(path)) ?? []) approved.set(...entry)
  let [saved, isDirty] = [Promise.resolve(), false]
  const save = async (): Promise<void> => {
    if (!isDirty) return
    isDirty = false
    await writeCached(path, [...approved])
  }
  return {
    isApproved: (archiveId, rulesKey) => approved.get(archiveId) === rulesKey,
    approve(archive, rulesKey) {
      const id = archiveIdOf(archive)
      isDirty ||= approved.get(id) !== rulesKey
      approved.refresh(id, rulesKey)
      return (saved = saved.then(save, save))
    },
  }
}

/** The checksum detects a file that a crash has left incomplete. */
export async function writeCached(path: string, value: unknown): Promise<void> {
  const text = JSON.stringify(value)
  await mkdir(join(path, '..'), { recursive: true, mode: 0o700 })
  await writeFile(path, `${sha256Hex(text)}\n${text}`)
}

export async function readCached<T>(path: string): Promise<T | undefined> {
  const [checksum, text = ''] =
    (await readFile(path, 'utf8').catch(ignoreAbsent))?.split('\n') ?? []
  return checksum === sha256Hex(text) ? (JSON.parse(text) as T) : undefined
}
