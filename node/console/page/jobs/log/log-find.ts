// Searches the loaded part of a task's output.

import type { Block } from './log-text.ts'

export interface Found {
  /** Byte offset of the block. `start` is the position within its text. */
  readonly from: number
  readonly start: number
}

/** Maximum number of matches. */
export const foundMax = 10_000

/** Creates a case-insensitive search that caches its matches per block. */
export function finderOf(term: string): (blocks: readonly Block[]) => readonly Found[] {
  const known = new WeakMap<Block, readonly Found[]>()
  const pattern = new RegExp(RegExp.escape(term), 'gi')
  const search = (block: Block): readonly Found[] => {
    const found: Found[] = []
    for (const { index } of block.text.matchAll(pattern)) {
      if (found.push({ from: block.from, start: index }) >= foundMax) break
    }
    known.set(block, found)
    return found
  }
  return (blocks) => {
    if (term === '') return []
    const all: Found[] = []
    for (const block of blocks) {
      for (const one of known.get(block) ?? search(block)) {
        if (all.push(one) >= foundMax) return all
      }
    }
    return all
  }
}
