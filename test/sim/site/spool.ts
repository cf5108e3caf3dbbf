// Tracks a simulated site's files by name only: the inputs of its own jobs, the workspaces and
// results of hosted tasks, and fetched results. They are on disk, so they survive a crash.

import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { Hash } from '../../../protocol/base/ids.ts'

export interface Spool {
  /** The jobs of this home whose inputs are stored. */
  readonly inputs: Set<string>
  /** Trees that were merged from inputs and inherited results. */
  readonly laid: Set<string>
  /** Tranches whose directories are staged here. */
  readonly workspaces: Set<string>
  /** Tranche → the result trees of its tasks at this site. */
  readonly results: Map<string, Set<string>>
  /** job/task → the result tree that is stored here for the owner. */
  readonly taken: Map<string, string>
}

export function emptySpool(): Spool {
  return {
    inputs: new Set(),
    laid: new Set(),
    workspaces: new Set(),
    results: new Map(),
    taken: new Map(),
  }
}

export function treeOf(tranche: string, task: number): Hash {
  return sha256Hex(`tree ${tranche} ${task}`)
}

export function keepResult(spool: Spool, tranche: string, tree: string): void {
  const trees = spool.results.get(tranche) ?? new Set()
  spool.results.set(tranche, trees.add(tree))
}

export function hasResult(spool: Spool, tranche: string, tree: string): boolean {
  return spool.results.get(tranche)?.has(tree) === true
}

export function removeTranche(spool: Spool, tranche: string): void {
  spool.workspaces.delete(tranche)
  spool.results.delete(tranche)
}
