// Defines what the staging of one tranche works with.

import type { HostTranche } from '../../../protocol/machine/model/host-records.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import type { LocalAccount } from '../../scheduler/driver.ts'
import type { ChunkStore } from '../../staging/chunk-store.ts'
import type { HostData } from './host-data.ts'
import type { InputTrees } from './input-trees.ts'
import type { TransferTotals } from './transfer-totals.ts'

export interface Staging {
  /** The local site. */
  readonly site: string
  readonly tranche: HostTranche
  readonly document: JobDocument
  readonly account: LocalAccount | undefined
  readonly trees: InputTrees
  readonly store: ChunkStore
  readonly data: HostData
  readonly transfers: TransferTotals
  /** [DATA-5] False in the lanes that jobs without sources use. */
  readonly mayDownload: boolean
  readonly signal: AbortSignal
}

export interface SourceFailure {
  /** Absent if all tasks need the source. */
  readonly task?: number
  readonly detail: string
}

/** [DATA-6] Sources, data sets or the image of a tranche cannot be provided. */
export class SourcesFailed extends Error {
  override readonly name = 'SourcesFailed'
  readonly failures: readonly SourceFailure[]

  constructor(failures: readonly SourceFailure[]) {
    super(failures[0]?.detail)
    this.failures = failures
  }
}
