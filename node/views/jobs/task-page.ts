// Lists a job's tasks page by page, in order of their numbers. Each call scans a bounded number of
// tasks, even if few of them match.

import type { TaskRow, TasksPage } from '../../../protocol/api/jobs.ts'
import type { JobId } from '../../../protocol/base/ids.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { commonRanges, rangesValues } from '../../../protocol/base/ranges.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { get } from '../../loop/tables.ts'
import { numbersOf } from './job-view.ts'
import { overviewOf } from './overview.ts'
import { taskRow } from './task-row.ts'

export const taskPageMax = 200
const scannedMax = 20_000

export function taskPage(
  tables: Tables,
  { id }: Job,
  query: {
    readonly state: TaskRow['state'] | undefined
    readonly site: string | undefined
    readonly from: number
    readonly limit: number
  },
): TasksPage {
  const rows: TaskRow[] = []
  let left = scannedMax
  for (const number of numbersFrom(tables, id, query)) {
    if (rows.length >= query.limit || left-- === 0) return { rows, next: number }
    const task = get(tables, 'homeTasks', taskKey(id, number))
    if (!task) continue
    const row = taskRow(task)
    const { state = row.state, site = row.site } = query
    if (state === row.state && site === row.site) rows.push(row)
  }
  return { rows }
}

/** Uses the index for the states that it covers: failed tasks and those at a host. */
function numbersFrom(
  tables: Tables,
  id: JobId,
  { state, from }: { readonly state: TaskRow['state'] | undefined; readonly from: number },
): Iterable<number> {
  const index = overviewOf(tables)
  const isIndexed = state !== undefined && !['waiting', 'done', 'cancelled'].includes(state)
  if (index && isIndexed) {
    return Uint32Array.from(index.failedOrActiveOf(id))
      .sort()
      .filter((number) => number >= from)
  }
  return rangesValues(commonRanges(numbersOf(tables, id), [[from, limits.taskNumberMax]]))
}
