// Unpacks a layer, a read-only root of a job, once into the cache [ROOT-4].

import { rename } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { layerCacheName } from '../../protocol/rules/jobs/data/cache-name.ts'
import type { Layer } from '../../protocol/rules/jobs/roots.ts'
import { withWorkDirectory } from './image.ts'
import type { DataCache } from './interface.ts'
import { commandFailure, findProgram, unpackSandbox } from './unpack-sandbox.ts'
import { rootName, unpackTar } from './unpack.ts'

export interface LayerRequest {
  readonly cache: DataCache
  /** See `CacheRequest`. */
  readonly owner: string
  readonly layer: Layer
  /** The name of the archive's cache entry [DATA-10], from which that of the layer is derived. */
  readonly archiveName: string
  /** Returns the archive's path. Not called if the layer is in the cache. */
  fetch(): Promise<string>
  readonly signal: AbortSignal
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
      const archive = await request.fetch()
      await withWorkDirectory(directory, async (work) => {
        const bytesMax = spareBytes + spareFactor * layer.bytes
        await unpackTar(archive, { directory: work, bytesMax, signal: stop })
        await rename(join(work, rootName), join(directory, rootName))
      })
    },
  })
  return join(path, rootName, basename(layer.path))
}

/** Returns whether the daemon can unpack layers. Its service may be denied user namespaces. */
export async function canUnpackLayers(): Promise<boolean> {
  const tar = findProgram('tar')
  if (tar === undefined) return false
  return (await commandFailure([...unpackSandbox([tar]), '--', tar, '--version'])) === undefined
}
