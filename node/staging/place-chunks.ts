// Writes many small input files from their chunks into a task's directory, in the small-file
// thread. Any file that is obstructed, missing or corrupt is left to the general path (place.ts),
// which reports the error.
//
// Invariant: as in confined.ts, no link is followed, and a chunk's hash is verified before its
// bytes are written.

import { constants, fchmodSync } from 'node:fs'
import type { Hash } from '../../protocol/base/ids.ts'
import type { FileTime } from '../../protocol/rules/jobs/file-attributes.ts'
import { writeAllSync } from '../system/write-all.ts'
import { below, type Opened } from './confined.ts'
import { readChunk } from './small-chunks.ts'
import {
  directoryIn,
  ensureDirectory,
  NotSmall,
  openScoped,
  setTime,
  tryFastPath,
  type ScopedDescriptor,
} from './small-files.ts'

export interface PlaceChunks {
  readonly tranche: string
  readonly task: string
  readonly files: readonly PlacedChunk[]
}

interface PlacedChunk extends FileTime {
  /** Relative to the task's directory. */
  readonly path: string
  readonly mode: number
  readonly hash: Hash
  /** The chunk's verified bytes, or the path of its file. */
  readonly source: Uint8Array | string
  readonly sizeBytes: number
}

const { O_CREAT, O_EXCL, O_NOFOLLOW, O_WRONLY } = constants

/** Returns the indexes in `files` of the files that were not written. */
export function placeChunks(root: Opened, { tranche, task, files }: PlaceChunks): number[] {
  const left = new Set(files.keys())
  const byParent = Map.groupBy(files.entries(), ([, { path }]) =>
    path.slice(0, Math.max(0, path.lastIndexOf('/'))),
  )
  tryFastPath(() => {
    using parent = directoryIn(root, tranche)
    using directory = directoryIn(parent, task)
    for (const [path, group] of byParent) {
      tryFastPath(() =>
        inside(directory, path === '' ? [] : path.split('/'), (at) => {
          for (const [index, file] of group) {
            if (tryFastPath(() => placeOne(at, file))) left.delete(index)
          }
        }),
      )
    }
  })
  return [...left]
}

function inside(
  at: ScopedDescriptor,
  [name, ...others]: readonly string[],
  work: (at: ScopedDescriptor) => void,
): void {
  if (name === undefined) return work(at)
  ensureDirectory(at, name)
  using next = directoryIn(at, name)
  inside(next, others, work)
}

function placeOne(at: ScopedDescriptor, file: PlacedChunk): true {
  const { path, mode, hash, source, sizeBytes } = file
  const bytes = typeof source === 'string' ? readChunk({ path: source, hash }) : source
  if (bytes?.length !== sizeBytes) throw new NotSmall()
  using created = openScoped(
    below(at, path.slice(path.lastIndexOf('/') + 1)),
    O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW,
    mode,
  )
  writeAllSync(created.fd, bytes, 0)
  fchmodSync(created.fd, mode)
  setTime(created, file)
  return true
}
