// Collects what the daemon needs to parse a script for a user: the site's default options, the size
// of a node, and the jobs that dependencies may name.

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { jobOfDecimal } from '../../../protocol/base/decimal-id.ts'
import { refuse } from '../../../protocol/base/outcome.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import { readSiteDefaults, siteDefaultsFile } from '../../../protocol/scripts/site-defaults.ts'
import type { Viewer } from '../../http/caller.ts'
import { get } from '../../loop/tables.ts'
import { codeOf } from '../../system/failure.ts'
import { jobsWithPrefix } from '../../views/jobs/archived-jobs.ts'
import { firstJobs } from '../../views/jobs/job-list.ts'
import { newestFirst } from '../../views/jobs/lists/job-order.ts'
import { isOwn } from '../../views/jobs/visibility.ts'
import { wholeNodeOf } from '../endpoints/site.ts'
import type { Services } from '../services.ts'
import { dataOptionsOf, type DraftContext } from './job-draft.ts'

/**
 * With `defaultsError`, the site's defaults are unusable and `site` is empty. Only the dependencies
 * of `draft` can be resolved.
 */
export async function draftContext(
  { tables, directory, self, info }: Services,
  { user, key }: Viewer,
  draft?: Parameters<typeof dataOptionsOf>[0],
): Promise<DraftContext & { readonly defaultsError?: string }> {
  const defaults = await readFile(join(directory, siteDefaultsFile), 'utf8').then(
    readSiteDefaults,
    (error: unknown) =>
      codeOf(error) === 'ENOENT'
        ? readSiteDefaults('')
        : refuse(`cannot read ${siteDefaultsFile}: ${codeOf(error)}`),
  )
  const parents = new Map<string, readonly Job[]>()
  const context = {
    user,
    key,
    site: defaults.ok ? defaults.value : {},
    ...(!defaults.ok && { defaultsError: defaults.refusal }),
    home: { site: self.site, scheduler: info().scheduler },
    node: wholeNodeOf(get(tables, 'capacity', 'own')),
    ownJobs: (reference: string) => parents.get(reference) ?? [],
  }
  const { list = [] } = (draft && dataOptionsOf(draft, context).dependencies) ?? {}
  for (const { kind, job } of list) {
    if (kind !== 'singleton') parents.set(job, await ownJobsNamed(tables, key, job))
  }
  return context
}

/** Returns the user's jobs with this decimal id or id prefix, or else the newest with this name. */
async function ownJobsNamed(
  tables: Tables,
  key: string,
  reference: string,
): Promise<readonly Job[]> {
  const decimal = /^[0-9]+$/.test(reference) ? jobOfDecimal(reference) : undefined
  for (const prefix of [decimal, /^[0-9a-f]{4,12}$/.test(reference) && reference]) {
    const found = prefix ? await jobsWithPrefix(tables, prefix) : []
    const own = found.filter(({ id }) => isOwn(tables, id, key))
    if (own.length > 0) return own.sort(newestFirst)
  }
  const name = /[*?]/.test(reference) ? { like: reference } : { name: reference }
  return firstJobs(tables, { state: 'all', ownedBy: key, limit: 1, ...name })
}
