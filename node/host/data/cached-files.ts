// Obtains the files of a tranche through the shared cache: sources by URL, and local files from the
// home. The tranche owns each entry until it is removed.

import { chmod } from 'node:fs/promises'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { localCacheName, sourceCacheName } from '../../../protocol/rules/jobs/data/cache-name.ts'
import type { Source } from '../../../protocol/rules/jobs/data/data-list.ts'
import type { ManifestFile } from '../../../protocol/rules/jobs/manifest.ts'
import { download } from '../../data/download.ts'
import { DataError, type CacheRequest, type TicketSource } from '../../data/interface.ts'
import { assembleFile } from '../../staging/assemble-file.ts'
import { codeOf, messageOf } from '../../system/failure.ts'
import type { Staging } from './staging.ts'

export interface CachedFile {
  readonly path: string
  /** The name of the cache entry [DATA-10]. */
  readonly name: string
}

/** Fetches a file that was announced earlier. Repeated calls share one attempt. */
export type PendingFile = () => Promise<CachedFile>

export interface CachedFiles {
  /** The pending file throws DataError. */
  source(source: Source, ticket: () => TicketSource): PendingFile
  /** The pending file throws DataError `cache_full` and `unavailable`, and StagingError. */
  local(file: ManifestFile): PendingFile
}

/** Files are announced before any is fetched, so that the progress has its total from the start. */
export function openCachedFiles(staging: Staging): CachedFiles {
  const { data, document, tranche, store, trees, transfers, signal } = staging
  const known = new Map<string, PendingFile>()
  const announce = (
    from: 'home' | 'urls',
    request: Pick<CacheRequest, 'name' | 'sizeBytes' | 'fill' | 'fillKey'>,
  ): PendingFile => {
    const { name, sizeBytes, fillKey = '' } = request
    const key = `${name} ${fillKey}`
    const earlier = known.get(key)
    if (earlier) return earlier
    const { onBytes, finish } = transfers.expect(from, sizeBytes)
    const acquire = async (): Promise<CachedFile> => {
      const entry = await data.cache.acquire({ ...request, owner: tranche.id, onBytes, signal })
      finish(entry.isHit)
      return { path: entry.path, name }
    }
    let acquired: Promise<CachedFile> | undefined
    const pending: PendingFile = () => (acquired ??= acquire())
    known.set(key, pending)
    return pending
  }
  const { client, counters } = data
  return {
    source: (source, ticket) =>
      announce('urls', {
        name: sourceCacheName(source, { ownerKey: document.key, from: data.config().from }),
        sizeBytes: source.size_bytes,
        fillKey: source.url,
        fill: (path, stop, onBytes) =>
          download({ client, counters, source, path, ticket: ticket(), signal: stop, onBytes }),
      }),
    local(file) {
      const { executable, sizeBytes, chunks } = file
      const peer = trees.submitted?.peer
      const pending = announce('home', {
        name: localCacheName(sha256Hex(JSON.stringify([executable, sizeBytes, chunks])), document.key),
        sizeBytes,
        fill: (path, stop, onBytes) =>
          assembleFile({ file, path, store, peer, signal: stop, onBytes }).catch(asResumable),
      })
      return async () => {
        const cached = await pending()
        if (executable === 1) await chmod(cached.path, 0o555)
        return cached
      }
    },
  }
}

/** The cache retains a partial file only after the error `unavailable`. */
function asResumable(error: unknown): never {
  if (codeOf(error) !== 'TRANSFER_INTERRUPTED') throw error
  throw new DataError('unavailable', messageOf(error))
}
