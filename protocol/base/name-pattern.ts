// Matches job names against wildcard patterns, as batch schedulers do: `*` matches any string, `?`
// any single character, and all other characters match themselves.
//
// Matching never takes exponential time, because the pattern may come from a user of another site.

export function isPattern(text: string): boolean {
  return /[*?]/.test(text)
}

/** Matches a site name. The first label is sufficient: `birch` matches `birch.example`. */
export function matchesSitePattern(pattern: string, site: string): boolean {
  return matchesNamePattern(pattern, site) || site.startsWith(`${pattern}.`)
}

export function matchesNamePattern(pattern: string, name: string): boolean {
  let [at, star, resume] = [0, -1, 0]
  for (let letter = 0; letter < name.length;) {
    if (pattern[at] === '*') {
      star = at++
      resume = letter
    } else if (at < pattern.length && (pattern[at] === '?' || pattern[at] === name[letter])) {
      at++
      letter++
    } else if (star >= 0) {
      // Backtrack: the last `*` consumes one more character.
      at = star + 1
      letter = ++resume
    } else return false
  }
  while (pattern[at] === '*') at++
  return at === pattern.length
}
