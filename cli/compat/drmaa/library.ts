// Builds libdrmaa.so with the local C compiler, so that it matches the local C library.

import { spawnSync } from 'node:child_process'
import { lstatSync, readlinkSync, renameSync, rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { failure } from '../../base/failure.ts'
import { uniqueSuffix } from '../../base/shared-files.ts'

export const libraryName = 'libdrmaa.so'
/** The library looks for this helper program in its own directory. */
export const helperName = 'gridnode-drmaa'

/** Library names required by programs linked against Grid Engine's library or slurm-drmaa. */
const linkNames = ['libdrmaa.so.1.0', 'libdrmaa.so.1']

export function buildLibrary(directory: string): void {
  const missing = linkNames.map((name) => join(directory, name)).filter((link) => !isLinked(link))
  const part = join(directory, `${libraryName}.${uniqueSuffix()}`)
  const source = fileURLToPath(new URL('./libdrmaa.c', import.meta.url))
  const args = ['-shared', '-fPIC', '-O2', '-o', part, source, '-lpthread', '-ldl']
  const { error, stderr, status } = spawnSync('cc', args, { encoding: 'utf8' })
  if (error) throw failure('no_compiler', '--drmaa requires a C compiler (cc) on the PATH')
  if (status !== 0) {
    rmSync(part, { force: true })
    throw failure('no_compiler', `cannot build ${libraryName} with cc: ${stderr.trim()}`)
  }
  renameSync(part, join(directory, libraryName))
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
