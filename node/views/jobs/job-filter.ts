// Filters jobs by type, state, site, queue, project, name and user, either including or excluding
// the given values.

import { stateFiltersOf } from '../../../protocol/api/state-filter.ts'
import { matchesNamePattern, matchesSitePattern } from '../../../protocol/base/name-pattern.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { documentNow } from '../../../protocol/machine/model/current-job.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import { projectKey } from '../../../protocol/rules/jobs/users/project-name.ts'
import { viewOf } from '../../loop/tables.ts'
import { jobSummary, sitesOf } from './job-view.ts'

/** Ordered by cost, so that the cheapest checks run first. */
const filterFields = ['type', 'name', 'user', 'state', 'queue', 'project', 'site'] as const
export type FilterField = (typeof filterFields)[number]

/**
 * Each value is a comma-separated list of patterns with optional * and ?, of which one must match.
 * With `-` before the field name, none may match. A site also matches the first label of its name.
 */
export type JobFilter = {
  readonly [Word in FilterField | `-${FilterField}`]?: string | undefined
}

/**
 * Returns a job's values for a field. A missing queue, project or site is '', which `?*` does not
 * match.
 */
export function valuesOf(tables: Tables, job: Job, field: FilterField): readonly string[] {
  switch (field) {
    case 'type':
      return [job.rental ? 'rental' : 'batch']
    case 'state':
      return job.state.kind === 'ended' ? [job.state.how] : stateFiltersOf(jobSummary(tables, job))
    case 'site': {
      const sites = sitesOf(tables, job)
      return sites.length === 0 ? [''] : sites
    }
    case 'queue':
      return [documentNow(viewOf(tables), job.id)?.queue ?? '']
    case 'project':
      return [projectKey(documentNow(viewOf(tables), job.id)?.project ?? '')]
    case 'name':
    case 'user':
      return [job[field]]
  }
}

export function filterOf(
  tables: Tables,
  filter: JobFilter,
): { readonly text: string; readonly fits: (job: Job) => boolean } {
  const rules = filterFields.flatMap((field) =>
    [false, true].flatMap((isNegated) => {
      const list = filter[isNegated ? (`-${field}` as const) : field]
      if (list === undefined) return []
      return [
        {
          field,
          isNot: isNegated,
          patterns: (field === 'project' ? projectKey(list) : list).split(','),
        },
      ]
    }),
  )
  return {
    text: JSON.stringify(rules),
    fits: (job) =>
      rules.every(
        ({ field, isNot: isNegated, patterns }) =>
          isNegated !==
          valuesOf(tables, job, field).some((value) =>
            patterns.some((pattern) =>
              field === 'site'
                ? matchesSitePattern(pattern, value)
                : matchesNamePattern(pattern, value),
            ),
          ),
      ),
  }
}
