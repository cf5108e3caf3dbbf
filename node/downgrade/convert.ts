// Converts the records of a database to those of 0.3.0. It changes no ledger entry.
//
// Invariants: every step can be repeated after a crash. No derived record remains that 0.3.0 would
// leave outdated, so a later upgrade is like the first one.

import { archiveKey } from '../../protocol/base/archive.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import type { Write } from '../../protocol/base/tables.ts'
import { spoolTables } from '../../protocol/machine/model/spool-records.ts'
import type { CoreTables } from '../../protocol/machine/model/tables.ts'
import { isContractExpired, isHoldPurged, pairOf } from '../../protocol/rules/ledger/retention.ts'
import { addRecords } from '../host/accounts/history.ts'
import type { Store } from '../store/level.ts'
import { isSuspended, suspend } from '../store/suspended-records.ts'
import { all, commitAll, countOf, listOf, put, remove, resident, type Table } from './records.ts'

interface Times {
  readonly nowEpochMs: number
  readonly keepResultsSeconds: number
}

type Groups = AsyncIterable<readonly Write[]>

/** Tables that 0.3.0 lacks, and that an upgrade rebuilds or starts empty. */
export const droppedTables: readonly Table[] = [
  ...spoolTables,
  'ledgerPurged',
  'archiveQueues',
  'archivePages',
  'archivedTables',
  'archivedJobs',
  'archivedOwners',
  'archivedHosts',
  'jobIndex',
  'jobLookups',
  'jobUsageKeys',
  'creditOutcomes',
  'purgeQueue',
  'purgeHours',
  'spentDays',
  'poolAccounts',
  'startRecords',
  'guestLosses',
  'outdated',
]

/** Tables that 0.3.0 lacks, and that apply again after an upgrade. */
export const suspendedTables: readonly Table[] = [
  'allowances',
  'termSpending',
  'claimedGroups',
  'decisions',
  'council',
  'grantors',
  'ballots',
  'arrivals',
  'closing',
]

/** Spreads the first rounds of a long queue. */
const roundGapMs = 20

export async function convertRecords(store: Store, times: Times): Promise<void> {
  await endAssignments(store, times.nowEpochMs)
  const steps = [
    deletePurged(store),
    ...droppedTables.map((table) => deleteWhere(store, table, () => true)),
    emptyArchive(store),
    suspendTables(store),
    // 0.3.0 would hash these into the meter of a claim, which would then fail an audit.
    omitFields(store, 'hostTasks', ['metrics', 'expected_ms', 'node', 'setup_failed']),
    omitFields(store, 'ledgerContracts', ['archivedHoldIndex']),
    omitFields(store, 'jobUsage', ['summed']),
    omitFields(store, 'homeContracts', ['prices', 'charged', 'ceded']),
    omitFields(store, 'jobs', ['resultsWait']),
    deleteWhere(store, 'timers', (key) =>
      /^(archive|calendar|dispatch|doubt|ledger|request)\//.test(key),
    ),
    deleteWhere(store, 'used', (key) => key.startsWith('project/')),
    deleteWhere(store, 'notices', (_, { kind }) => kind === 'lost'),
    deleteWhere(store, 'invites', (_, invite) => dependsOnKey(invite)),
    scheduleJobs(store, times),
  ]
  for (const step of steps) await commitAll(store, step)
  const documents = await countOf(resident(store, 'documentsKept'))
  await store.commit([put('documentsCount', 'own', documents)])
}

/** 0.3.0 would honor such an invitation even if the key that created it is revoked. */
export function dependsOnKey({ issuer, usedBy }: CoreTables['invites']): boolean {
  return issuer !== undefined && usedBy === ''
}

/** 0.3.0 reassigns pool accounts without a record, so the history must not name the last holder. */
async function endAssignments(store: Store, epochMs: number): Promise<void> {
  const holder = { home: 'unknown' as SiteName, user: 'unknown', epochMs }
  const accounts = await listOf(resident(store, 'poolAccounts'))
  await addRecords(
    store,
    'assignment',
    accounts.map(([account]) => ({ ...holder, account })),
  )
}

/** Only `ledgerPurged` hides these records. In 0.3.0 they would make the next snapshot false. */
async function* deletePurged(store: Store): Groups {
  const cutoffs = new Map(await listOf(resident(store, 'ledgerPurged')))
  const everywhere = (table: Table, key: string): Write[] => [
    remove(table, key),
    remove('archive', archiveKey(table, key)),
  ]
  // `archivedHoldIndex` protects the contracts of archived credit holds.
  const used = new Set<string>()
  for await (const [, hold] of resident(store, 'ledgerHolds')) {
    const cutoff = cutoffs.get(pairOf(hold))
    if (cutoff && !isHoldPurged(hold, cutoff)) used.add(hold.contract)
  }
  for await (const [sid, hold] of all(store, 'ledgerHolds')) {
    if (isHoldPurged(hold, cutoffs.get(pairOf(hold)))) yield everywhere('ledgerHolds', sid)
  }
  for await (const [sid, contract] of all(store, 'ledgerContracts')) {
    const isExpired = isContractExpired(contract, cutoffs.get(pairOf(contract)))
    if (isExpired && !used.has(sid)) yield everywhere('ledgerContracts', sid)
  }
}

async function* emptyArchive(store: Store): Groups {
  for await (const [name, value] of resident(store, 'archive')) {
    if (isSuspended(name)) continue
    const slash = name.indexOf('/')
    const [table, key] = [name.slice(0, slash) as Table, name.slice(slash + 1)]
    yield [
      remove('archive', name),
      ...(droppedTables.includes(table) ? [] : [{ table, key, value }]),
    ]
  }
}

async function* suspendTables(store: Store): Groups {
  for (const table of suspendedTables) {
    for await (const [key, value] of resident(store, table)) yield suspend({ table, key, value })
  }
}

/** 0.3.0 places and purges a job only when its timer expires. */
async function* scheduleJobs(store: Store, { nowEpochMs, keepResultsSeconds }: Times): Groups {
  let roundEpochMs = nowEpochMs
  for await (const [id, job] of resident(store, 'jobs')) {
    if (job.state.kind === 'ended') {
      yield [put('timers', `forget/${id}`, job.state.epochMs + keepResultsSeconds * 1_000)]
    } else if (job.waiting.length > 0) {
      // Only the daemon's memory recorded which waits do not count toward the timeout of [JOB-7].
      yield [
        put('jobs', id, { ...job, lastProgressEpochMs: nowEpochMs }),
        put('timers', `round/${id}`, (roundEpochMs += roundGapMs)),
      ]
    }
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
