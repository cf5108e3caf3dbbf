// Reports a task as lost if the driver's record of it did not survive a restart. Nothing else would
// end it, because the driver reports only what it knows.

import type { TrancheId } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import type { HostTask } from '../../../protocol/machine/model/host-records.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { get, sorted } from '../../loop/tables.ts'
import type { Driver, Observation } from '../../scheduler/driver.ts'
import { forgotten } from '../../scheduler/tranche-store.ts'

/** Returns a query that adds those tasks. */
export function queryWithForgotten(driver: Driver, tables: Tables): Driver['query'] {
  const isSubmitted = ({ tranche, state }: HostTask): boolean =>
    (state === 'queued' || state === 'running') &&
    get(tables, 'hostTranches', tranche)?.phase === 'running'
  const unseen = new Map(sorted(tables, 'hostTasks').filter(([, task]) => isSubmitted(task)))
  // Without the record of a tranche's parts, a task may still run under the tag of its part.
  const isStray = ({ tag, status }: Observation): boolean =>
    status.kind !== 'ended' && !get(tables, 'hostTranches', tag)
  return async (signal) => {
    const observations = await driver.query(signal)
    if (unseen.size === 0) return observations
    for (const { tag, taskIndex } of observations)
      unseen.delete(taskKey(tag as TrancheId, taskIndex))
    if (observations.some(isStray)) return observations
    const listed = new Set(observations.map(({ tag }) => tag))
    const lost: Observation[] = []
    for (const [tag, tasks] of Map.groupBy(unseen.values(), ({ tranche }) => tranche)) {
      if (!listed.has(tag) && (await driver.find(tag, signal)) !== undefined) continue
      for (const { task } of tasks) lost.push({ tag, taskIndex: task, status: forgotten })
    }
    for (const { tag, taskIndex } of lost) unseen.delete(taskKey(tag as TrancheId, taskIndex))
    return [...observations, ...lost]
  }
}
