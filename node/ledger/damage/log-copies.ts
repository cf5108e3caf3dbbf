// Reads bundles of entries from the places that may have a copy of a damaged one: another site's log,
// an export or a backup. None of them is trusted, so no signature is checked here.

import { parseCheckpoint } from '../../../protocol/base/checkpoint.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { headBounds, parseNote } from '../../../protocol/base/note.ts'
import { decodeBundle, tilePath, tileWidth } from '../../../protocol/base/tiles.ts'
import type { RecordReader } from '../../store/damage/damage.ts'
import { ledgerExtent, storedEntry } from '../../store/damage/ledger-check.ts'
import { Failure } from '../../system/failure.ts'

export interface LogCopy {
  readonly name: string
  open(): Promise<OpenCopy>
}

export interface OpenCopy {
  /** The first entry that is not pruned. */
  readonly first: number
  readonly size: number
  bundle(index: number): Promise<readonly (string | undefined)[]>
  close?(): Promise<void>
}

interface LogFiles {
  readonly name: string
  read(path: string, bytesMax: number): Promise<Uint8Array | undefined>
}

export function storedCopy(name: string, store: RecordReader): LogCopy {
  const bundle: OpenCopy['bundle'] = (index) =>
    Promise.all(
      Array.from({ length: tileWidth }, (_, at) => storedEntry(store, index * tileWidth + at)),
    )
  return {
    name,
    async open() {
      const { first, frontier } = await ledgerExtent(store)
      return { first, size: frontier.size, bundle }
    },
  }
}

/** Reads the files of tlog-tiles, which exports contain and daemons serve. */
export function tiledCopy(files: LogFiles): LogCopy {
  const text = async (path: string): Promise<string> =>
    Buffer.from((await files.read(path, limits.statementBytes)) ?? []).toString()
  return {
    name: files.name,
    async open() {
      const note = parseNote(await text('checkpoint'), headBounds)
      const checkpoint = note.ok ? parseCheckpoint(note.value.text) : note
      if (!checkpoint.ok) throw new Failure('malformed', 'it has no valid checkpoint')
      const { size } = checkpoint.value
      return {
        first: Number(/^\d{1,15}/.exec(await text('pruned'))?.[0] ?? 0),
        size,
        async bundle(index) {
          const width = Math.min(tileWidth, size - index * tileWidth)
          if (width <= 0) return []
          const path = tilePath({ level: 'entries', index, width })
          const bytes = await files.read(path, width * (2 + limits.statementBytes))
          const bundle = bytes && decodeBundle(bytes, width)
          return bundle?.ok ? bundle.value.map((entry) => Buffer.from(entry).toString()) : []
        },
      }
    },
  }
}
