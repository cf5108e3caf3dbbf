// Gives access to output files that are sent elsewhere instead of being stored in the spool. A file
// is found during the walk and opened later, again without following any link.

import type { FileHandle } from 'node:fs/promises'
import { relative } from 'node:path'
import { limits } from '../../protocol/base/limits.ts'
import { openNested, readAll, realPathOf, reopenForReading } from './confined.ts'
import { StagingError } from './staging-error.ts'

export interface ExternalFile {
  readonly path: string
  /** Opens the file for reading. @throws FILE_CHANGED if it has been replaced */
  open(): Promise<FileHandle>
}

/** @param found the file, or its target inside `root` if `path` is a link */
export async function externalFile(
  root: { readonly handle: FileHandle; readonly path: string },
  path: string,
  found: FileHandle,
): Promise<ExternalFile> {
  const names = relative(root.path, await realPathOf(found)).split('/')
  return {
    path,
    async open() {
      // A process of the task may have moved the file out of the directory.
      if (names[0] === '..' || names[0] === '') throw fileChanged()
      await using file = await openNested(root.handle, names)
      if (!(await file.stat()).isFile()) throw fileChanged()
      return await reopenForReading(file)
    },
  }
}

/** Reads exactly this range. @throws FILE_CHANGED if the file is shorter */
export async function* readRange(
  file: FileHandle,
  { offset, sizeBytes }: { readonly offset: number; readonly sizeBytes: number },
): AsyncGenerator<Uint8Array> {
  for (let done = 0; done < sizeBytes; done += limits.chunkBytes) {
    const bytes = Buffer.allocUnsafe(Math.min(limits.chunkBytes, sizeBytes - done))
    if ((await readAll(file, bytes, offset + done)) < bytes.length) throw fileChanged()
    yield bytes
  }
}

export function fileChanged(): StagingError {
  return new StagingError('FILE_CHANGED', 'it changed while it was being read')
}
