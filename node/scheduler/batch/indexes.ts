// Parses and formats the array index lists of batch schedulers. Pure.

/**
 * Exceeds the size of any array that the driver submits. Larger arrays of other users are not
 * expanded, to save memory.
 */
const indexesMax = 1_000_000

/**
 * Parses `7`, `0-3,9` or `1-7:2`, with an optional concurrency limit such as `%5`. Returns null for
 * any other input.
 */
export function parseIndexes(text: string): number[] | null {
  const indexes: number[] = []
  for (const part of text.trim().replace(/%\d+$/, '').split(',')) {
    const match = /^(\d{1,8})(?:-(\d{1,8})(?::(\d{1,8}))?)?$/.exec(part)
    if (!match) return null
    const last = Number(match[2] ?? match[1])
    const step = Math.max(1, Number(match[3] ?? 1))
    if (indexes.length + (last - Number(match[1])) / step >= indexesMax) return null
    for (let index = Number(match[1]); index <= last; index += step) indexes.push(index)
  }
  return indexes
}

/** Formats indexes as in `0-3,7`. */
export function formatIndexes(indexes: readonly number[]): string {
  return ranges(indexes)
    .map(([first, last]) => (first === last ? `${first}` : `${first}-${last}`))
    .join(',')
}

/** Groups indexes into ascending, inclusive ranges. */
export function ranges(indexes: readonly number[]): [first: number, last: number][] {
  const found: [number, number][] = []
  for (const index of indexes.toSorted((a, b) => a - b)) {
    const current = found.at(-1)
    if (current && index === current[1] + 1) current[1] = index
    else found.push([index, index])
  }
  return found
}
