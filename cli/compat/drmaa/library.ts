// Makes libdrmaa.so with the C compiler of this machine, so that it fits the C library here.

import { spawnSync } from 'node:child_process'
import { lstatSync, readlinkSync, renameSync, rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { failure } from '../../base/failure.ts'

export const libraryName = 'libdrmaa.so'
/** The library finds its process beside itself. */
export const helperName = 'gridnode-drmaa'

/** The names that programs need which were linked with Grid Engine's library, or slurm-drmaa. */
const linkNames = ['libdrmaa.so.1.0', 'libdrmaa.so.1']

export function makeLibrary(directory: string): void {
  const missing = linkNames.map((name) => join(directory, name)).filter((link) => !isLinked(link))
  const part = join(directory, `${libraryName}.${process.pid}`)
  const source = fileURLToPath(new URL('./libdrmaa.c', import.meta.url))
  const words = ['-shared', '-fPIC', '-O2', '-o', part, source, '-lpthread', '-ldl']
  const { error, stderr, status } = spawnSync('cc', words, { encoding: 'utf8' })
  if (error) throw failure('no_compiler', '--drmaa needs a C compiler, cc, on the PATH')
  if (status !== 0) {
    rmSync(part, { force: true })
    throw failure('no_compiler', `cc cannot make ${libraryName}: ${stderr.trim()}`)
  }
  renameSync(part, join(directory, libraryName))
  for (const link of missing) symlinkSync(libraryName, link)
}

/** @throws if something else has the name: a real scheduler's library is never replaced */
function isLinked(link: string): boolean {
  const status = lstatSync(link, { throwIfNoEntry: false })
  if (!status) return false
  if (status.isSymbolicLink() && readlinkSync(link) === libraryName) return true
  throw failure('exists', `${link} is there and was not made by gridnode; choose another directory`)
}
