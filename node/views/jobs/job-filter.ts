// Chooses jobs by state, site, queue, project, name and user: by some of their values, or by all
// but those.

import { likeName, likeSite } from '../../../protocol/base/name-pattern.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { documentNow } from '../../../protocol/machine/model/current-job.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import { projectKey } from '../../../protocol/rules/jobs/users/project-name.ts'
import { viewOf } from '../../loop/tables.ts'
import { sitesOf, stateName } from './job-view.ts'

/** What costs least to look at stands first. */
const filterFields = ['name', 'user', 'state', 'queue', 'project', 'site'] as const
export type FilterField = (typeof filterFields)[number]

/**
 * Values with commas between them, each with * and ? if one likes: one of them has to fit. With
 * `-` before the field none may. A site may be named by the first part of its name.
 */
export type JobFilter = {
  readonly [Word in FilterField | `-${FilterField}`]?: string | undefined
}

/** A job that has no queue, project or site has '' there, which `?*` does not fit. */
export function valuesOf(tables: Tables, job: Job, field: FilterField): readonly string[] {
  switch (field) {
    case 'state':
      return [stateName(tables, job)]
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
    [false, true].flatMap((isNot) => {
      const said = filter[isNot ? (`-${field}` as const) : field]
      if (said === undefined) return []
      return [
        { field, isNot, patterns: (field === 'project' ? projectKey(said) : said).split(',') },
      ]
    }),
  )
  return {
    text: JSON.stringify(rules),
    fits: (job) =>
      rules.every(
        ({ field, isNot, patterns }) =>
          isNot !==
          valuesOf(tables, job, field).some((value) =>
            patterns.some((pattern) =>
              field === 'site' ? likeSite(pattern, value) : likeName(pattern, value),
            ),
          ),
      ),
  }
}
