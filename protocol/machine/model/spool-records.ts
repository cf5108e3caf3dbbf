// Defines the records of the chunk store. They are cold: the daemon writes them outside the steps,
// and no step reads them.

import type { Hash } from '../../base/ids.ts'

export interface ChunkRecord {
  /** 0 for a chunk that is retained but not stored. */
  readonly sizeBytes: number
  /** Whether the contents are in a file, rather than in `spoolContents`. */
  readonly isFile: boolean
  /** Number of times that owners list the chunk. */
  readonly references: number
  readonly usedEpochMs: number
  /** Set if its last owner was purged, so that it does not serve as a cache. */
  readonly isDiscarded?: true
  /** [GATE-3] Prefixes of the keys that may use the chunk; '' for unsigned requests. */
  readonly holders?: readonly string[]
}

export interface OwnerRecord {
  /** Number of pages in `spoolOwnerPages`. An empty page has no record. */
  readonly pages: number
  /** The chunks that do not fill a page yet. */
  readonly hashes: readonly Hash[]
  readonly retainedEpochMs: number
}

export interface SpoolTotals {
  readonly bytes: number
  readonly chunks: number
  /** Number of stored chunks without an owner. */
  readonly unowned: number
  /** Size of the stored chunks that have an owner. */
  readonly retainedBytes: number
  /** Increases with every change of a chunk record. */
  readonly revision: number
  /** Whether the chunks that were in the directory before the database have their records. */
  readonly isImported: boolean
  /** The owner at which the search for orphans continues. */
  readonly nextOwner: string
}

export interface SpoolTables {
  /** By hash. */
  spoolChunks: ChunkRecord
  /** By hash: a small chunk in base64. */
  spoolContents: string
  /** By hash: an index of the chunks that are files. */
  spoolFiles: 1
  /** By `cached/TIME/HASH` or `discarded/TIME/HASH`: an index of the chunks without an owner. */
  spoolUnowned: 1
  /** By owner. */
  spoolOwners: OwnerRecord
  /** By `OWNER/PAGE`. */
  spoolOwnerPages: readonly Hash[]
  /** Its only key is `totals`. */
  spoolTotals: SpoolTotals
}

export const spoolTables: readonly (keyof SpoolTables)[] = [
  'spoolChunks',
  'spoolContents',
  'spoolFiles',
  'spoolUnowned',
  'spoolOwners',
  'spoolOwnerPages',
  'spoolTotals',
]
