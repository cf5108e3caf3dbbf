// Describes the token or job that submitted a job, and the jobs that it submits [CHILD-4].

import type { JobDetail } from '../../../protocol/api/jobs.ts'
import type { JobId } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { childBudgetOf, parentOf } from '../../../protocol/machine/home/users/children.ts'
import { viewOf } from '../../loop/tables.ts'

export function familyOf(
  tables: Tables,
  job: JobId,
): Pick<JobDetail, 'parent' | 'parentNumber' | 'children' | 'token'> {
  const view = viewOf(tables)
  const parent = parentOf(view, job)
  if (parent) {
    const parentNumber = view.get('jobs', parent)?.number
    return { parent, ...(parentNumber && { parentNumber }) }
  }
  const token = view.get('keys', view.get('jobNotes', job)?.document.key ?? '')?.token
  if (token) return { token: token.name }
  const budget = childBudgetOf(view, job)
  if (budget === undefined) return {}
  const { jobs = 0, openJobs = 0, spent = 0n } = view.get('tokenUse', job) ?? {}
  return { children: { jobs, unfinished: openJobs, spent: String(spent), budget: String(budget) } }
}
