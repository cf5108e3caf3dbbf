// [MISS-1] Indexes the record of a task by path.

import type { Lookup } from './lookups.ts'

type Kind = Lookup['kind']

export interface FileUses {
  readonly paths: readonly string[]
  has(path: string, ...kinds: readonly Kind[]): boolean
  /** Returns the last position of one of these kinds in the record, or -1. */
  positionOf(path: string, ...kinds: readonly Kind[]): number
  /** Returns a time that was not after this position, or 0. */
  epochMsAt(position: number): number
}

export function fileUsesOf(entries: readonly Lookup[]): FileUses {
  const byPath = Map.groupBy(entries.keys(), (at) => entries[at]!.path)
  const positionOf: FileUses['positionOf'] = (path, ...kinds) =>
    byPath.get(path)?.findLast((at) => kinds.includes(entries[at]!.kind)) ?? -1
  let epochMs = 0
  const times = entries.map(
    ({ kind, path }) => (epochMs = kind === 'time' ? Number(path.slice(1)) || 0 : epochMs),
  )
  return {
    epochMsAt: (position) => times[position] ?? 0,
    // A task that has only seen a name has not used the path.
    paths: [...new Set(entries.flatMap(({ kind, path }) => (kind === 'unsent' ? [] : path)))],
    positionOf,
    has: (path, ...kinds) => positionOf(path, ...kinds) >= 0,
  }
}
