// Defines what the owner's agent reports to the home about copying a job's results back. The home
// displays it, and retains the results until they are delivered.

import { integer, list, optional, record, text, type Shaped } from '../../../base/shape.ts'

export const reportNotesMax = 10
export const reportNoteBytesMax = 600

const count = integer({ min: 0, max: Number.MAX_SAFE_INTEGER })
const note = text({ bytesMax: reportNoteBytesMax })

/** The counts are totals of all tasks, so a report can be repeated. */
export const copyBackReportShape = record({
  /** The number of tasks that have been copied back. */
  tasks: count,
  /** 1: no further task will be copied back. */
  complete: integer({ min: 0, max: 1 }),
  /** Why the latest attempt failed. */
  blocked: optional(note),
  deleted: count,
  replaced: count,
  conflicts: count,
  /** The number of result files that exist only at the home. */
  unapplied: count,
  /** 1: the files in the job's own directory are not copied back, and await a fetch. */
  needs_fetch: optional(integer({ min: 1, max: 1 })),
  notes: list(note, { max: reportNotesMax }),
  /** The number of notes beyond the limit. */
  omitted: count,
})
export type CopyBackReport = Shaped<typeof copyBackReportShape>
