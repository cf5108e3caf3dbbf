// Resolves text typed into the console's search to a route.

/** Routes of the pages whose title differs from their route. */
const pageAliases: ReadonlyMap<string, string> = new Map([
  ['usage', 'money'],
  ['audit log', 'acts'],
])

interface SearchTarget {
  readonly path: string
  /** Part of a job name. */
  readonly like?: string
}

/** @param pages the first route segment of each page */
export function searchTarget(typed: string, pages: readonly string[]): SearchTarget {
  const lower = typed.toLowerCase()
  const word = pageAliases.get(lower) ?? lower
  const page = pages.find((one) => one === word) ?? pages.find((one) => one === `${word}s`)
  if (page !== undefined) return { path: page }
  if (/^[0-9a-f]{4,12}$/.test(word) && pages.includes('jobs')) return { path: `jobs/${word}` }
  if (/^[a-z0-9-]+(\.[a-z0-9-]+)+$/.test(word) || !pages.includes('jobs')) {
    return { path: `sites/${encodeURIComponent(word)}` }
  }
  return { path: 'jobs', like: typed }
}
