// Resolves text typed into the console's search to a route.

import { jobWordPattern } from '../../../../protocol/base/decimal-id.ts'

interface SearchTarget {
  readonly path: string
  /** Part of a job name. */
  readonly like?: string
}

/**
 * @param pages the path of each page
 * @param names the titles of pages and sections, with their paths
 */
export function searchTarget(
  typed: string,
  pages: readonly string[],
  names: readonly (readonly [name: string, path: string])[] = [],
): SearchTarget {
  const word = typed.toLowerCase()
  const named = names.find(([name]) => name.toLowerCase() === word)
  if (named) return { path: named[1] }
  const page = pages.find((one) => one === word) ?? pages.find((one) => one === `${word}s`)
  if (page !== undefined) return { path: page }
  if (jobWordPattern.test(word) && pages.includes('jobs')) return { path: `jobs/${word}` }
  if (/^[a-z0-9-]+(\.[a-z0-9-]+)+$/.test(word) || !pages.includes('jobs')) {
    return { path: `sites/${encodeURIComponent(word)}` }
  }
  return { path: 'jobs', like: typed }
}
