// Computes the credit currently reserved by a user's jobs, and lists the most expensive jobs.

import type { MoneyResponse } from '../../../protocol/api/console.ts'
import { draft, type Tables } from '../../../protocol/base/tables.ts'
import { documentNow } from '../../../protocol/machine/model/current-job.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import { jobsInOrder } from '../jobs/console-views.ts'
import { jobSummary } from '../jobs/job-view.ts'
import { isOwn } from '../jobs/visibility.ts'

const costliestMax = 5
const hasReservedCredit = ({ reserved }: Job): boolean => reserved > 0n

/** @param key the user's key */
export function heldAndCostliest(
  tables: Tables,
  key: string,
): Pick<MoneyResponse, 'held' | 'dearest'> {
  const held = new Map<string, bigint>()
  const view = draft<CoreTables>(tables)
  for (const { id, reserved } of view.where('jobs', hasReservedCredit)) {
    if (!isOwn(tables, id, key)) continue
    const project = documentNow(view, id)?.project ?? ''
    held.set(project, (held.get(project) ?? 0n) + reserved)
  }
  const costliest = jobsInOrder(
    tables,
    { kind: undefined, key, sort: 'cost' },
    costliestMax,
  ).filter(({ spent }) => spent > 0n)
  return {
    held: [...held].map(([project, amount]) => ({ project, amount: String(amount) })),
    dearest: costliest.map((job) => jobSummary(tables, job)),
  }
}
