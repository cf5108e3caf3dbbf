// Determines which files of a job's directory match its output patterns, path by path during a
// walk. The standard streams are collected as `stdout` and `stderr`, replacing the job's files of
// those names. `.gridnode` is not an output.

import { reservedName } from '../../protocol/rules/jobs/manifest.ts'
import {
  canPrune,
  enterName,
  matchAtRoot,
  matchingPatterns,
  type MatchState,
  type OutputPattern,
} from '../../protocol/rules/jobs/output-patterns.ts'
import { streamNames } from '../../protocol/rules/jobs/results.ts'

type Kind = 'file' | 'directory'

export interface OutputFilter {
  /** Returns whether `path` or anything below it can match an output pattern. */
  enters(path: string): boolean
  takes(path: string, kind: Kind): boolean
  /** Returns whether a file matches but has the name of a standard stream. */
  isShadowed(path: string): boolean
  /** Records that the file or directory at `path` was collected. */
  note(path: string, kind: Kind): void
  /** Returns the original text of the patterns that matched nothing. */
  missing(): string[]
}

/** [PRIVATE-2] A task that is killed while the recorder copies an input leaves this file. */
const unfinishedCopy = /(^|\/)\.gridnode-copy\.\d+$/

export function openOutputFilter(
  patterns: readonly OutputPattern[],
  streams: boolean,
): OutputFilter {
  const states = openMatchStates(patterns)
  const used = new Set<number>()
  const matching = (path: string, kind: Kind): number[] =>
    matchingPatterns(patterns, states.of(path), kind)
  return {
    enters: (path) =>
      path !== reservedName && !unfinishedCopy.test(path) && !canPrune(states.of(path)),
    takes: (path, kind) =>
      !(streams && streamNames.includes(path)) && matching(path, kind).length > 0,
    isShadowed: (path) =>
      streams && streamNames.includes(path) && matching(path, 'file').length > 0,
    note(path, kind) {
      for (const index of matching(path, kind)) used.add(index)
    },
    missing: () => patterns.filter((_, index) => !used.has(index)).map(({ text }) => text),
  }
}

/**
 * Computes match states by path. A directory's state is cached during its walk, so that each name
 * is matched once.
 */
function openMatchStates(patterns: readonly OutputPattern[]): { of(path: string): MatchState } {
  const stack: { path: string; standing: MatchState }[] = [
    { path: '', standing: matchAtRoot(patterns) },
  ]
  return {
    of(path) {
      while (stack.length > 1 && !`${path}/`.startsWith(`${stack.at(-1)?.path}/`)) stack.pop()
      let top = stack.at(-1)
      while (top && top.path !== path) {
        const from = top.path === '' ? 0 : top.path.length + 1
        const end = path.indexOf('/', from)
        const next = end < 0 ? path : path.slice(0, end)
        const standing = enterName(patterns, top.standing, next.slice(from))
        stack.push((top = { path: next, standing }))
      }
      return top?.standing ?? []
    },
  }
}
