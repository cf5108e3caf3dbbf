// Decides how many tasks share a job in a queue that allocates whole nodes, and sizes that job. Pure.

import { mebibyte } from '../../../../protocol/base/units.ts'
import { allocatedFor, commonUnit } from '../../../../protocol/rules/market/allocation-unit.ts'
import { checkLimits } from '../../../../protocol/rules/market/routes.ts'
import type { QueueCapacity } from '../../capacity.ts'
import { chunksOf, type Resources, type Submission } from '../../driver.ts'
import { sizeOf } from '../../routes.ts'
import type { JobRequest } from '../dialect.ts'

/** Spreads the tasks evenly over as few nodes as possible. `queues` are those of the submission. */
export function tasksPerJobOf(submission: Submission, queues: readonly QueueCapacity[]): number {
  const { tasks, resources, startsEpochMs, noticeSeconds } = submission
  const { coresPerTask, memoryBytesPerTask, gpusPerTask = 0, licences = [] } = resources
  const nodes = chunksOf(resources).reduce((sum, chunk) => sum + chunk.nodes, 0)
  const request = {
    tasks: tasks.length,
    cores: coresPerTask,
    memoryMib: Math.max(1, Math.ceil(memoryBytesPerTask / mebibyte)),
    needsOwnJob:
      nodes > 1 ||
      gpusPerTask > 0 ||
      licences.length > 0 ||
      startsEpochMs !== undefined ||
      noticeSeconds !== undefined,
  }
  let max = allocatedFor(request, commonUnit(queues.map(({ unit }) => unit)))?.tasks ?? 1
  const isAllowed = (count: number): boolean =>
    queues.every(({ limits }) => !checkLimits(sizeOf(timesOver(resources, count)), limits))
  while (max > 1 && !isAllowed(max)) max--
  return Math.ceil(tasks.length / Math.ceil(tasks.length / max))
}

/** Returns a request whose `tasks` represent the jobs of the array. */
export function packedRequest(request: JobRequest, tasksPerJob: number): JobRequest {
  if (tasksPerJob === 1) return request
  const tasks = request.tasks.filter((_, position) => position % tasksPerJob === 0)
  return { ...request, tasks, resources: timesOver(request.resources, tasksPerJob) }
}

function timesOver(resources: Resources, count: number): Resources {
  const { chunks: _, processes: __, ...others } = resources
  return {
    ...others,
    coresPerTask: count * resources.coresPerTask,
    memoryBytesPerTask: count * resources.memoryBytesPerTask,
  }
}
