// Records which chunks each owner (a job or a tranche) still needs, in pages of hashes. Only the
// last page is rewritten, so adding the results of thousands of tasks stays cheap.
//
// Invariants: a chunk has one reference for each time that an owner lists it, and both change in
// one commit. The changes of one owner are applied in call order, and its record is deleted last.

import { assert } from '../../../protocol/base/assert.ts'
import type { Hash } from '../../../protocol/base/ids.ts'
import type { OwnerRecord } from '../../../protocol/machine/model/spool-records.ts'
import type { ChunkIndex } from './chunk-index.ts'
import type { RecordBuffer } from './record-buffer.ts'

export interface ReleaseOptions {
  /** Chunks without another owner are removed after the grace period, instead of being cached. */
  readonly discard?: boolean
  /** Such chunks can be removed at once, unless they are used again. */
  readonly skipGrace?: boolean
  /** Evaluated once all earlier changes of the owner are applied. */
  readonly onlyIf?: (retainedEpochMs: number) => boolean
}

export interface ChunkOwners {
  retain(owner: string, hashes: Iterable<Hash>): Promise<number>
  /** Releases all of the owner's chunks except these. */
  narrow(owner: string, kept: ReadonlySet<Hash>, options?: ReleaseOptions): Promise<void>
  /** Resolves when the changes in progress have ended. */
  idle(): Promise<unknown>
}

interface OwnersParts {
  readonly records: RecordBuffer
  readonly index: ChunkIndex
  now(): number
}

export const ownerPattern = /^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$/
const pageSize = 128
const retainBatchSize = 8 * pageSize

export function openChunkOwners(parts: OwnersParts): ChunkOwners {
  const tails = new Map<string, Promise<void>>()
  /** Calls of `retain` that have not started are applied together. */
  const waiting = new Map<string, { readonly hashes: Set<Hash>; readonly done: Promise<number> }>()
  const inOrder = <T>(owner: string, work: () => Promise<T>): Promise<T> => {
    assert(ownerPattern.test(owner), `a chunk owner must be a plain name: ${owner}`)
    const done = (tails.get(owner) ?? Promise.resolve()).then(work)
    const forget = (): void => {
      if (tails.get(owner) === tail) tails.delete(owner)
    }
    const tail = done.then(forget, forget)
    tails.set(owner, tail)
    return done
  }
  return {
    async retain(owner, hashes) {
      let group = waiting.get(owner)
      if (!group) {
        const all = new Set<Hash>()
        const done = inOrder(owner, () => {
          if (waiting.get(owner)?.hashes === all) waiting.delete(owner)
          return addHashes(parts, owner, all)
        })
        waiting.set(owner, (group = { hashes: all, done }))
      }
      for (const hash of hashes) group.hashes.add(hash)
      return group.done
    },
    narrow(owner, kept, options = {}) {
      waiting.delete(owner)
      return inOrder(owner, () => removeHashes(parts, owner, kept, options))
    },
    idle: () => Promise.all(tails.values()),
  }
}

async function addHashes(
  { records, index, now }: OwnersParts,
  owner: string,
  hashes: Set<Hash>,
): Promise<number> {
  const known = await records.read('spoolOwners', owner)
  let addedBytes = 0
  if (!known && hashes.size === 0) return addedBytes
  for (const hash of known?.hashes ?? []) hashes.delete(hash)
  const fresh = [...hashes]
  let record: OwnerRecord = { pages: 0, hashes: [], ...known, retainedEpochMs: now() }
  do {
    const batch = fresh.splice(0, retainBatchSize)
    await index.update(batch, () => {
      for (const hash of batch) {
        const { isDiscarded: _, ...chunk } = index.get(hash)
        if (chunk.references === 0) addedBytes += chunk.sizeBytes
        index.set(hash, { ...chunk, references: chunk.references + 1 })
      }
      const last = [...record.hashes, ...batch]
      let { pages } = record
      while (last.length > pageSize) {
        records.set('spoolOwnerPages', `${owner}/${pages++}`, last.splice(0, pageSize))
      }
      record = { ...record, pages, hashes: last }
      records.set('spoolOwners', owner, record)
    })
  } while (fresh.length > 0)
  return addedBytes
}

async function removeHashes(
  { records, index }: OwnersParts,
  owner: string,
  kept: ReadonlySet<Hash>,
  { discard, skipGrace, onlyIf }: ReleaseOptions,
): Promise<void> {
  const known = await records.read('spoolOwners', owner)
  if (!known || onlyIf?.(known.retainedEpochMs) === false) return
  const seen = new Set<Hash>()
  const filter = async (page: readonly Hash[], save: (left: Hash[]) => void): Promise<void> => {
    const [left, dropped]: [Hash[], Hash[]] = [[], []]
    for (const hash of page) {
      const isKept = kept.has(hash) && !seen.has(hash)
      if (isKept) seen.add(hash)
      ;(isKept ? left : dropped).push(hash)
    }
    await index.update(dropped, () => {
      for (const hash of dropped) {
        const chunk = index.get(hash)
        const references = Math.max(0, chunk.references - 1)
        const isDiscarded = discard && references === 0
        const usedEpochMs = isDiscarded && skipGrace ? 0 : chunk.usedEpochMs
        index.set(hash, { ...chunk, references, usedEpochMs, ...(isDiscarded && { isDiscarded }) })
      }
      save(left)
    })
  }
  let pages = 0
  for (let at = 0; at < known.pages; at++) {
    const key = `${owner}/${at}`
    const page = (await records.read('spoolOwnerPages', key)) ?? []
    await filter(page, (left) => {
      if (left.length > 0) pages = at + 1
      if (left.length === page.length) return
      records.set('spoolOwnerPages', key, left.length > 0 ? left : undefined)
    })
  }
  await filter(known.hashes, (hashes) => {
    if (pages === 0 && hashes.length === 0) records.set('spoolOwners', owner, undefined)
    else if (pages < known.pages || hashes.length < known.hashes.length) {
      records.set('spoolOwners', owner, { ...known, pages, hashes })
    }
  })
}
