// Builds libdrmaa.so with the local C compiler, so that it matches the local C library.

import { lstatSync, readlinkSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { compileLibrary, requireCompiler } from '../../../node/system/compile-library.ts'
import { failure } from '../../base/failure.ts'

export const libraryName = 'libdrmaa.so'
/** The library looks for this helper program in its own directory. */
export const helperName = 'gridnode-drmaa'

/** Library names required by programs linked against Grid Engine's library or slurm-drmaa. */
const linkNames = ['libdrmaa.so.1.0', 'libdrmaa.so.1']

/** Throws what `buildLibrary` would, without changing anything. */
export function checkLibrary(directory: string): void {
  for (const name of linkNames) isLinked(join(directory, name))
  requireCompiler({ neededBy: '--drmaa' })
}

export function buildLibrary(directory: string): void {
  const missing = linkNames.map((name) => join(directory, name)).filter((link) => !isLinked(link))
  compileLibrary({
    source: fileURLToPath(new URL('./libdrmaa.c', import.meta.url)),
    target: join(directory, libraryName),
    flags: ['-lpthread', '-ldl'],
    neededBy: '--drmaa',
  })
  for (const link of missing) symlinkSync(libraryName, link)
}

/** @throws if another file has this name; a real scheduler's library is never replaced */
function isLinked(link: string): boolean {
  const status = lstatSync(link, { throwIfNoEntry: false })
  if (!status) return false
  if (status.isSymbolicLink() && readlinkSync(link) === libraryName) return true
  throw failure(
    'exists',
    `${link} exists and was not created by gridnode; choose another directory`,
  )
}
