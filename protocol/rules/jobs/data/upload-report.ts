// Defines what a task's report states about its upload to `out_to`, and the totals of a job
// [PLACE-4].

import { integer, openRecord, optional, text, type Shaped } from '../../../base/shape.ts'

export const uploadErrorBytesMax = 256
const count = integer({ min: 0, max: Number.MAX_SAFE_INTEGER })

export const uploadReportShape = openRecord({
  files: count,
  bytes: count,
  /** The upload failed, and the files are in the result tree instead. */
  error: optional(text({ bytesMax: uploadErrorBytesMax })),
})
export type UploadReport = Shaped<typeof uploadReportShape>

export interface UploadTotals {
  readonly files: number
  readonly bytes: number
  /** The number of tasks whose upload failed, and the first of them with its error. */
  readonly failed?: { readonly tasks: number; readonly first: number; readonly error: string }
}

export function withUpload(
  totals: UploadTotals | undefined,
  task: number,
  { files, bytes, error }: UploadReport,
): UploadTotals {
  const known = totals ?? { files: 0, bytes: 0 }
  if (error === undefined) {
    return { ...known, files: addSizes(known.files, files), bytes: addSizes(known.bytes, bytes) }
  }
  const failed = known.failed ?? { tasks: 0, first: task, error }
  return { ...known, failed: { ...failed, tasks: failed.tasks + 1 } }
}

/** Adds values that a host has reported. The sum stays a safe integer. */
export function addSizes(left: number, right: number): number {
  return Math.min(Number.MAX_SAFE_INTEGER, left + right)
}
