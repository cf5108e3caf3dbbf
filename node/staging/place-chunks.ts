// Writes many small input files from their chunks into a task's directory, in the thread for small
// files. Whatever is in the way, missing or damaged is left to the thorough way (place.ts), which
// has the messages for it.
//
// Invariant: as in confined.ts, no link is followed, and a chunk's hash is checked before its bytes
// are written.

import { constants } from 'node:fs'
import type { Hash } from '../../protocol/base/ids.ts'
import { below, type Opened } from './confined.ts'
import { readChunk } from './small-chunks.ts'
import {
  directoryIn,
  held,
  makeUnlessThere,
  NotSmall,
  setTime,
  unlessOdd,
  writeAll,
  type Held,
} from './small-files.ts'

export interface PlaceChunks {
  readonly tranche: string
  readonly task: string
  readonly files: readonly PlacedChunk[]
}

export interface PlacedChunk {
  /** In the task's directory. */
  readonly path: string
  readonly mode: number
  readonly hash: Hash
  /** Where the chunk lies. */
  readonly source: string
  readonly sizeBytes: number
  readonly modifiedEpochUs?: number | undefined
}

const { O_CREAT, O_EXCL, O_NOFOLLOW, O_WRONLY } = constants

/** Gives the places in `files` of those that are left. */
export function placeChunks(root: Opened, { tranche, task, files }: PlaceChunks): number[] {
  const left = new Set(files.keys())
  const byParent = Map.groupBy(files.entries(), ([, { path }]) =>
    path.slice(0, Math.max(0, path.lastIndexOf('/'))),
  )
  unlessOdd(() => {
    using parent = directoryIn(root, tranche)
    using directory = directoryIn(parent, task)
    for (const [path, some] of byParent) {
      unlessOdd(() =>
        inside(directory, path === '' ? [] : path.split('/'), (at) => {
          for (const [place, file] of some) {
            if (unlessOdd(() => placeOne(at, file))) left.delete(place)
          }
        }),
      )
    }
  })
  return [...left]
}

function inside(at: Held, [name, ...others]: readonly string[], work: (at: Held) => void): void {
  if (name === undefined) return work(at)
  makeUnlessThere(at, name)
  using next = directoryIn(at, name)
  inside(next, others, work)
}

function placeOne(at: Held, file: PlacedChunk): true {
  const { path, mode, hash, source, sizeBytes } = file
  const bytes = readChunk({ path: source, hash })
  if (bytes?.length !== sizeBytes) throw new NotSmall()
  using made = held(
    below(at, path.slice(path.lastIndexOf('/') + 1)),
    O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW,
    mode,
  )
  writeAll(made, bytes)
  setTime(made, file.modifiedEpochUs)
  return true
}
