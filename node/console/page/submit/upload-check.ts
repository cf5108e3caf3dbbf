// Determines, before the upload, how much of the input data the site already has and which files
// the browser cannot read.

import type { DroppedFile } from './dropped.ts'
import { readAll, Unreadable } from './read-files.ts'

export interface UploadCheck {
  /** Bytes read so far. `hereBytes` is the part that the site already has. */
  readonly readBytes: number
  readonly hereBytes: number
  readonly isOver: boolean
  /** Why the files are not read. */
  readonly refusal?: string
}

export const notChecked: UploadCheck = { readBytes: 0, hereBytes: 0, isOver: false }

const hashesPerRequest = 4_096

/** @returns the paths that cannot be read */
export async function checkUpload(
  files: readonly DroppedFile[],
  {
    missing,
    tell,
    signal,
  }: {
    /** Returns the hashes that the site lacks. */
    missing(hashes: readonly string[]): Promise<readonly string[]>
    tell(ahead: UploadCheck): void
    readonly signal: AbortSignal
  },
): Promise<readonly string[]> {
  const unreadable: string[] = []
  /** Total size by chunk hash, over all files that contain the chunk. */
  const sizes = new Map<string, number>()
  let readBytes = 0
  await readAll(
    files,
    ({ path, bytes }, read) => {
      readBytes += bytes
      if (read instanceof Unreadable) unreadable.push(path)
      else {
        for (const { hash, start, end } of read.chunks) {
          sizes.set(hash, (sizes.get(hash) ?? 0) + end - start)
        }
      }
      tell({ readBytes, hereBytes: 0, isOver: false })
    },
    signal,
  )
  let hereBytes = [...sizes.values()].reduce((sum, size) => sum + size, 0)
  const hashes = [...sizes.keys()]
  for (let at = 0; at < hashes.length && !signal.aborted; at += hashesPerRequest) {
    const lacking = await missing(hashes.slice(at, at + hashesPerRequest))
    for (const hash of lacking) hereBytes -= sizes.get(hash)!
  }
  if (!signal.aborted) tell({ readBytes, hereBytes, isOver: true })
  return unreadable
}
