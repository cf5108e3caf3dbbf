// Removes the chunks that no owner retains: the discarded ones, and then the oldest cached ones.

import { rmSync } from 'node:fs'
import type { Hash } from '../../../protocol/base/ids.ts'
import { inParallel } from '../../system/parallel.ts'
import { isUnowned, type UnownedKind } from './chunk-index.ts'
import type { SpoolParts } from './reconcile.ts'

export interface Removed {
  readonly chunks: number
  readonly bytes: number
}

const concurrency = 16

/**
 * Removes only chunks that were last used up to `usedEpochMsMax`, and cached ones only until a total
 * of `wanted` is reached. Also returns the latest use of a cached chunk that it removed, or 0.
 */
export async function collectGarbage(
  { index, files, signal }: SpoolParts,
  usedEpochMsMax: number,
  wanted: Partial<Removed>,
  stop?: AbortSignal,
): Promise<Removed & { readonly usedEpochMs: number }> {
  const removed = { chunks: 0, bytes: 0, usedEpochMs: 0 }
  const remove = (hash: Hash): void => {
    const chunk = index.get(hash)
    if (!isUnowned(chunk) || chunk.usedEpochMs > usedEpochMsMax) return
    // The unlink is synchronous, so that no call can start using the chunk after the check.
    if (chunk.isFile) rmSync(files.pathOf(hash), { force: true })
    index.set(hash, { ...chunk, sizeBytes: 0 })
    removed.chunks++
    removed.bytes += chunk.sizeBytes
    if (!chunk.isDiscarded) removed.usedEpochMs = Math.max(removed.usedEpochMs, chunk.usedEpochMs)
  }
  async function* oldest(kind: UnownedKind, most: number, bytes = Infinity): AsyncIterable<Hash> {
    if (most <= 0) return
    let listed = 0
    for await (const hash of index.unowned(kind, usedEpochMsMax)) {
      if (signal.aborted || stop?.aborted || ++listed > most || removed.bytes >= bytes) return
      yield hash
    }
  }
  const removeAll = (hashes: AsyncIterable<Hash>): Promise<void> =>
    inParallel(hashes, concurrency, (hash) => index.update([hash], () => remove(hash)))
  await removeAll(oldest('discarded', Infinity))
  await removeAll(oldest('cached', (wanted.chunks ?? Infinity) - removed.chunks, wanted.bytes))
  return removed
}
