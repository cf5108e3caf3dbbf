// Obtains the files of a tranche through the shared cache: sources by URL, and archives and images
// from the home. The tranche owns each entry until it is removed.

import {
  contentIdOf,
  homeCacheName,
  localCacheName,
  sourceCacheName,
} from '../../../protocol/rules/jobs/data/cache-name.ts'
import type { Source } from '../../../protocol/rules/jobs/data/data-list.ts'
import type { ManifestFile } from '../../../protocol/rules/jobs/manifest.ts'
import { download } from '../../data/download.ts'
import { DataError, type CacheRequest, type TicketSource } from '../../data/interface.ts'
import { openRetries } from '../../data/retries.ts'
import { openAssembler } from '../../staging/assemble-file.ts'
import { codeOf, messageOf } from '../../system/failure.ts'
import type { Staging } from './staging.ts'
import type { Transfer } from './transfer-totals.ts'

export interface PendingFile {
  /** The name of the cache entry [DATA-10]. */
  readonly name: string
  readonly sizeBytes: number
  /** Adds the file to the expected bytes of the progress report. Idempotent. */
  announce(): void
  /** Returns the path of the cache entry. Repeated calls share one attempt. */
  fetch(): Promise<string>
}

export interface CachedFiles {
  /** Its `fetch` throws DataError. */
  source(source: Source, ticket: TicketSource): PendingFile
  /** Its `fetch` throws DataError `cache_full` and `unavailable`, and StagingError. */
  local(file: ManifestFile, scope?: 'owner' | 'home'): PendingFile
}

export function openCachedFiles(staging: Staging): CachedFiles {
  const { data, document, tranche, store, trees, transfers, signal } = staging
  const known = new Map<string, PendingFile>()
  const pendingOf = (
    from: 'home' | 'urls',
    request: Pick<CacheRequest, 'name' | 'sizeBytes' | 'fill' | 'fillKey'>,
  ): PendingFile => {
    const { name, sizeBytes, fillKey = '' } = request
    const key = `${name} ${fillKey}`
    const earlier = known.get(key)
    if (earlier) return earlier
    let transfer: Transfer | undefined
    let acquired: Promise<string> | undefined
    const announce = (): Transfer => (transfer ??= transfers.expect(from, sizeBytes))
    const acquire = async (): Promise<string> => {
      const { onBytes, finish } = announce()
      const entry = await data.cache.acquire({ ...request, owner: tranche.id, onBytes, signal })
      finish(entry.isHit)
      return entry.path
    }
    const pending = { name, sizeBytes, announce, fetch: () => (acquired ??= acquire()) }
    known.set(key, pending)
    return pending
  }
  const { client, counters } = data
  let waits = 0
  const retries = openRetries({
    onWait(_, waitMs) {
      waits += waitMs > 0 ? 1 : -1
      transfers.setThrottled(waits > 0)
    },
  })
  return {
    source: (source, ticket) =>
      pendingOf('urls', {
        name: sourceCacheName(source, {
          ownerKey: document.key,
          nonce: document.nonce,
          from: data.config().from,
        }),
        sizeBytes: source.size_bytes,
        // A secret that the server rejects says nothing about another secret.
        fillKey: source.secret ? `${source.url} ${document.nonce} ${source.secret}` : source.url,
        fill: (path, stop, onBytes) =>
          download({ client, counters, retries, source, path, ticket, signal: stop, onBytes }),
      }),
    local(file, scope) {
      const { sizeBytes } = file
      return pendingOf('home', {
        name:
          scope === 'home'
            ? homeCacheName(contentIdOf(file), tranche.home)
            : localCacheName(contentIdOf(file), document.key),
        sizeBytes,
        fill: (path, stop, onBytes) =>
          openAssembler(
            store,
            trees.submitted?.peer,
          )({ file, path, signal: stop, onBytes }).catch(asResumable),
      })
    },
  }
}

/** The cache retains a partial file only after the error `unavailable`. */
export function asResumable(error: unknown): never {
  if (codeOf(error) !== 'TRANSFER_INTERRUPTED') throw error
  throw new DataError('unavailable', messageOf(error))
}
