// Converts the records of a database to those of 0.4.0. It changes no ledger entry.
//
// Invariant: every step can be repeated after a crash. New fields stay, unless 0.4.0 would misuse
// them or leave them outdated.

import { archiveKey } from '../../protocol/base/archive.ts'
import type { Write } from '../../protocol/base/tables.ts'
import {
  blockScope,
  nativeTaskScope,
  numberScope,
} from '../../protocol/machine/home/archive/job-numbers.ts'
import type { CoreTables } from '../../protocol/machine/model/tables.ts'
import { commitReasons, uncommittedExitCode } from '../../protocol/rules/jobs/task-reason.ts'
import type { Store } from '../store/level.ts'
import { suspend } from '../store/suspended-records.ts'
import { archived, commitAll, find, put, remove, resident, type Table } from './records.ts'

type Groups = AsyncIterable<readonly Write[]>

/** Tables that 0.4.0 lacks, and that an upgrade rebuilds. */
export const droppedTables: readonly Table[] = ['outdated']

/** Tables that 0.4.0 lacks, and that apply again after an upgrade. */
export const suspendedTables: readonly Table[] = [
  'decisions',
  'council',
  'grantors',
  'ballots',
  'arrivals',
  'closing',
  'creditOutcomes',
]

export async function convertRecords(store: Store): Promise<void> {
  const steps = [
    ...droppedTables.map((table) => deleteWhere(store, table, () => true)),
    suspendTables(store),
    // 0.4.0 would hash these into the meter of a claim, which would then fail an audit.
    omitFields(store, 'hostTasks', ['at_gate', 'node', 'setup_failed']),
    omitFields(store, 'homeContracts', ['hasOnlyCopies']),
    omitFields(store, 'jobs', ['races']),
    deleteWhere(store, 'timers', (key) => /^(doubt|race|request|retain)\//.test(key)),
    indexNumbers(store),
    storeExitCodes(store),
  ]
  for (const step of steps) await commitAll(store, step)
}

/** 0.4.0 ignores archived records of these tables, but its own downgrade would fail on them. */
async function* suspendTables(store: Store): Groups {
  for (const table of suspendedTables) {
    for await (const [key, value] of resident(store, table)) yield suspend({ table, key, value })
    for await (const [key, value] of archived(store, table))
      yield suspend(put('archive', archiveKey(table, key), value))
    const count = await find(store, 'archivedTables', table)
    if (count) yield suspend(put('archivedTables', table, count))
  }
}

/** [JOB-19] 0.4.0 archives a job without the entries by which a later upgrade finds its numbers. */
async function* indexNumbers(store: Store): Groups {
  let { records } = (await find(store, 'archivedTables', 'jobLookups')) ?? { records: 0 }
  for await (const { scope, job } of numberScopes(store)) {
    if (scope === undefined || (await find(store, 'jobLookups', `${scope}/${job}`))) continue
    yield [
      put('archive', archiveKey('jobLookups', `${scope}/${job}`), job),
      put('archivedTables', 'jobLookups', { records: ++records }),
    ]
  }
}

/** [COMMIT-3] 0.4.0 shows the exit code of the report, which is the script's 0. */
async function* storeExitCodes(store: Store): Groups {
  for (const read of [resident, archived]) {
    for await (const [key, task] of read(store, 'homeTasks')) {
      if (task.report?.exit_code !== 0 || !commitReasons.some((one) => one === task.reason))
        continue
      const value = { ...task, report: { ...task.report, exit_code: uncommittedExitCode } }
      yield [
        read === resident
          ? put('homeTasks', key, value)
          : put('archive', archiveKey('homeTasks', key), value),
      ]
    }
  }
}

async function* numberScopes(store: Store) {
  for await (const [job, record] of resident(store, 'jobs')) {
    yield* [numberScope(record), blockScope(record)].map((scope) => ({ scope, job }))
  }
  for await (const [, task] of resident(store, 'homeTasks')) {
    const scope = nativeTaskScope(task)
    yield { scope: scope && `${scope}/${task.task}`, job: task.job }
  }
}

async function* deleteWhere<K extends Table>(
  store: Store,
  table: K,
  matches: (key: string, record: CoreTables[K]) => boolean,
): Groups {
  for await (const [key, record] of resident(store, table)) {
    if (matches(key, record)) yield [remove(table, key)]
  }
}

async function* omitFields<K extends Table>(
  store: Store,
  table: K,
  fields: readonly (keyof CoreTables[K] & string)[],
): Groups {
  const omitted = new Set<string>(fields)
  for await (const [key, record] of resident(store, table)) {
    const entries = Object.entries(record as object)
    const kept = entries.filter(([field]) => !omitted.has(field))
    if (kept.length < entries.length) yield [{ table, key, value: Object.fromEntries(kept) }]
  }
}
