// Provides the roots of a tranche [ROOT-3]. The archive of a layer is fetched only if the cache
// lacks the unpacked layer, and every earlier version whose changes the job has [ROOT-6].

import { lstat } from 'node:fs/promises'
import { basename, dirname, join, relative } from 'node:path'
import { localCacheName } from '../../../protocol/rules/jobs/data/cache-name.ts'
import { sizeOf, type Manifest, type ManifestFile } from '../../../protocol/rules/jobs/manifest.ts'
import { siteBytesOf, siteLayersOf } from '../../../protocol/rules/jobs/platform/home-software.ts'
import { datasetWord } from '../../../protocol/rules/jobs/platform/job-platform.ts'
import {
  ancestorsOf,
  archiveIdOf,
  archivePath,
  baseOfChanges,
  changesPaths,
  datasetIdOf,
  fileLayerIdOf,
  isArchivePath,
  isInside,
  layerFilesPath,
  restOf,
  rootPaths,
  rootsDirectory,
  type Layer,
} from '../../../protocol/rules/jobs/roots.ts'
import { DataError } from '../../data/interface.ts'
import { prepareLayer, type LayerChanges } from '../../data/layer.ts'
import type { TaskMount } from '../../scheduler/driver.ts'
import { quoted, StagingError } from '../../staging/staging-error.ts'
import { inParallel } from '../../system/parallel.ts'
import type { CachedFiles, PendingFile } from './cached-files.ts'
import type { DataDirectory, Mounts } from './data-directory.ts'
import { resolveDataset } from './datasets.ts'
import { linkLayer } from './file-layers.ts'
import type { Staging } from './staging.ts'

type RootStaging = Staging & { readonly files: CachedFiles; readonly directory: DataDirectory }
/** The files of all layers, by their tree paths. */
type Archives = ReadonlyMap<string, ManifestFile>

/** Number of layers that are fetched and unpacked concurrently. */
const concurrency = 3
/** The list of deleted entries is read into memory. */
const deletedBytesMax = 16 * 2 ** 20

/** @throws StagingError, DataError `cache_full` and `unavailable` */
export async function stageRoots(
  staging: RootStaging,
  submitted: Manifest,
): Promise<Pick<Mounts, 'roots' | 'home'>> {
  const { document, tranche, site, transfers } = staging
  const { roots } = document
  if (!roots) return {}
  if (roots.in_place.length > 0 && tranche.home !== site) throw refused('in_place at another site')
  const archives = new Map(
    submitted.files.filter(({ path }) => isArchivePath(path)).map((file) => [file.path, file]),
  )
  const layers: TaskMount[] = []
  const ofSite = siteLayersOf(document)
  const others = [
    document.seen_at ?? '/',
    ...rootPaths({ ...roots, layers: roots.layers.filter((one) => !ofSite.includes(one)) }),
  ]
  // [EXPORT-7] At its home a task sees the originals, unless another root covers them.
  const isVisible = (layer: Layer): boolean => !others.some((one) => isInside(layer.path, one))
  const sent = roots.layers.filter((one) => tranche.home !== site || !isVisible(one))
  await inParallel(sent, concurrency, async (layer) => {
    const source = (await datasetAt(staging, layer)) ?? (await stageLayer(staging, layer, archives))
    await requireMountPoints(layer, source, [...roots.layers, ...roots.in_place])
    layers.push({ kind: 'layer', source, path: layer.path, isFile: layer.kind === 'file' })
  }).finally(() => transfers.setUnpacking(false))
  const mounts: TaskMount[] = [
    ...roots.directories.map((path) => ({
      kind: 'task' as const,
      source: rootsDirectory + path,
      path,
    })),
    ...layers.toSorted((a, b) => (a.path < b.path ? -1 : 1)),
    ...roots.links.map(({ path, target }) => ({ kind: 'link' as const, source: target, path })),
    ...roots.in_place.map(({ path, kind }) => ({
      kind: 'original' as const,
      source: path,
      path,
      isFile: kind === 'file',
    })),
  ]
  return { roots: mounts, home: roots.home }
}

/** [ROOT-8] Returns the local directory of a layer that is a data set. */
async function datasetAt({ data, document, site, tranche }: Staging, layer: Layer) {
  if (layer.bytes > 0) return undefined
  const { datasets } = data.config()
  const isLayer = (word: string): boolean => datasetIdOf(word) === layer.archive
  for (const [name, { version }] of datasets) {
    if (!isLayer(datasetWord({ name, version }))) continue
    const access = { datasets, site, home: tranche.home }
    return (await resolveDataset(access, { name, subpath: '' })).root
  }
  const lacking = document.platform?.datasets?.find(isLayer)
  if (lacking !== undefined) throw refused(`${site} has no data set ${quoted(lacking)}`)
  return undefined
}

async function stageLayer(staging: RootStaging, layer: Layer, archives: Archives): Promise<string> {
  if (archives.has(archivePath(layer)) || !archives.has(archivePath(restOf(layer))))
    return unpackLayer(staging, layer, archives)
  const start = `${layerFilesPath(layer)}/`
  const files = [...archives.values()].filter(({ path }) => path.startsWith(start))
  const named = files.map((file) => ({ ...file, path: file.path.slice(start.length) }))
  const bytes = layer.bytes - sizeOf({ files, directories: [] })
  if (bytes < 0 || fileLayerIdOf(layer, named) !== layer.archive)
    throw refused(`the inputs do not have the files of ${quoted(layer.path)}`)
  const unpacked = await unpackLayer(staging, { ...layer, ...restOf(layer), bytes }, archives)
  staging.transfers.setUnpacking(false)
  return linkLayer(staging, { layer, unpacked, files })
}

async function unpackLayer(
  { document, data, tranche, files, transfers, signal }: RootStaging,
  layer: Omit<Layer, 'archive'> & { readonly archive: string },
  archives: Archives,
): Promise<string> {
  const fetch = async (file: PendingFile): Promise<string> => {
    const path = await file.fetch()
    transfers.setUnpacking(true)
    return path
  }
  const changesOf = (): LayerChanges[] =>
    [...archives.values()]
      .toSorted((a, b) => a.sizeBytes - b.sizeBytes)
      .flatMap((changed) => {
        const base = baseOfChanges(layer, changed.path)
        if (base === undefined) return []
        const deleted = archives.get(changesPaths(layer, base).deleted)
        if (deleted && deleted.sizeBytes > deletedBytesMax) return []
        return {
          baseName: localCacheName(base, document.key),
          fetch: async () => ({
            deleted: deleted && (await files.local(deleted).fetch()),
            changed: await fetch(files.local(changed)),
          }),
        }
      })
  const file = archives.get(archivePath(layer))
  if (!file) throw refused(`the inputs have no archive of ${quoted(layer.path)}`)
  const isShared = siteLayersOf(document).some((one) => one === layer)
  // The home has verified the size only for the archive that the document names.
  if (isShared && siteBytesOf(document) > 0 && archiveIdOf(file) !== layer.archive)
    throw refused(`the archive of ${quoted(layer.path)} was replaced`)
  const archive = files.local(file, isShared ? 'home' : 'owner')
  return prepareLayer({
    cache: data.cache,
    owner: tranche.id,
    layer,
    signal,
    archiveName: archive.name,
    fetch: () => fetch(archive),
    // [EXPORT-7] Nothing proves that the changes yield the content of the archive.
    changes: isShared ? [] : changesOf(),
  }).catch((error: unknown) => {
    throw error instanceof DataError && error.code === 'bad_image' ? refused(error.message) : error
  })
}

type Point = Pick<Layer, 'path' | 'kind'>

/** bubblewrap would follow a link of the archive, and cannot create a mount point in a layer. */
async function requireMountPoints(
  layer: Point,
  source: string,
  all: readonly Point[],
): Promise<void> {
  for (const { path, kind } of all.filter((one) => isInside(one.path, layer.path))) {
    const point = join(basename(source), relative(layer.path, path))
    for (const name of [...ancestorsOf(point), point]) {
      const status = await lstat(join(dirname(source), name)).catch(() => undefined)
      const isRight = name === point && kind === 'file' ? status?.isFile() : status?.isDirectory()
      if (!isRight)
        throw refused(`the archive of ${quoted(layer.path)} has no ${kind} ${quoted(path)}`)
    }
  }
}

function refused(why: string): StagingError {
  return new StagingError('TREE_REFUSED', `cannot mount the job's roots: ${why}`)
}
