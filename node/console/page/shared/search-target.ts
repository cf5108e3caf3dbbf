// Which place a person means who types a name into the search of the console.

interface Meant {
  readonly path: string
  /** A part of the name of a job. */
  readonly like?: string
}

/** @param pages by the first word of their addresses */
export function placeOf(typed: string, pages: readonly string[]): Meant {
  const word = typed.toLowerCase()
  const page = pages.find((one) => one === word) ?? pages.find((one) => one === `${word}s`)
  if (page !== undefined) return { path: page }
  if (/^[0-9a-f]{4,12}$/.test(word) && pages.includes('jobs')) return { path: `jobs/${word}` }
  if (/^[a-z0-9-]+(\.[a-z0-9-]+)+$/.test(word) || !pages.includes('jobs')) {
    return { path: `sites/${encodeURIComponent(word)}` }
  }
  return { path: 'jobs', like: typed }
}
