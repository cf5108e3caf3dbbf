// Unpacks a layer, a read-only root of a job, once into the cache [ROOT-4]. If the cache has an
// earlier version, only the changes are unpacked, and the other files are hard links [ROOT-6].
//
// Invariant: no program that reads an archive can reach a file of the earlier version.

import { cp, link, lstat, mkdir, readdir, readFile, rename, utimes, chmod } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { layerCacheName } from '../../protocol/rules/jobs/data/cache-name.ts'
import type { Layer } from '../../protocol/rules/jobs/roots.ts'
import { ignoreAbsent } from '../system/failure.ts'
import { isUnpackedIntact } from './cache-directory.ts'
import { inGroups } from './cache-tree.ts'
import { withWorkDirectory } from './image.ts'
import type { DataCache } from './interface.ts'
import { sandboxForTar } from './unpack-sandbox.ts'
import { rootName, unpackTar } from './unpack.ts'

export interface LayerRequest {
  readonly cache: DataCache
  /** See `CacheRequest`. */
  readonly owner: string
  readonly layer: Pick<Layer, 'path' | 'bytes'>
  /** The name of the archive's cache entry [DATA-10], from which that of the layer is derived. */
  readonly archiveName: string
  /** Returns the archive's path. Not called if the layer is in the cache. */
  fetch(): Promise<string>
  /** In order of preference. */
  readonly changes: readonly LayerChanges[]
  readonly signal: AbortSignal
}

export interface LayerChanges {
  /** The `archiveName` of the earlier version. */
  readonly baseName: string
  /** Returns the paths of the archive of changed entries, and of the list of deleted ones. */
  fetch(): Promise<{ readonly changed: string; readonly deleted: string | undefined }>
}

/** An archive is padded, and file systems allocate space in blocks of different sizes. */
const [spareBytes, spareFactor] = [16 * 2 ** 20, 4]

/**
 * Returns the path of the layer's file or directory, which the archive has under its base name.
 *
 * @throws DataError `bad_image`, `cache_full`, `unavailable`, and the errors of `fetch`
 */
export async function prepareLayer(request: LayerRequest): Promise<string> {
  const { cache, owner, layer, signal } = request
  const { path } = await cache.acquire({
    name: layerCacheName(request.archiveName),
    sizeBytes: layer.bytes,
    owner,
    signal,
    async fill(directory, stop) {
      const unpack = (archive: string): Promise<void> =>
        withWorkDirectory(directory, async (work) => {
          const bytesMax = spareBytes + spareFactor * layer.bytes
          const sandbox = await sandboxForTar()
          await unpackTar(archive, { directory: work, bytesMax, signal: stop, sandbox })
          await rename(join(work, rootName), join(directory, rootName))
        })
      for (const changes of request.changes) {
        const isComplete = await cache.ifCached(layerCacheName(changes.baseName), async (base) => {
          const { changed, deleted } = await changes.fetch()
          const names = deleted === undefined ? [] : (await readFile(deleted, 'utf8')).split('\0')
          await unpack(changed)
          const [from, to] = [join(base, rootName), join(directory, rootName)]
          try {
            await linkUnchanged({ from, to, deleted: new Set(names), signal: stop }, '')
          } catch {
            // The entire archive does not depend on the earlier version.
            stop.throwIfAborted()
            return false
          }
          // A scratch cleaner may have been at work meanwhile.
          return isUnpackedIntact(base)
        })
        if (isComplete) return
        if (isComplete === false) break
      }
      await unpack(await request.fetch())
    },
  })
  return join(path, rootName, basename(layer.path))
}

interface Versions {
  readonly from: string
  readonly to: string
  readonly deleted: ReadonlySet<string>
  /** Whether the directories that exist already also get the times of `from`. */
  readonly hasSourceTimes?: boolean
  readonly signal: AbortSignal
}

/** Adds the entries of a directory that are neither replaced nor deleted. Follows no symbolic link. */
export async function linkUnchanged(versions: Versions, directory: string): Promise<void> {
  const { from, to, deleted, signal } = versions
  signal.throwIfAborted()
  const [source, target] = [join(from, directory), join(to, directory)]
  const changed = await lstat(target).catch(ignoreAbsent)
  if (changed && !changed.isDirectory()) return
  const { atime, mtime, mode } = changed && !versions.hasSourceTimes ? changed : await lstat(source)
  if (!changed) await mkdir(target).then(() => chmod(target, mode))
  const replaced = new Set(changed ? await readdir(target) : [])
  const kept = (await readdir(source, { withFileTypes: true })).filter(
    ({ name }) => !deleted.has(join(directory, name)),
  )
  const files = kept.filter((one) => !one.isDirectory() && !replaced.has(one.name))
  const errors = await inGroups(files, ({ name }) =>
    linkOrCopy({ from: join(source, name), to: join(target, name) }).catch((error: Error) => error),
  )
  // No call may still be writing when the caller starts again.
  for (const error of errors) if (error) throw error
  for (const { name } of kept.filter((one) => one.isDirectory()))
    await linkUnchanged(versions, join(directory, name))
  await utimes(target, atime, mtime)
}

/** Some parallel file systems have no hard links between directories. */
function linkOrCopy({ from, to }: Pick<Versions, 'from' | 'to'>): Promise<void> {
  return link(from, to).catch(() =>
    cp(from, to, { preserveTimestamps: true, verbatimSymlinks: true }),
  )
}
