// Reads and writes lists of array indexes, as batch schedulers have them. Pure.

/** More than any array that we submit has. Larger ones of others are not worth the memory. */
const indexesMax = 1_000_000

/**
 * Reads `7`, `0-3,9` or `1-7:2`, each perhaps with `%5` (how many may run at once). Null for
 * anything else.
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

/** `0-3,7` */
export function formatIndexes(indexes: readonly number[]): string {
  return ranges(indexes)
    .map(([first, last]) => (first === last ? `${first}` : `${first}-${last}`))
    .join(',')
}

/** The numbers as ranges, ascending, both ends included. */
export function ranges(indexes: readonly number[]): [first: number, last: number][] {
  const found: [number, number][] = []
  for (const index of indexes.toSorted((a, b) => a - b)) {
    const current = found.at(-1)
    if (current && index === current[1] + 1) current[1] = index
    else found.push([index, index])
  }
  return found
}
