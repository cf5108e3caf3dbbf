// [ARCHIVE-1] A job is archived as a whole or not at all, and the archive's indexes and totals equal a
// count of its jobs.

import { draft } from '../../../protocol/base/tables.ts'
import { recordKeysOf } from '../../../protocol/machine/home/archive/job-records.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import type { Machine } from '../site/machine.ts'
import { requireThat } from './oracle.ts'
import { wholeView } from './whole-view.ts'

export function checkJobArchive(machine: Machine): void {
  const tables = machine.process?.alive ? machine.process.loop.tables : undefined
  if (!tables?.get('archivedTables')?.size) return
  const [view, whole] = [draft<CoreTables>(tables), wholeView(machine)]
  const holds = (isTrue: boolean, what: string): void =>
    requireThat(isTrue, 'ARCHIVE-1', () => `${machine.identity.site}: ${what}`)
  const archived = [...whole.entries('jobs')].filter(([id]) => !tables.get('jobs')?.has(id))
  const records = new Map<string, number>()
  for (const [id, job] of archived) {
    holds(job.state.kind === 'ended' && job.reserved === 0n, `job ${id} is archived too early`)
    for (const [table, key] of recordKeysOf(view, job)) {
      holds(!tables.get(table)?.has(key), `${table} ${key} of the archived job ${id} is resident`)
      if (view.get(table, key) !== undefined) records.set(table, (records.get(table) ?? 0) + 1)
    }
  }
  const count = (table: string): number => view.get('archivedTables', table)?.records ?? 0
  for (const table of ['jobNotes', 'homeTasks', 'homeTranches', 'homeContracts', 'auctions']) {
    holds(count(table) === (records.get(table) ?? 0), `${table} has records of no archived job`)
  }
  const { length } = archived
  const counts = [count('archivedJobs'), count('purgeQueue'), count('jobIndex') / 3]
  holds(
    counts.every((one) => one === length),
    `${length} jobs have ${counts.join(', ')} entries`,
  )
  let [jobs, spent] = [length, archived.reduce((sum, [, job]) => sum + job.spent, 0n)]
  for (const [, owner] of view.entries('archivedOwners')) {
    jobs -= owner.done + owner.failed + owner.cancelled
    spent -= owner.spent
  }
  holds(jobs === 0 && spent === 0n, `the totals lack ${jobs} jobs and ${spent} microcredits`)
}
