// Keeps what jobs have used and cost, in sums by month, for reports: jobs themselves are forgotten
// after some weeks. Two sites do not tell each other names of people.
//
// Invariant: an amount is counted when the ledger moves it, in the month of the statement that does
// so. The sums are therefore those of the invoices, whatever crashes.

import { sha256Hex } from '../../base/crypto.ts'
import { encode } from '../../base/encoding.ts'
import {
  trancheIdOf,
  type ContractId,
  type JobId,
  type SiteName,
  type TrancheId,
} from '../../base/ids.ts'
import { monthAfter, monthOf } from '../../base/months.ts'
import type { Outcome } from '../../base/outcome.ts'
import type { View } from '../../base/tables.ts'
import { clampMicrocredits, zeroMicrocredits, type Microcredits } from '../../base/units.ts'
import {
  addDetails,
  chargeable,
  noUsage,
  verdictOf,
  type TaskReport,
  type UsageDetails,
} from '../../rules/jobs/run.ts'
import {
  allocationNamed,
  longestPeriodMonths,
  slicedProject,
} from '../../rules/jobs/users/allowance.ts'
import type { LedgerRefusal } from '../../rules/ledger/ledger.ts'
import type { Direction, HoldRecord } from '../../rules/ledger/tables.ts'
import { documentNow } from '../model/current-job.ts'
import type { HostTranche } from '../model/host-records.ts'
import type { JobUsage, UsageGroup } from '../model/log-records.ts'
import type { CoreTables } from '../model/tables.ts'
import { change, count, type Turn } from '../model/turn.ts'
import { addToJob, forgetJobUsage, grown, type CountedJob, type UsageSums } from './job-usage.ts'
import { noteOwnSpent, noteSpent } from './spending.ts'

const monthsKept = 120
/**
 * Beyond so many records people are summed as one, unless they have allowances; beyond the second
 * bound only allowances count, and beyond the last one nothing new.
 */
const namedRecordsMax = 50_000
const recordsMax = 200_000
const allRecordsMax = 400_000
/** So many records a day lose the names that no allowance needs any more. */
const foldedADay = 10_000
const everyRecord = (): boolean => true

/** All that counting needs of a turn. */
interface Books {
  readonly view: Turn['view']
  readonly self: Pick<Turn['self'], 'site' | 'people'>
}

/** Logs a statement by `log`, and counts the amounts that it moves. */
export function countingMoney<Logged>(
  books: Books,
  log: (view: View<CoreTables>) => Outcome<Logged, LedgerRefusal>,
): Outcome<Logged, LedgerRefusal> {
  const { view, self } = books
  const moves: { readonly hold: HoldRecord; readonly amount: bigint }[] = []
  let saidEpochMs = 0
  const logged = log({
    ...view,
    put(table, key, value) {
      if (table === 'ledgerHolds') {
        const hold = value as HoldRecord
        const amount = hold.accepted - (view.get('ledgerHolds', key)?.accepted ?? 0n)
        if (amount > 0n) moves.push({ hold, amount })
      }
      // Each statement is noted as the newest of its direction.
      if (table === 'ledgerDirections') saidEpochMs = (value as Direction).at
      view.put(table, key, value)
    },
  })
  if (!logged.ok) return logged
  for (const {
    hold: { sid, home, host, grant },
    amount,
  } of moves) {
    const job = view.get('homeTranches', trancheIdOf(sid))?.job
    const who =
      home === self.site && job !== undefined
        ? ownerOf(books, job)
        : { ...nobody, ...(grant !== '' && { granted: 1 as const }) }
    const group = { month: monthOf(saidEpochMs), home, site: host, ...who }
    add(
      books,
      group,
      { ...nothing, amount: clampMicrocredits(amount) },
      job === undefined ? undefined : { id: job },
    )
    noteSpent(books, { sid, home }, group.month, amount)
  }
  return logged
}

/** Counts a task of our user that has ended, at whatever site. */
export function countOwnTask(
  turn: Turn,
  task: { readonly job: string; readonly host: SiteName },
  report: TaskReport,
): void {
  const { site: home } = turn.self
  const job = turn.view.get('jobs', task.job as JobId)
  const isNew = job !== undefined && job.counted === undefined
  const group = { home, site: task.host, ...ownerOf(turn, task.job) }
  const { cores = 1, gpus = 0 } = documentNow(turn.view, task.job) ?? {}
  // Whatever a host says, the times can be written as dates, one after the other.
  const endedEpochMs = Math.min(report.ended_ms, turn.now)
  const startedEpochMs = Math.min(report.started_ms, endedEpochMs)
  const counted = { id: task.job, ran: { startedEpochMs, endedEpochMs, cores } }
  const details = {
    gpu_s: Math.floor(report.core_s / cores) * gpus,
    waited_s: secondsFrom(job?.submittedEpochMs ?? startedEpochMs, startedEpochMs),
  }
  if (countTask(turn, group, report, { isNew, job: counted, details }) && isNew) {
    turn.view.put('jobs', job.id, { ...job, counted: 1 })
  }
}

/** [ALLOW-4] Counts what our user pays for work at home. */
export function countOwnWork(turn: Turn, job: JobId, amount: Microcredits): void {
  const { site } = turn.self
  const month = monthOf(turn.now)
  add(turn, { month, home: site, site, ...ownerOf(turn, job) }, { ...nothing, amount }, { id: job })
  noteOwnSpent(turn, job, month, amount)
}

/** [ALLOW-8] Records a refund in a record of `jobUsage` and in the sums of its group. */
export function countRefund(
  turn: Turn,
  { key, record }: { readonly key: string; readonly record: JobUsage },
  refunded: Microcredits,
): void {
  const { month, home, site, user, project, queue } = record
  const more = { ...nothing, refunded }
  turn.view.put('jobUsage', key, { ...record, ...grown(record, more) })
  add(turn, { month, home, site, user, project, queue }, more)
}

/** Counts a task of another site that has ended here. */
export function countGuestTask(
  turn: Turn,
  { id, home, contract }: Pick<HostTranche, 'home' | 'contract'> & { readonly id?: TrancheId },
  report: TaskReport,
): void {
  const {
    self: { site },
    view,
  } = turn
  if (home === site || chargeable([report]).tasks === 0) return
  const { counted, gpus = 0 } = view.get('hostContracts', contract) ?? {}
  const isFirst = counted === undefined
  const isNew = isFirst && !isCounted(turn, contract)
  const details = { gpu_s: secondsFrom(report.started_ms, report.ended_ms) * gpus }
  countTask(turn, { home, site, ...nobody }, report, { isNew, details })
  if (isFirst) change(turn, 'hostContracts', contract, { counted: 1 })
  const tranche = id && view.get('hostTranches', id)
  if (tranche && verdictOf(report).kind === 'failed') {
    change(turn, 'hostTranches', tranche.id, { failed: (tranche.failed ?? 0) + 1 })
  }
}

/** Whether its job is, by another contract: tasks that are placed here again may have a new one. */
function isCounted({ view }: Turn, contract: ContractId): boolean {
  const job = view.get('hostJobs', contract)?.job
  for (const [id, known] of view.entries('hostJobs')) {
    if (known.job === job && view.get('hostContracts', id)?.counted === 1) return true
  }
  return false
}

/** At the end of a day. */
export function forgetUsage(turn: Turn): void {
  const { view, now } = turn
  const oldest = monthAfter(monthOf(now), 1 - monthsKept)
  forgetJobUsage(turn, oldest)
  const needed = monthAfter(monthOf(now), 1 - longestPeriodMonths)
  for (const [key] of Array.from(view.entries('topups'))) {
    if (key < needed) view.remove('topups', key)
  }
  let left = view.howMany('usageMonths', everyRecord) < namedRecordsMax ? 0 : foldedADay
  for (const [key, record] of Array.from(view.entries('usageMonths'))) {
    const { month, user, home, site } = record
    const isFolded = left > 0 && month < needed && user !== '' && user !== '*'
    if (month < oldest || isFolded) view.remove('usageMonths', key)
    if (month < oldest || !isFolded) continue
    left--
    put(turn, { month, home, site, ...everybody }, record)
  }
}

type Who = Pick<UsageGroup, 'user' | 'project' | 'queue' | 'granted' | 'slice'>

const nobody: Who = { user: '', project: '', queue: '' }
const everybody: Who = { user: '*', project: '*', queue: '*' }
const anySite = '*' as SiteName
const nothing: UsageSums = { ...noUsage, failed: 0, amount: zeroMicrocredits }

function ownerOf({ view, self }: Books, job: string): Who {
  const document = documentNow(view, job as never)
  if (!document) return nobody
  const { user, project = '', queue = '' } = document
  const isGranted = allocationNamed(self.people, document) !== undefined
  const sliced = slicedProject(self.people, document)
  return {
    user,
    project: sliced ?? project,
    queue,
    ...(isGranted && { granted: 1 as const }),
    ...(sliced !== undefined && { slice: 1 as const }),
  }
}

function secondsFrom(startMs: number, endMs: number): number {
  return Math.max(0, Math.floor((endMs - startMs) / 1_000))
}

/** False: it has not run. */
function countTask(
  turn: Turn,
  group: Omit<UsageGroup, 'month'>,
  report: TaskReport,
  {
    isNew,
    job,
    details,
  }: {
    readonly isNew: boolean
    readonly job?: CountedJob
    readonly details: UsageDetails
  },
): boolean {
  const used = chargeable([report])
  if (used.tasks === 0) return false
  const failed = verdictOf(report).kind === 'failed' ? 1 : 0
  const jobs = isNew ? 1 : 0
  const { cpu_ms } = report
  const measured = cpu_ms === undefined ? {} : { cpu_ms, measured_s: used.core_s }
  const known = { ...measured, failed_s: failed * used.core_s }
  const more = { ...nothing, ...used, ...addDetails(details, known), failed, jobs }
  add(turn, { month: monthOf(turn.now), ...group }, more, job)
  return true
}

/** `job`: of our user; absent: that is not known. */
function add(turn: Books, group: UsageGroup, more: UsageSums, job?: CountedJob): void {
  const { view } = turn
  let [counted, key] = [group, keyFor(group)]
  if (job !== undefined) addToJob(turn, job, { key, group }, more)
  if (!view.get('usageMonths', key)) {
    const many = view.howMany('usageMonths', everyRecord)
    // Allowances need the names.
    const isNamed = group.user !== '' && !turn.self.people
    if (many >= namedRecordsMax && isNamed) counted = { ...group, ...everybody }
    key = keyFor(counted)
    if (many >= recordsMax && !view.get('usageMonths', key)) {
      count(turn, 'usage_not_kept')
      if (!turn.self.people || group.user === '') return
      counted = { ...group, site: anySite, queue: '*' }
      if (many >= allRecordsMax && !view.get('usageMonths', keyFor(counted))) return
    }
  }
  put(turn, counted, more)
}

function put({ view }: Books, group: UsageGroup, more: UsageSums): void {
  const key = keyFor(group)
  const known = view.get('usageMonths', key) ?? nothing
  view.put('usageMonths', key, { ...group, ...grown(known, more) })
}

function keyFor({ month, home, site, user, project, queue, granted, slice }: UsageGroup): string {
  const paid = slice ? ['slice'] : granted ? ['granted'] : []
  const group = [home, site, user, project, queue, ...paid]
  return `${month}/${sha256Hex(encode(group)).slice(0, 32)}`
}
