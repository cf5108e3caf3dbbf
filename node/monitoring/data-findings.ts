// The health checks for the data of jobs: missing data sets, missing programs for images, and the
// published system.

import type { Finding } from '../../protocol/api/health.ts'
import { get } from '../loop/tables.ts'
import type { HealthFacts } from './health-facts.ts'

type Found = Pick<Finding, 'text' | 'todo' | 'count'>

/** Reports configured data sets and image runtimes that the site cannot offer. */
export function checkData({ tables }: HealthFacts): Found | undefined {
  const { problems = [] } = get(tables, 'capacity', 'own')?.data ?? {}
  if (problems.length === 0) return undefined
  return {
    text: problems.slice(0, 3).join('; '),
    todo: 'provide the path or program, or fix gridnode.toml; then run: gridnode admin reload',
    count: problems.length,
  }
}

/** Reports why `data.images = "auto"` found no runtime at a site that has bubblewrap. */
export function checkImages({ tables }: HealthFacts): Found | undefined {
  const text = get(tables, 'capacity', 'own')?.data?.imageNote
  if (text === undefined) return undefined
  return {
    text,
    todo: 'fix that or set data.images = "none", then run: gridnode admin reload',
    count: 1,
  }
}
