// Records which chunks are stored and how often they are retained, and holds the small ones.
//
// Invariant: the totals and the indexes of files and of unowned chunks follow from the chunk
// records, because only `set` changes any of them.

import type { Hash } from '../../../protocol/base/ids.ts'
import type { ChunkRecord, SpoolTotals } from '../../../protocol/machine/model/spool-records.ts'
import type { RecordBuffer } from './record-buffer.ts'

export type UnownedKind = 'cached' | 'discarded'

export interface ChunkIndex {
  /** Loads the records of these chunks and runs `work`, which must be synchronous. */
  update<T>(hashes: readonly Hash[], work: () => T): Promise<T>
  /** Only within `update`. A chunk without a record has size 0 and no references. */
  get(hash: Hash): ChunkRecord
  /** Only within `update`. */
  set(hash: Hash, record: ChunkRecord): void
  /** Lists the unowned chunks that were last used up to this time, oldest first. */
  unowned(kind: UnownedKind, usedEpochMsMax: number): AsyncIterable<Hash>
  totals(): SpoolTotals
  /** The change is written with the next change of a chunk. */
  note(change: Partial<Pick<SpoolTotals, 'isImported' | 'nextOwner'>>): void
}

const absent: ChunkRecord = { sizeBytes: 0, isFile: false, references: 0, usedEpochMs: 0 }
const empty: SpoolTotals = {
  bytes: 0,
  chunks: 0,
  unowned: 0,
  retainedBytes: 0,
  revision: 0,
  isImported: false,
  nextOwner: '',
}

export async function openChunkIndex(records: RecordBuffer): Promise<ChunkIndex> {
  let totals = (await records.read('spoolTotals', 'totals')) ?? empty
  const get = (hash: Hash): ChunkRecord => records.get('spoolChunks', hash) ?? absent
  return {
    update: (hashes, work) => records.update('spoolChunks', hashes, work),
    get,
    set(hash, after) {
      const before = get(hash)
      const change = (test: (record: ChunkRecord) => boolean): number =>
        Number(test(after)) - Number(test(before))
      records.set('spoolChunks', hash, isStored(after) || after.references > 0 ? after : undefined)
      if (change(isInDatabase) < 0) records.set('spoolContents', hash, undefined)
      if (change(isInFile) !== 0) records.set('spoolFiles', hash, isInFile(after) ? 1 : undefined)
      if (isUnowned(before)) records.set('spoolUnowned', unownedKey(hash, before), undefined)
      if (isUnowned(after)) records.set('spoolUnowned', unownedKey(hash, after), 1)
      totals = {
        ...totals,
        bytes: totals.bytes + after.sizeBytes - before.sizeBytes,
        chunks: totals.chunks + change(isStored),
        unowned: totals.unowned + change(isUnowned),
        retainedBytes: totals.retainedBytes + retainedBytesOf(after) - retainedBytesOf(before),
        revision: totals.revision + 1,
      }
      records.set('spoolTotals', 'totals', totals)
    },
    async *unowned(kind, usedEpochMsMax) {
      if (totals.unowned === 0) return
      const end = `${kind}/${timeKey(usedEpochMsMax + 1)}`
      for await (const key of records.keys('spoolUnowned', `${kind}/`, end)) {
        yield key.slice(key.lastIndexOf('/') + 1) as Hash
      }
    },
    totals: () => totals,
    note(change) {
      totals = { ...totals, ...change }
      if (change.isImported && totals.revision > 0) records.set('spoolTotals', 'totals', totals)
    },
  }
}

function isStored(record: ChunkRecord): boolean {
  return record.sizeBytes > 0
}

function retainedBytesOf({ references, sizeBytes }: ChunkRecord): number {
  return references > 0 ? sizeBytes : 0
}

export function isInFile(record: ChunkRecord): boolean {
  return isStored(record) && record.isFile
}

export function isInDatabase(record: ChunkRecord): boolean {
  return isStored(record) && !record.isFile
}

export function isUnowned(record: ChunkRecord): boolean {
  return isStored(record) && record.references === 0
}

function unownedKey(hash: Hash, { isDiscarded, usedEpochMs }: ChunkRecord): string {
  const kind: UnownedKind = isDiscarded ? 'discarded' : 'cached'
  return `${kind}/${timeKey(usedEpochMs)}/${hash}`
}

function timeKey(epochMs: number): string {
  return String(Math.max(0, Math.floor(epochMs))).padStart(15, '0')
}
