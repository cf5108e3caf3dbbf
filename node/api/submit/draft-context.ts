// Collects what the daemon needs to parse a script for a user: the site's default options, the size
// of a node, and the jobs that it depends on.

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { refuse } from '../../../protocol/base/outcome.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import {
  resolveDependencies,
  type FoundJobs,
  type JobLookup,
} from '../../../protocol/scripts/dependencies.ts'
import { dependenciesMax } from '../../../protocol/scripts/options/dependency-syntax.ts'
import { readSiteDefaults, siteDefaultsFile } from '../../../protocol/scripts/site-defaults.ts'
import type { Viewer } from '../../http/caller.ts'
import { get } from '../../loop/tables.ts'
import { codeOf } from '../../system/failure.ts'
import { jobsCalled } from '../../views/jobs/archived-jobs.ts'
import { firstJobs } from '../../views/jobs/job-list.ts'
import { isOwn } from '../../views/jobs/visibility.ts'
import { wholeNodeOf } from '../endpoints/site.ts'
import type { Services } from '../services.ts'
import { parseScript, type Draft, type DraftContext } from './job-draft.ts'

/**
 * With `defaultsError`, the site's defaults are unusable and `site` is empty. `after` has the
 * dependencies of `draft`.
 */
export async function draftContext(
  { tables, directory, self, info }: Services,
  { user, key }: Pick<Viewer, 'user' | 'key'>,
  draft?: Pick<Draft, 'script' | 'options'>,
): Promise<DraftContext & { readonly defaultsError?: string }> {
  const defaults = await readFile(join(directory, siteDefaultsFile), 'utf8').then(
    readSiteDefaults,
    (error: unknown) =>
      codeOf(error) === 'ENOENT'
        ? readSiteDefaults('')
        : refuse(`cannot read ${siteDefaultsFile}: ${codeOf(error)}`),
  )
  const context = {
    user,
    key,
    site: defaults.ok ? defaults.value : {},
    ...(!defaults.ok && { defaultsError: defaults.refusal }),
    home: { site: self.site, scheduler: info().scheduler },
    node: wholeNodeOf(get(tables, 'capacity', 'own')),
    isMember: (name: SiteName) => get(tables, 'members', name) !== undefined,
  }
  const steps = resolveDependencies(draft && parseScript(draft, context).layers.merged.dependencies)
  let step = steps.next()
  while (!step.done) step = steps.next(await findOwnJobs(tables, key, step.value))
  return { ...context, after: step.value }
}

async function findOwnJobs(tables: Tables, key: string, lookup: JobLookup): Promise<FoundJobs> {
  if (lookup.kind === 'id') {
    const ids = (await jobsCalled(tables, lookup.id, (id) => isOwn(tables, id, key))).map(
      ({ id }) => id,
    )
    const own = ids.filter((id) => isOwn(tables, id, key))
    return own.length > 1 ? 'ambiguous' : own
  }
  const { kind, name } = lookup
  // One job above the limit suffices to reject the dependency.
  const page = kind === 'newest' ? { name, limit: 1 } : { like: name, limit: dependenciesMax + 1 }
  const state = kind === 'open' ? kind : 'all'
  return (await firstJobs(tables, { state, ownedBy: key, ...page })).map(({ id }) => id)
}
