// Describes the files of a task that its host could not return, for the report to the home.

import { clip } from '../../base/clip.ts'
import { integer, list, openRecord, optional, text, type Shaped } from '../../base/shape.ts'

export type UnreturnedReason =
  | 'name'
  | 'link'
  | 'root_link'
  | 'special'
  | 'unreadable'
  | 'changed'
  | 'stream_name'
  | 'unmatched'
  | 'limit'
  | 'unchanged'

/** A report has up to 1,000 tasks and must fit into one message. */
const filesNamedMax = 4
const pathBytesMax = 160
const count = integer({ min: 0, max: Number.MAX_SAFE_INTEGER })

export const unreturnedShape = openRecord({
  /** The number of files that were not returned. */
  count,
  /** The first few of these files, each with a reason code. Later versions may add codes. */
  files: list(
    openRecord({
      path: text({ bytesMax: pathBytesMax }),
      reason: text({ bytesMax: 32 }),
    }),
    { max: filesNamedMax },
  ),
  /** The results exceed a limit of the host, so the task has failed. */
  overflow: optional(
    openRecord({
      bytes: count,
      bytes_max: count,
      files: count,
      files_max: count,
    }),
  ),
  /** [RUN-18] Until when the host keeps the task's directory for its owner. */
  kept_until_ms: optional(count),
})

export type Unreturned = Shaped<typeof unreturnedShape>
export type Overflow = NonNullable<Unreturned['overflow']>

/** Returns undefined if all files were returned. */
export function unreturnedOf(
  files: readonly { readonly path: string; readonly reason: UnreturnedReason }[],
  { count: all = files.length, overflow }: { count?: number; overflow?: Overflow | undefined },
): Unreturned | undefined {
  if (all === 0 && !overflow) return undefined
  const named = files
    .slice(0, filesNamedMax)
    .map(({ path, reason }) => ({ path: shownPath(path), reason }))
  return { count: all, files: named, ...(overflow && { overflow }) }
}

/** A truncated path is marked, because it could be the name of another file. */
export function shownPath(path: string): string {
  const fits = Buffer.byteLength(path) <= pathBytesMax
  return fits ? path.toWellFormed() : `${clip(path, pathBytesMax - 3)}...`
}
