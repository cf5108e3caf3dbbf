// Writes the large input files of a tranche while their chunks arrive, so that the first task gets
// them by a rename instead of a copy after the transfer.
//
// Invariants: a copy contains only verified chunks, and no job account can reach it before it is
// moved. Copies are an optimization: after any error, the files are placed from the store as usual.

import { constants, mkdir, open, rename, type FileHandle } from 'node:fs/promises'
import type { Hash } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import { sizeOf, type ManifestFile } from '../../protocol/rules/jobs/manifest.ts'
import { below, writeSparse } from './confined.ts'
import type { DiskReserve } from './disk-reserve.ts'
import { removeTree } from './removal.ts'

export interface EarlyCopies {
  /** Announces the files whose chunks are about to be fetched. */
  expect(files: readonly ManifestFile[]): Promise<void>
  /** Adds a verified chunk to the file that contains it. */
  write(hash: Hash, bytes: Uint8Array): Promise<void>
  /** Moves the copy of a file to `path`, once. The caller completes and closes it. */
  take(file: ManifestFile, path: string): Promise<TakenCopy | undefined>
  /** The disk space that the remaining copies of these files already occupy. */
  bytesOf(files: readonly ManifestFile[]): number
  /** Deletes the copies that were not taken, including those of an earlier attempt. */
  remove(): Promise<void>
}

interface TakenCopy {
  readonly handle: FileHandle
  /** The indexes of the chunks that the file contains. */
  readonly written: ReadonlySet<number>
}

interface Copy {
  readonly file: ManifestFile
  readonly path: string
  readonly written: Set<number>
  bytes: number
}

const fileBytesMin = 1024 * 1024
const { O_CREAT, O_NOFOLLOW, O_WRONLY } = constants

export function modeOf(file: Pick<ManifestFile, 'executable' | 'mode'>): number {
  return file.mode ?? (file.executable === 1 ? 0o755 : 0o644)
}

export function openEarlyCopies(
  spool: FileHandle,
  name: string,
  reserve: DiskReserve,
): EarlyCopies {
  const copies = new Map<string, Copy>()
  /** The first position of each chunk. Repetitions are copied from the store later. */
  const positions = new Map<Hash, readonly [Copy, number]>()
  let count = 0
  let created: Promise<void> | undefined
  const copyOf = (file: ManifestFile): Copy | undefined => {
    const copy = copies.get(file.path)
    if (!copy || copy.bytes === 0 || copy.file.executable !== file.executable) return undefined
    return copy.file.chunks.join() === file.chunks.join() ? copy : undefined
  }
  return {
    async expect(all) {
      const files = all.filter((file) => file.sizeBytes >= fileBytesMin)
      if (files.length === 0) return
      if (!created) await removeTree(spool, name)
      // The store may be on the same disk, and grows by as much.
      if ((await reserve.bytesFree()) < 2 * sizeOf({ files, directories: [] })) return
      for (const file of files) {
        const path = `${below(spool, name)}/${count++}`
        const copy = { file, path, written: new Set<number>(), bytes: 0 }
        copies.set(file.path, copy)
        for (const [index, hash] of file.chunks.entries()) {
          if (!positions.has(hash)) positions.set(hash, [copy, index])
        }
      }
    },
    async write(hash, bytes) {
      const [copy, index = 0] = positions.get(hash) ?? []
      if (!copy) return
      positions.delete(hash)
      try {
        using _ = await reserve.claim(bytes.length)
        await (created ??= mkdir(below(spool, name), 0o700))
        await using handle = await open(copy.path, O_WRONLY | O_CREAT, 0o600)
        await writeSparse(handle, bytes, index * limits.chunkBytes)
      } catch {
        return positions.clear()
      }
      copy.written.add(index)
      copy.bytes += bytes.length
    },
    async take(file, path) {
      const copy = copyOf(file)
      if (!copy) return undefined
      copies.delete(file.path)
      let handle: FileHandle | undefined
      try {
        // It is opened first, because a process of an earlier attempt might replace the new name.
        handle = await open(copy.path, O_WRONLY | O_NOFOLLOW)
        await rename(copy.path, path)
        return { handle, written: copy.written }
      } catch {
        await handle?.close()
        return undefined
      }
    },
    bytesOf: (files) => files.reduce((sum, file) => sum + (copyOf(file)?.bytes ?? 0), 0),
    remove: () => removeTree(spool, name),
  }
}
