// Suggests corrections for misspelled options, keys and commands.

/** Returns the known word that is within a typo of `word`, or undefined if there is none. */
export function nearest(word: string, known: readonly string[]): string | undefined {
  let best: { readonly name: string; readonly distance: number } | undefined
  const distanceMax = word.length < 6 ? 1 : 2
  for (const name of known) {
    const starts = word.length >= 2 && (name.startsWith(word) || word.startsWith(name))
    if (!starts && Math.abs(word.length - name.length) > distanceMax) continue
    const distance = starts ? 1 : editDistance(word, name)
    if (!best || distance < best.distance) best = { name, distance }
  }
  return best && best.distance <= distanceMax ? best.name : undefined
}

/** Returns at most `count` known words that resemble `word`, closest first. */
export function nearestFew(word: string, known: readonly string[], count: number): string[] {
  const distanceMax = Math.max(2, Math.floor(word.length / 3))
  return known
    .map((name) => ({ name, distance: editDistance(word, name) }))
    .filter(({ name, distance }) => distance <= distanceMax || sharesPrefix(word, name))
    .sort((left, right) => left.distance - right.distance)
    .slice(0, count)
    .map(({ name }) => name)
}

/** Returns whether two words differ only in case and by at most one edit. Takes linear time. */
export function isTypoOf(word: string, name: string): boolean {
  if (Math.abs(word.length - name.length) > 1) return false
  const [left, right] = [word.toLowerCase(), name.toLowerCase()]
  let at = 0
  while (at < left.length && left[at] === right[at]) at++
  const isRestEqual = (i: number, j: number): boolean => left.slice(at + i) === right.slice(at + j)
  const isSwapped = left[at] === right[at + 1] && left[at + 1] === right[at] && isRestEqual(2, 2)
  return isSwapped || isRestEqual(1, 1) || isRestEqual(0, 1) || isRestEqual(1, 0)
}

function sharesPrefix(word: string, name: string): boolean {
  return word.length >= 3 && (name.startsWith(word) || word.startsWith(name))
}

const charactersMax = 64

/** Counts the insertions, deletions, substitutions and transpositions between two words. */
function editDistance(left: string, right: string): number {
  if (left.length > charactersMax || right.length > charactersMax) return charactersMax
  const rows: number[][] = [Array.from({ length: right.length + 1 }, (_, i) => i)]
  for (let i = 1; i <= left.length; i++) {
    const row = [i]
    for (let j = 1; j <= right.length; j++) {
      const same = left[i - 1] === right[j - 1] ? 0 : 1
      let cost = Math.min(rows[i - 1]![j]! + 1, row[j - 1]! + 1, rows[i - 1]![j - 1]! + same)
      const swapped = i > 1 && j > 1 && left[i - 1] === right[j - 2] && left[i - 2] === right[j - 1]
      if (swapped) cost = Math.min(cost, rows[i - 2]![j - 2]! + 1)
      row.push(cost)
    }
    rows.push(row)
  }
  return rows[left.length]![right.length]!
}
