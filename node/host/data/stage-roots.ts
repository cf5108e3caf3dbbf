// Provides the roots of a tranche [ROOT-3]. The archive of a layer is fetched only if the cache
// lacks the unpacked layer, and every earlier version whose changes the job has [ROOT-6].

import { lstat } from 'node:fs/promises'
import { basename, dirname, join, relative } from 'node:path'
import { localCacheName } from '../../../protocol/rules/jobs/data/cache-name.ts'
import type { Manifest } from '../../../protocol/rules/jobs/manifest.ts'
import { siteBytesOf, siteLayersOf } from '../../../protocol/rules/jobs/platform/home-software.ts'
import {
  ancestorsOf,
  archiveIdOf,
  archivePath,
  baseOfChanges,
  changesPaths,
  isArchivePath,
  isInside,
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
import type { Mounts } from './data-directory.ts'
import type { Staging } from './staging.ts'

/** Number of layers that are fetched and unpacked concurrently. */
const concurrency = 3
/** The list of deleted entries is read into memory. */
const deletedBytesMax = 16 * 2 ** 20

/** @throws StagingError, DataError `cache_full` and `unavailable` */
export async function stageRoots(
  staging: Staging & { readonly files: CachedFiles },
  submitted: Manifest,
): Promise<Pick<Mounts, 'roots' | 'home'>> {
  const { document, data, tranche, site, files, transfers, signal } = staging
  const { roots } = document
  if (!roots) return {}
  const covering = rootPaths(roots).find((path) => isInside(data.jobsDirectory, path))
  // In an image, a root covers nothing of the host.
  if (covering !== undefined && !staging.document.data?.image)
    throw refused(`${quoted(covering)} contains this site's job files`)
  if (roots.in_place.length > 0 && tranche.home !== site) throw refused('in_place at another site')
  const archives = new Map(
    submitted.files.filter(({ path }) => isArchivePath(path)).map((file) => [file.path, file]),
  )
  const fetch = async (file: PendingFile): Promise<string> => {
    const path = await file.fetch()
    transfers.setUnpacking(true)
    return path
  }
  const changesOf = (layer: Layer): LayerChanges[] =>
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
    const file = archives.get(archivePath(layer))
    if (!file) throw refused(`the inputs have no archive of ${quoted(layer.path)}`)
    const isShared = ofSite.includes(layer)
    // The home has verified the size only for the archive that the document names.
    if (isShared && siteBytesOf(document) > 0 && archiveIdOf(file) !== layer.archive)
      throw refused(`the archive of ${quoted(layer.path)} was replaced`)
    const archive = files.local(file, isShared ? 'home' : 'owner')
    const source = await prepareLayer({
      cache: data.cache,
      owner: tranche.id,
      layer,
      signal,
      archiveName: archive.name,
      fetch: () => fetch(archive),
      // [EXPORT-7] Nothing proves that the changes yield the content of the archive.
      changes: isShared ? [] : changesOf(layer),
    }).catch((error: unknown) => {
      throw error instanceof DataError && error.code === 'bad_image'
        ? refused(error.message)
        : error
    })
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
