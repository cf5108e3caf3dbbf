// Checks independently, from the outcomes of its parents, that no job started too early.

import type { View } from '../../../protocol/base/tables.ts'
import type { HomeTask, Job } from '../../../protocol/machine/model/home-records.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'

/**
 * [JOB-8] Every task that is or was placed has waited for its parents, as recomputed from their
 * outcomes.
 */
export function orderFaults(view: View<CoreTables>): string[] {
  const faults: string[] = []
  const placed = new Map<string, HomeTask[]>()
  for (const [, task] of view.entries('homeTasks')) {
    const list = placed.get(task.job) ?? []
    list.push(task)
    placed.set(task.job, list)
  }
  for (const [id, job] of view.entries('jobs')) {
    const document = view.get('jobNotes', id)?.document
    const tasks = placed.get(id) ?? []
    for (const { kind, job: of } of document?.after ?? []) {
      // The job may have started under its original name, before an earlier job with the new name
      // was known.
      if (kind === 'singleton' && job.name !== document?.name) continue
      for (const task of tasks) {
        if (mayHaveBegun(view, job, { kind, of, task: task.task })) continue
        faults.push(`job ${id}: task ${task.task} was placed in spite of ${kind} ${of}`)
      }
    }
  }
  return faults
}

function mayHaveBegun(
  view: View<CoreTables>,
  job: Job,
  { kind, of, task }: { readonly kind: string; readonly of: string; readonly task: number },
): boolean {
  if (kind === 'singleton') {
    const isOver = job.state.kind === 'ended'
    return (
      isOver ||
      [...view.entries('jobs')].every(
        ([, other]) =>
          other.id === job.id ||
          other.user !== job.user ||
          other.name !== job.name ||
          other.state.kind === 'ended' ||
          other.submittedEpochMs > job.submittedEpochMs,
      )
    )
  }
  const parent = view.get('jobs', of)
  // A parent may be purged once no job depends on it.
  if (!parent) return true
  const how = parent.state.kind === 'ended' ? parent.state.how : undefined
  switch (kind) {
    case 'afterany':
      return how !== undefined
    case 'afterok':
      return how === 'done'
    case 'afternotok':
      return how !== undefined && how !== 'done'
    case 'aftercorr':
      return view.get('homeTasks', `${of}/${String(task).padStart(9, '0')}`)?.state === 'done'
    default:
      return true
  }
}
