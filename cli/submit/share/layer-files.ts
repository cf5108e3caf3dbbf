// [ROOT-7] Sends read-only data file by file, so that a new file costs only its own size. The
// archive keeps the rest: directories, links, and small files if there are very many.

import { lstatSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { inParallel } from '../../../node/system/parallel.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { Hash } from '../../../protocol/base/ids.ts'
import { limits } from '../../../protocol/base/limits.ts'
import {
  comparePaths,
  pathErrorOf,
  type ManifestFile,
} from '../../../protocol/rules/jobs/manifest.ts'
import { layerFilesPath } from '../../../protocol/rules/jobs/roots.ts'
import type { Context } from '../../base/command.ts'
import type { LiveLine } from '../../base/progress.ts'
import { inputChangedError, totalBytes, type ChunkLocation } from '../inputs.ts'
import { uploadSnapshot } from '../upload.ts'
import { hashOf, lockCacheFile, openHashes, readingProgress } from './file-hashes.ts'
import type { ListedLayer } from './list-layer.ts'
import { treeFileOf } from './list-share.ts'

export interface SplitLayer {
  /** What the archive has. */
  readonly rest: ListedLayer
  /** The other files, relative to the layer's parent directory. */
  readonly files: readonly Pick<ManifestFile, 'path' | 'sizeBytes'>[]
}

/** Less data is packed again at once. */
const splitBytesMin = 2 ** 20
/** Each file costs a request and a cache entry at a host. */
const [smallBytes, smallFilesMax, filesMax] = [64 * 2 ** 10, 1_000, 20_000]
/** A host links every packed entry for each tranche, which costs as much as copying this. */
const linkBytes = 16 * 2 ** 10
const concurrency = 8

/** @param treeEntries the number of the job's other files */
export function splitLayers(layers: readonly ListedLayer[], treeEntries: number): SplitLayer[] {
  // The job may still inherit files.
  let filesLeft = Math.min(filesMax, Math.max(0, limits.filesPerManifest - treeEntries) >> 1)
  return layers.map((layer) => {
    const split = splitLayer(layer, layer.isSoftware ? [] : separateFiles(layer, filesLeft))
    filesLeft -= split.files.length
    return split
  })
}

function separateFiles({ names, entries, key }: ListedLayer, countMax: number) {
  const directory = layerFilesPath({ archive: key })
  const all = names
    .map((path, at) => ({ path, sizeBytes: entries[at]!.sizeBytes }))
    .filter(({ path, sizeBytes }) => sizeBytes > 0 && !pathErrorOf(`${directory}/${path}`))
  const large = all.filter(({ sizeBytes }) => sizeBytes >= smallBytes)
  const files = (all.length - large.length > smallFilesMax ? large : all)
    .toSorted((a, b) => b.sizeBytes - a.sizeBytes)
    .slice(0, countMax)
  const bytesMin = Math.max(splitBytesMin, linkBytes * (names.length - files.length))
  return totalBytes(files) >= bytesMin && names.length <= limits.filesPerManifest ? files : []
}

function splitLayer(layer: ListedLayer, files: SplitLayer['files']): SplitLayer {
  if (files.length === 0) return { rest: layer, files }
  const separate = new Set(files.map(({ path }) => path))
  const isPacked = (_: unknown, at: number): boolean => !separate.has(layer.names[at]!)
  const rest = {
    ...layer,
    isRest: true,
    names: layer.names.filter(isPacked),
    entries: layer.entries.filter(isPacked),
    key: sha256Hex([layer.key, ...separate].join('\0')),
    sizeBytes: layer.sizeBytes - totalBytes(files),
    diskBytes: layer.diskBytes - totalBytes(files),
  }
  return { rest, files }
}

/** Returns the files that an earlier submission has hashed. Reads none. */
export function knownFiles({ terminal }: Context, { rest, files }: SplitLayer): ManifestFile[] {
  if (files.length === 0) return []
  const cache = openHashes(cacheKey(rest), terminal)
  return files.flatMap(({ path: name }) => {
    const { path, stats } = located(rest, name)
    const hashes = stats && cache.get(path, stats)
    return hashes ? treeFileOf({ name, path, hashes, stats }, new Map()) : []
  })
}

/** @throws CommandFailure `inputs_changed`, `no_input`, and those of the upload */
export async function uploadFiles(
  context: Context,
  { rest, files }: SplitLayer,
  line: LiveLine,
): Promise<ManifestFile[]> {
  if (files.length === 0) return []
  const { terminal, signal } = context
  // A workflow manager submits many jobs at once, of which one reads the files for all.
  const release = await lockCacheFile(terminal, cacheKey(rest))
  try {
    const cache = openHashes(cacheKey(rest), terminal)
    const chunks = new Map<Hash, ChunkLocation>()
    const sent: ManifestFile[] = []
    const found = files.map(({ path: name }) => {
      const { path, stats } = located(rest, name)
      if (!stats?.isFile()) throw inputChangedError(path)
      return { name, path, stats }
    })
    const onBytes = readingProgress(
      found.map(({ path, stats }) => [path, stats]),
      cache,
      line,
      signal,
    )
    await inParallel(found, concurrency, async ({ name, path, stats }) => {
      const hashed = await hashOf(path, stats, cache, onBytes)
      if (!hashed) throw inputChangedError(path)
      sent.push(treeFileOf({ name, path, ...hashed }, chunks))
    })
    cache.save()
    await uploadSnapshot({ chunks }, context.client(), line)
    return sent.sort((a, b) => comparePaths(a.path, b.path))
  } finally {
    release?.()
    line.clear()
  }
}

function located(layer: ListedLayer, name: string) {
  const path = join(dirname(layer.path), name)
  return { path, stats: lstatSync(path, { bigint: true, throwIfNoEntry: false }) }
}

function cacheKey({ path }: ListedLayer): string {
  return `layer files ${path}`
}
