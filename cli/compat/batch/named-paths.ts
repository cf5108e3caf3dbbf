// Finds files outside of a job's directory that its script names: a step of a workflow links its
// inputs from the directories of other steps. They are sent, too, and the task sees them under the
// same paths.
//
// Invariants: only files below a directory of the user that is not a home directory are sent.
// Installed software is not, and neither is a directory with software in it, because the task would
// see only the job's files there.

import type { Stats } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { isInside, isSoftware, statusOf } from '../../submit/path-warnings.ts'

export interface NamedPaths {
  /** The nearest directory that contains all of them and the job's own. */
  readonly root: string
  /** Absolute. */
  readonly paths: readonly string[]
}

const pathsMax = 10_000
const pathWord = /(?<![\w./$}-])(?:\.{1,2}\/|\/)[^\s'"`;|&<>()$*?\\{}=:,#]+/g

/**
 * @param from the job's directory, to which relative paths belong
 * @param isTooMuch whether a directory is more than one job may take
 */
export function pathsNamed(
  script: string,
  from: string,
  isTooMuch: (directory: string) => boolean,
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
  const isFit = (above: string): boolean =>
    isOwn(above) && !isTooMuch(above) && !software.some(({ path }) => isInside(path, above))
  const taken = found.filter((one) => isFit(one.above) && isMine(one.status))
  return {
    // All of them are above the job's directory, so the shortest one contains the others.
    root: taken.reduce((root, { above }) => (above.length < root.length ? above : root), from),
    paths: [...new Set(taken.map(({ path }) => path))],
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
