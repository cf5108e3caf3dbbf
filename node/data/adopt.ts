// Adds a file that the host already has to the cache, such as an uploaded output [PLACE-4].
// The content is copied and verified, never linked: a task could still modify its own file.

import { writeFile } from 'node:fs/promises'
import { createSha256 } from '../system/sha256.ts'
import { checksumError } from './download.ts'
import { DataError, type CacheRequest, type DataCache } from './interface.ts'

export interface Adoption extends Omit<CacheRequest, 'fill'> {
  readonly sha256: string
  /** Is not called if the cache already has the entry. */
  open(): AsyncIterable<Uint8Array>
}

/** @throws DataError `cache_full`, `changed`, `checksum` */
export function adoptFile(cache: DataCache, adoption: Adoption): ReturnType<DataCache['acquire']> {
  return cache.acquire({
    ...adoption,
    fill: (path, signal, onBytes) =>
      writeFile(path, verified(adoption, onBytes), { signal, mode: 0o600 }),
  })
}

async function* verified(
  adoption: Adoption,
  onBytes: (bytesDone: number) => void,
): AsyncGenerator<Uint8Array> {
  const hash = createSha256()
  let bytesDone = 0
  for await (const chunk of adoption.open()) {
    bytesDone += chunk.length
    if (bytesDone > adoption.sizeBytes) throw new DataError('changed', 'grew while it was copied')
    hash.update(chunk)
    yield chunk
    onBytes(bytesDone)
  }
  const actual = hash.hex()
  if (actual !== adoption.sha256) throw checksumError(actual, adoption.sha256)
}
