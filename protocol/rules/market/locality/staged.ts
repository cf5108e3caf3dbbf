// Defines `staged`, the staging progress of a tranche in its host's reports [PLACE-2]. It is
// informational: it is in no signed statement.

import { integer, openRecord, optional, type Shaped } from '../../../base/shape.ts'

/** Low enough that sums and rates remain safe integers. */
const amount = integer({ min: 0, max: 2 ** 50 })

/** Excludes the bytes that the host already had. `ms` is the duration of the transfer so far. */
const transferShape = openRecord({ bytes_done: amount, bytes_total: amount, ms: amount })
export type StagedTransfer = Shaped<typeof transferShape>

export const stagedShape = openRecord({
  home: optional(transferShape),
  urls: optional(transferShape),
  /** Present while the host unpacks the job's image. */
  unpacking: optional(integer({ min: 1, max: 1 })),
  /** [DATA-15] Present while a download waits for the limit of a server. */
  throttled: optional(integer({ min: 1, max: 1 })),
})
export type Staged = Shaped<typeof stagedShape>

/** Minimum interval between two progress reports of a tranche. */
export const stagedGapMs = 1_000

/** [PLACE-1] [PLACE-2] Smaller inputs and transfers are not tracked individually. */
export const largeBytesMin = 16 * 2 ** 20
