// Finds files outside a job's directory that its script references, as when a workflow step links
// its inputs from the directories of other steps. These files are sent too, and the task sees them
// under the same paths.
//
// Invariants: a file is sent only if it is below a directory that the user owns, other than the
// home directory. Installed software is never sent. Neither is a directory that contains software,
// because the task would see only the job's files there.

import type { Stats } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { isInside, isSoftware, statusOf } from '../../submit/path-warnings.ts'

export interface NamedPaths {
  /** The nearest common ancestor of these paths and the job's directory. */
  readonly root: string
  /** Absolute paths. */
  readonly paths: readonly string[]
}

const pathsMax = 10_000
const pathWord = /(?<![\w./$}-])(?:\.{1,2}\/|\/)[^\s'"`;|&<>()$*?\\{}=:,#]+/g

/**
 * Finds the paths outside the job's directory that the script references.
 *
 * @param from the job's directory, against which relative paths are resolved
 * @param isTooBroad whether a directory is too broad to be sent with a job
 */
export function pathsNamed(
  script: string,
  from: string,
  isTooBroad: (directory: string) => boolean,
): NamedPaths {
  const words = new Set((script.match(pathWord) ?? []).slice(0, pathsMax))
  const found = [...words]
    .map((word) => resolve(from, word))
    .flatMap((path) => {
      const status = isInside(path, from) || isInside(from, path) ? undefined : statusOf(path)
      if (!status || systemDirectories.test(path)) return []
      return { path, status, above: commonOf(from, path) }
    })
  const software = found.filter(({ path, above }) => isSoftware(path, above))
  const isEligible = (above: string): boolean =>
    isOwn(above) && !isTooBroad(above) && !software.some(({ path }) => isInside(path, above))
  const selected = found.filter((one) => isEligible(one.above) && isMine(one.status))
  return {
    // All candidates are ancestors of the job's directory, so the shortest contains the others.
    root: selected.reduce((root, { above }) => (above.length < root.length ? above : root), from),
    paths: [...new Set(selected.map(({ path }) => path))],
  }
}

function commonOf(from: string, path: string): string {
  let above = dirname(from)
  while (!isInside(path, above)) above = dirname(above)
  return above
}

function isMine({ uid }: Stats): boolean {
  return uid === process.getuid?.()
}

function isOwn(directory: string): boolean {
  const status = statusOf(directory)
  return status !== undefined && isMine(status)
}

const systemDirectories =
  /^\/(bin|boot|dev|etc|lib|lib32|lib64|libx32|opt|proc|run|sbin|snap|sys|usr)(\/|$)/
