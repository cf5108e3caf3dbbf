// [NATIVE-11] Converts between the indices of an array's tasks and their positions from 1, under
// which a scheduler has them if it cannot express the indices.

import { taskNumberOf, taskWithNumber } from '../../../protocol/base/decimal-id.ts'
import { limits } from '../../../protocol/base/limits.ts'
import {
  formatRanges,
  parseRanges,
  rangesOf,
  rangesValues,
  type Ranges,
} from '../../../protocol/base/ranges.ts'
import type { ListedRow, NativeDialect, NativeName, NativeTarget } from './native-dialect.ts'

/** Returns a dialect whose callers use only indices. */
export function withPositions(dialect: NativeDialect): NativeDialect {
  const { defer, pauses, resolveDependents } = dialect
  return {
    ...dialect,
    list: async (shell, jobs, signal) =>
      withIndices(jobs, await dialect.list(shell, jobs.map(inScheduler), signal)),
    history: async (shell, jobs, signal) =>
      withIndices(jobs, await dialect.history(shell, jobs, signal)),
    control: (shell, command, signal) => dialect.control(shell, inScheduler(command), signal),
    settle: (shell, job, signal) => dialect.settle(shell, inScheduler(job), signal),
    ...(pauses && {
      pauses: {
        ...pauses,
        end: (shell, away, signal) => pauses.end(shell, inScheduler(away), signal),
      },
    }),
    ...(resolveDependents && {
      resolveDependents: (shell, parents, signal) =>
        resolveDependents(
          shell,
          parents.map((one) => ({
            ...one,
            unsuccessful: inScheduler({ ...one, tasks: one.unsuccessful }).tasks,
          })),
          signal,
        ),
    }),
    ...(defer && { defer: (shell, target, ...rest) => defer(shell, inScheduler(target), ...rest) }),
  }
}

function inScheduler<Target extends NativeTarget>(target: Target): Target {
  const { tasks, taskIndices } = target
  if (taskIndices === undefined || !tasks) return target
  return { ...target, tasks: converted(tasks, taskIndices, taskNumberOf) }
}

function withIndices(jobs: readonly NativeName[], rows: readonly ListedRow[]): ListedRow[] {
  const indices = new Map(jobs.map(({ id, user, taskIndices }) => [`${id} ${user}`, taskIndices]))
  return rows.flatMap((listed) => {
    const { id, user, row } = listed
    const taskIndices = indices.get(`${id} ${user}`)
    if (taskIndices === undefined || row.tasks === '') return listed
    const positions = parseRanges(row.tasks, { last: limits.tasksPerJob }) ?? []
    const tasks = formatRanges(converted(positions, taskIndices, taskWithNumber))
    // A row without tasks would apply to all of them.
    return tasks === '' ? [] : { id, user, row: { ...row, tasks } }
  })
}

function converted(tasks: Ranges, taskIndices: string, convert: typeof taskNumberOf): Ranges {
  const array = { job: '', firstTaskNumber: 1, taskIndices }
  return rangesOf([...rangesValues(tasks)].flatMap((task) => convert(array, task) ?? []))
}
