// [JOB-20] Finds an array task by the ID that the home's scheduler has given it.

import type { NativeTask } from '../../../../protocol/api/native/native-jobs.ts'
import type { Tables } from '../../../../protocol/base/tables.ts'
import { nativeTaskScope } from '../../../../protocol/machine/home/archive/job-numbers.ts'
import { get, viewOf } from '../../../loop/tables.ts'
import { archivedRange } from '../../../store/archive-range.ts'
import type { Preference } from '../archived-jobs.ts'
import { newestFirst } from '../lists/job-order.ts'

/** An ID repeats only after the scheduler's counter has wrapped or been reset. */
const matchesMax = 100

/** Returns the task of the newest job that has one with this ID. */
export async function taskWithNativeId(
  tables: Tables,
  nativeId: number,
  isPreferred?: Preference,
): Promise<NativeTask | undefined> {
  const scope = nativeTaskScope({ nativeId })!
  const range = { after: `${scope}/`, before: `${scope}/~` }
  const { records } = await archivedRange(tables, 'jobLookups', range, matchesMax)
  const tasks = new Map<string, number>([
    ...records.map(([key, job]) => [job as string, Number(key.split('/')[1])] as const),
    ...viewOf(tables)
      .having('homeTasks', nativeTaskScope, scope)
      .map(([, { job, task }]) => [job, task] as const),
  ])
  const jobs = [...tasks.keys()].flatMap((id) => get(tables, 'jobs', id) ?? []).sort(newestFirst)
  const newest = jobs.find(({ id }) => isPreferred?.(id)) ?? jobs[0]
  return newest && { job: newest.id, task: tasks.get(newest.id)! }
}
