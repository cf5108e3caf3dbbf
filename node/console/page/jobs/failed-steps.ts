// Navigation between the failed tasks of a job array.

import type { JobDetail } from '../../../../protocol/api/jobs.ts'
import { grouped } from '../shared/format.ts'

export interface Steps {
  readonly before?: number
  readonly after?: number
  /** Position label, such as `failed 2 of 3`. */
  readonly label: string
}

/** @param task the displayed task, which need not have failed */
export function stepsFrom({ taskRows, tasks }: JobDetail, task: number): Steps {
  const failed = taskRows.filter(({ state }) => state === 'failed').map((row) => row.task)
  const before = failed.findLast((one) => one < task)
  const after = failed.find((one) => one > task)
  const at = failed.indexOf(task)
  const all = failed.length < tasks.failed ? `the first ${failed.length}` : grouped(tasks.failed)
  return {
    ...(before !== undefined && { before }),
    ...(after !== undefined && { after }),
    label: at < 0 ? `${grouped(tasks.failed)} failed` : `failed ${at + 1} of ${all}`,
  }
}
