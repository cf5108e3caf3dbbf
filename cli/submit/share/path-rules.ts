// Applies the user's pattern files and the list of private files to absolute paths.

import { homedir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { ancestorsOf, isInside } from '../../../protocol/rules/jobs/roots.ts'
import type { Terminal } from '../../base/terminal.ts'
import { isOwn, resolveLinks, statusOf } from '../local-paths.ts'
import { withArrayOutputs } from './array-outputs.ts'
import { earlyDirectories } from './early-copies.ts'
import { ignoreName, readIgnored, type Ignores } from './ignore-file.ts'
import { openPrivatePaths, type PrivatePaths } from './private-paths.ts'

/** Lists the paths that are sent only if a job names them, and are always copied back. */
const resultsName = '.gridnoderesults'

/** All paths are absolute, without symbolic links. */
export interface PathRules extends PrivatePaths {
  readonly home: string
  /** Whether the path is neither sent nor copied back. */
  readonly isIgnored: Ignores
  /** Whether the path is listed in `.gridnoderesults`. */
  readonly isResult: Ignores
  /** Whether the directory exists only for early copies. NFS does not show when it was created. */
  isEarlyDirectory(path: string): boolean
}

/** @param top the directory that is sent with the job */
export function openPathRules(
  top: string,
  terminal: Terminal,
  inputs?: readonly string[],
): PathRules {
  const home = resolveLinks(resolve(terminal.env['HOME'] || homedir())).real
  let early: ReadonlySet<string> | undefined
  return {
    home,
    isEarlyDirectory: (path) => (early ??= earlyDirectories(terminal)).has(path),
    // An ignore file only narrows, so it cannot disable one above it.
    isIgnored: matcherOf(ignoreName, top, (from) => marksAbove(from, ignoreName).at(-1)),
    isResult: withArrayOutputs(
      matcherOf(resultsName, top, (from) => marksAbove(from, resultsName)[0]),
      terminal,
    ),
    ...openPrivatePaths(home, terminal, inputs),
  }
}

/** Returns the directories at and above `from` that have a pattern file of this name, the nearest first. */
function marksAbove(from: string, name: string): string[] {
  return [from, ...ancestorsOf(from).toReversed()].filter((directory) => {
    const status = directory.length < 2 ? undefined : statusOf(join(directory, name))
    // Only the user or root may decide which files are sent.
    return status?.isFile() && (isOwn(status) || status.uid === 0)
  })
}

/** @param baseOf returns the directory from which the pattern files of another one are read */
function matcherOf(
  name: string,
  directory: string,
  baseOf: (from: string) => string | undefined,
): Ignores {
  const top = baseOf(directory) ?? directory
  const tops = new Map<string, string | undefined>()
  const matchers = new Map<string, Ignores>()
  return (path, isDirectory) => {
    const parent = dirname(path)
    const base = tops.getOrInsertComputed(parent, () =>
      isInside(parent, top) ? top : baseOf(parent),
    )
    if (base === undefined) return false
    const matches = matchers.getOrInsertComputed(base, () => readIgnored(base, name))
    return matches(path.slice(base.length + 1), isDirectory)
  }
}
