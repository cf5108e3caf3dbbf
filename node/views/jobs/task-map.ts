// Builds the task map of a job: the requested number of cells (`fields`), each showing the worst
// state of its tasks. The cost depends on the number of failed and active tasks, not on the total.

import type { TaskMap } from '../../../protocol/api/console.ts'
import { addRanges, formatRanges, rangesHave, type Ranges } from '../../../protocol/base/ranges.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import type { HomeTask, Job } from '../../../protocol/machine/model/home-records.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { get } from '../../loop/tables.ts'
import { partitionPoint } from '../partition-point.ts'
import { numbersOf } from './job-view.ts'
import { overviewOf } from './overview.ts'

/** Worst first. */
const states = ['failed', 'cancelled', 'running', 'returning', 'queued', 'waiting', 'done'] as const
const rankOf = (state: HomeTask['state']): number => states.indexOf(state)

export function taskMap(tables: Tables, job: Job, fieldsMax: number): TaskMap {
  const all = numbersOf(tables, job.id)
  const tasksEach = Math.max(1, Math.ceil(job.total / fieldsMax))
  const fields = fieldsOf(all, tasksEach)
  const worst = fields.map(() => rankOf('done'))
  const note = (field: number, state: HomeTask['state']): void => {
    worst[field] = Math.min(worst[field]!, rankOf(state))
  }
  const positionOf = positionsIn(all)
  const fieldOf = (task: number): number => Math.floor(positionOf(task) / tasksEach)
  const unplaced = addRanges(job.waiting, job.parked)
  for (const [first, last] of unplaced) {
    for (let field = fieldOf(first); field <= fieldOf(last); field++) note(field, 'waiting')
  }
  const index = overviewOf(tables)
  for (const task of index?.failedOrActiveOf(job.id) ?? []) {
    const field = fieldOf(task)
    if (worst[field] === 0) continue
    note(field, get(tables, 'homeTasks', taskKey(job.id, task))?.state ?? 'waiting')
  }
  if (job.cancelled > 0) noteCancelled(tables, job, { fields, worst, unplaced })
  return {
    tasksEach,
    fields: fields.map((ranges, field) => ({
      tasks: formatRanges(ranges),
      state: states[worst[field]!]!,
    })),
  }
}

/**
 * Marks the cells with cancelled tasks, which are not indexed. Usually all remaining tasks were
 * cancelled together, so each range is scanned from its end.
 */
function noteCancelled(
  tables: Tables,
  { id }: Job,
  {
    fields,
    worst,
    unplaced,
  }: {
    readonly fields: readonly Ranges[]
    readonly worst: number[]
    readonly unplaced: Ranges
  },
): void {
  const cancelled = rankOf('cancelled')
  // A task that was never placed has no record.
  const isCancelled = (task: number): boolean => {
    const known = get(tables, 'homeTasks', taskKey(id, task))
    return known ? known.state === 'cancelled' : !rangesHave(unplaced, task)
  }
  for (const [field, ranges] of fields.entries()) {
    if (worst[field]! <= cancelled) continue
    const has = ranges.some(([first, last]) => {
      for (let task = last; task >= first; task--) if (isCancelled(task)) return true
      return false
    })
    if (has) worst[field] = cancelled
  }
}

/** Splits ranges into groups of `size` numbers. */
function fieldsOf(all: Ranges, size: number): readonly Ranges[] {
  const fields: [number, number][][] = []
  let free = 0
  for (const [first, last] of all) {
    for (let from = first; from <= last;) {
      if (free === 0) {
        fields.push([])
        free = size
      }
      const to = Math.min(last, from + free - 1)
      fields.at(-1)!.push([from, to])
      free -= to - from + 1
      from = to + 1
    }
  }
  return fields
}

/** Returns a function that maps a number in the ranges to its zero-based position. */
function positionsIn(all: Ranges): (number: number) => number {
  const before: number[] = []
  let sum = 0
  for (const [first, last] of all) {
    before.push(sum)
    sum += last - first + 1
  }
  return (number) => {
    const at = Math.max(0, partitionPoint(all, ([first]) => first <= number) - 1)
    return (before[at] ?? 0) + number - (all[at]?.[0] ?? 0)
  }
}
