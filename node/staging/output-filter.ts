// Decides which files of a job's directory match its output patterns, path by path on the way down.
// The standard streams are taken as files `stdout` and `stderr`, in place of the job's own. Our own
// directory is no output.

import { reservedName } from '../../protocol/rules/jobs/manifest.ts'
import {
  enterName,
  isHopeless,
  matchAtRoot,
  takenBy,
  type MatchState,
  type OutputPattern,
} from '../../protocol/rules/jobs/output-patterns.ts'
import { streamNames } from '../../protocol/rules/jobs/results.ts'

type Kind = 'file' | 'directory'

export interface Wanted {
  /** Whether anything at `path` or below it can be wanted. */
  enters(path: string): boolean
  takes(path: string, kind: Kind): boolean
  /** Whether a file matches, but a standard stream takes its name. */
  isShadowed(path: string): boolean
  /** Notes that the file or directory at `path` was taken. */
  note(path: string, kind: Kind): void
  /** Patterns that matched nothing, as they were given. */
  missing(): string[]
}

export function openWanted(patterns: readonly OutputPattern[], streams: boolean): Wanted {
  const standings = openStandings(patterns)
  const used = new Set<number>()
  const by = (path: string, kind: Kind): number[] => takenBy(patterns, standings.of(path), kind)
  return {
    enters: (path) => path !== reservedName && !isHopeless(standings.of(path)),
    takes: (path, kind) => !(streams && streamNames.includes(path)) && by(path, kind).length > 0,
    isShadowed: (path) => streams && streamNames.includes(path) && by(path, 'file').length > 0,
    note(path, kind) {
      for (const index of by(path, kind)) used.add(index)
    },
    missing: () => patterns.filter((_, index) => !used.has(index)).map(({ text }) => text),
  }
}

/** Match states by path. That of a directory is kept during its walk, so names are matched once. */
function openStandings(patterns: readonly OutputPattern[]): { of(path: string): MatchState } {
  const kept: { path: string; standing: MatchState }[] = [
    { path: '', standing: matchAtRoot(patterns) },
  ]
  return {
    of(path) {
      while (kept.length > 1 && !`${path}/`.startsWith(`${kept.at(-1)?.path}/`)) kept.pop()
      let top = kept.at(-1)
      while (top && top.path !== path) {
        const from = top.path === '' ? 0 : top.path.length + 1
        const end = path.indexOf('/', from)
        const next = end < 0 ? path : path.slice(0, end)
        const standing = enterName(patterns, top.standing, next.slice(from))
        kept.push((top = { path: next, standing }))
      }
      return top?.standing ?? []
    },
  }
}
