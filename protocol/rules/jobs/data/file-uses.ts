// [MISS-1] Indexes the record of a task by path.

import type { Lookup } from './lookups.ts'

type Kind = Lookup['kind']

export interface FileUses {
  readonly paths: readonly string[]
  has(path: string, ...kinds: readonly Kind[]): boolean
  /** Returns the last position of one of these kinds in the record, or -1. */
  positionOf(path: string, ...kinds: readonly Kind[]): number
}

export function fileUsesOf(entries: readonly Lookup[]): FileUses {
  const byPath = Map.groupBy(entries.keys(), (at) => entries[at]!.path)
  const positionOf: FileUses['positionOf'] = (path, ...kinds) =>
    byPath.get(path)?.findLast((at) => kinds.includes(entries[at]!.kind)) ?? -1
  return {
    paths: [...byPath.keys()],
    positionOf,
    has: (path, ...kinds) => positionOf(path, ...kinds) >= 0,
  }
}
