// [SUPPLY-2] Recognizes the inputs in a task's directory that have not got their content.

import type { Stats } from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { relative } from 'node:path'
import { epochUsOf, isNewer, isStub } from '../../protocol/rules/jobs/file-attributes.ts'
import type { Manifest, ManifestFile } from '../../protocol/rules/jobs/manifest.ts'
import { realPathOf } from './confined.ts'

/** The sticky bit, which has no meaning for a file. */
export const stubBit = 0o1000

export function hasStubMode({ mode }: { readonly mode: number | bigint }): boolean {
  return (Number(mode) & stubBit) !== 0
}

/**
 * [SUPPLY-5] Returns a function that finds the input of a file with that bit. The file may have been
 * reached through a link.
 *
 * @param top the real path of the task's directory
 */
export function openStubs(top: string, inputs: Manifest | undefined) {
  const stubs = new Map(inputs?.files.filter(isStub).map((file) => [file.path, file]))
  return async (file: FileHandle): Promise<ManifestFile | undefined> =>
    stubs.get(relative(top, await realPathOf(file)))
}

/** A process that the recorder does not see may have written to a stub, as if it were the file. */
export function isUntouched(input: ManifestFile, { size, mtimeMs }: Stats): boolean {
  return size === 0 && !isNewer({ modifiedEpochUs: epochUsOf(mtimeMs) }, input)
}
