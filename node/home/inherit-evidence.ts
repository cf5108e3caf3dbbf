// Finds the evidence on which a dependent job's files are deleted [INHERIT-1] or joined [INHERIT-7].

import type { JobId } from '../../protocol/base/ids.ts'
import type { Tables } from '../../protocol/base/tables.ts'
import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import type { Manifest } from '../../protocol/rules/jobs/manifest.ts'
import { redirectionsOf, type Redirections } from '../../protocol/rules/jobs/redirections.ts'
import { absolutePathOf, treePathOf } from '../../protocol/rules/jobs/roots.ts'
import { get } from '../loop/tables.ts'

const ancestorsMax = 64

/** Only a change set is evidence of a deletion, so results without one delete nothing. */
export function withCompleteness(results: Manifest): Manifest {
  return { ...results, changes: results.changes ?? { complete: false, deleted: [] } }
}

/** [INHERIT-8] Only jobs of batch commands refer to each other's directories by absolute path. */
export function sharesPaths(parent: JobDocument, child: JobDocument): boolean {
  return [parent, child].every((one) => one.seen_at !== undefined && one.outputs[0] === '**')
}

/** Returns the redirections of `parent` by the paths that its files have in the tree of `child`. */
export function parentRedirections(parent: JobDocument, child: JobDocument): Redirections {
  const redirections = redirectionsOf(parent)
  if (!sharesPaths(parent, child)) return redirections
  const layout = { seen_at: parent.seen_at!, roots: parent.roots }
  return (path) => {
    const own = treePathOf(layout, absolutePathOf(child.seen_at!, path))
    return own === undefined ? undefined : redirections(own)
  }
}

/** Returns how the nearest ancestor of `job` that names a file writes to it. */
export function ancestorRedirections(tables: Tables, job: JobId, child: JobDocument): Redirections {
  let scripts: readonly Redirections[] | undefined
  const read = (): Redirections[] => {
    const [jobs, found] = [new Set([job]), [] as Redirections[]]
    for (const id of jobs) {
      const document = get(tables, 'jobNotes', id)?.document
      if (document && id !== job) found.push(parentRedirections(document, child))
      for (const parent of document?.after ?? []) {
        if (parent.kind !== 'singleton' && jobs.size <= ancestorsMax) jobs.add(parent.job as JobId)
      }
    }
    return found
  }
  return (path) => (scripts ??= read()).find((one) => one(path))?.(path)
}
