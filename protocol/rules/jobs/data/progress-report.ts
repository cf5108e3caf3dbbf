// [PROGRESS-2] Defines what a job's owner reports to the home during a long transfer. The home only
// displays it.

import { integer, oneOf, record, type Shaped } from '../../../base/shape.ts'

/** `sending` is the upload to the home, and `copying` is the copy-back. */
export const clientPhases = ['reading', 'packing', 'sending', 'copying'] as const
export type ClientPhase = (typeof clientPhases)[number]

/** A transfer is shown once it has lasted this long, and is reported at this interval. */
export const progressGapMs = 2_000

const amount = integer({ min: 0, max: 2 ** 50 })

/** `ms` is the duration so far. The transfer has ended if no bytes are left. */
export const progressReportShape = record({
  phase: oneOf(...clientPhases),
  bytes_done: amount,
  bytes_total: amount,
  ms: amount,
})
export type ProgressReport = Shaped<typeof progressReportShape>
