// Reports the tasks of a tranche as lost if the driver's record of it did not survive a restart.
// Nothing else would end them, because the driver reports only what it knows.

import type { Tables } from '../../../protocol/base/tables.ts'
import type { HostTask } from '../../../protocol/machine/model/host-records.ts'
import { get, sorted } from '../../loop/tables.ts'
import type { Driver, EndedTask, Observation } from '../../scheduler/driver.ts'

export const forgotten: EndedTask = {
  kind: 'ended',
  how: 'lost',
  exitCode: 0,
  words: "the host has lost its scheduler driver's record of the task",
  startedEpochMs: 0,
  endedEpochMs: 0,
}

/** Returns a query that adds those tasks. */
export function queryWithForgotten(driver: Driver, tables: Tables): Driver['query'] {
  const isSubmitted = ({ tranche, state }: HostTask): boolean =>
    (state === 'queued' || state === 'running') &&
    get(tables, 'hostTranches', tranche)?.phase === 'running'
  const unseen = Map.groupBy(
    sorted(tables, 'hostTasks').flatMap(([, task]) => (isSubmitted(task) ? task : [])),
    ({ tranche }): string => tranche,
  )
  const lost: Observation[] = []
  return async (signal) => {
    const observations = await driver.query(signal)
    for (const { tag } of unseen.size > 0 ? observations : []) unseen.delete(tag)
    for (const [tag, tasks] of unseen) {
      if ((await driver.find(tag, signal)) !== undefined) continue
      lost.push(...tasks.map(({ task }) => ({ tag, taskIndex: task, status: forgotten })))
      unseen.delete(tag)
    }
    return [...observations, ...lost.splice(0)]
  }
}
