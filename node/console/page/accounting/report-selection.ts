// Reads the selection of the usage report from the URL. The request and the equivalent command are
// both built from it, so they cannot differ.

import type { SessionResponse } from '../../../../protocol/api/console.ts'
import { isSameProject } from '../../../../protocol/rules/jobs/users/project-name.ts'

/** Columns that can be filtered by a single value. */
export const reportFilters = ['home', 'site', 'user', 'project', 'queue'] as const

interface ReportSelection {
  readonly period: string
  readonly by: string
  readonly scope: string
  /** The filters that the user can clear. */
  readonly chosen: Readonly<Record<string, string>>
  /** All filters, including the restriction of a user to their own jobs. */
  readonly only: Readonly<Record<string, string>>
  /** The selected project, if the user may see the usage of its other members. */
  readonly sharedProject: string | undefined
}

export function reportSelection(
  query: URLSearchParams,
  { user, isAdmin, seesOthers }: Pick<SessionResponse, 'user' | 'isAdmin' | 'seesOthers'>,
  projects: readonly string[],
): ReportSelection {
  const sharedProject = projects.find(
    (name) => seesOthers && isSameProject(name, query.get('project') ?? ''),
  )
  const hasOthers = isAdmin || sharedProject !== undefined
  const chosen = Object.fromEntries(
    reportFilters
      .filter((name) => query.get(name) && (hasOthers || name !== 'user'))
      .map((name) => [name, query.get(name)!]),
  )
  return {
    period: query.get('period') ?? '',
    by: query.get('by') || 'month',
    scope: (isAdmin && query.get('for')) || 'own',
    chosen,
    only: hasOthers ? chosen : { ...chosen, user },
    sharedProject,
  }
}
