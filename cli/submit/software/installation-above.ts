// Finds the installation that contains a path: a conda environment, a venv, or a prefix such as
// `make install` creates.

import { homedir } from 'node:os'
import { basename, join, relative } from 'node:path'
import { isInside, systemDirectories } from '../../../protocol/rules/jobs/roots.ts'
import { directoriesFrom, exists, isDirectory, realPathOf } from './file-lookup.ts'

const temporaryDirectory = /^(\/var)?\/tmp$/

/**
 * Returns the installation's directory. Of `~/.local`, which also holds the data of unrelated
 * programs, only `bin` and `lib` are installations.
 *
 * @param outside directories that an installation never is or contains
 */
export function installationAbove(
  path: string,
  outside: readonly string[] = [homedir()],
): string | undefined {
  if (systemDirectories.test(path)) return undefined
  let prefix: string | undefined
  for (const at of directoriesFrom(path)) {
    if (at === '/' || temporaryDirectory.test(at)) break
    if (basename(at) === '.local') {
      const part = /^(bin|lib|lib64)(?=\/|$)/.exec(relative(at, path))?.[0]
      return prefix ?? (part === undefined ? undefined : join(at, part))
    }
    if (isEnvironment(at)) return containsAny(at, outside) ? prefix : at
    // A prefix may have another inside it, as R has `lib/R`.
    const isCandidate = prefix === undefined || /^(lib\w*|share)\//.test(relative(at, prefix))
    if (isCandidate && isPrefix(at) && !containsAny(at, outside)) prefix = at
  }
  return prefix
}

export const isCondaPrefix = (path: string): boolean => isDirectory(join(path, 'conda-meta'))

/** Versions of virtualenv before 20 write no `pyvenv.cfg`. */
export const isVenv = (path: string): boolean =>
  exists(join(path, 'pyvenv.cfg')) || exists(join(path, 'bin/activate_this.py'))

export const isEnvironment = (path: string): boolean => isCondaPrefix(path) || isVenv(path)

/** Checks whether `directory` is or contains one of `paths`, also through symbolic links. */
export function containsAny(directory: string, paths: readonly string[]): boolean {
  const real = realPathOf(directory)
  return paths.some((path) => isInside(path, directory) || isInside(realPathOf(path), real))
}

function isPrefix(path: string): boolean {
  const has = (name: string): boolean => isDirectory(join(path, name))
  return has('bin') && (has('lib') || has('lib64') || has('share'))
}
