// Maintains monthly totals of usage and cost for reports, since jobs themselves are purged after a
// few weeks. Sites do not share user names with each other.
//
// Invariant: an amount is counted when the ledger transfers it, in the month of its billing time. The
// totals therefore match the invoices, even after a crash.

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
import { clampMicrocredits, zeroMicrocredits, type Microcredits } from '../../base/units.ts'
import {
  addDetails,
  chargeable,
  noUsage,
  rentalVerdictOf,
  verdictOf,
  type TaskReport,
  type UsageDetails,
} from '../../rules/jobs/run.ts'
import {
  allocationNamed,
  longestPeriodMonths,
  slicedProject,
} from '../../rules/jobs/users/allowance.ts'
import type { HoldRecord } from '../../rules/ledger/tables.ts'
import { documentNow } from '../model/current-job.ts'
import type { HostTranche } from '../model/host-records.ts'
import type { JobUsage, UsageGroup, UsageMonth } from '../model/log-records.ts'
import { hasUserRules, payerKey } from '../model/payers.ts'
import type { CoreTables } from '../model/tables.ts'
import { change, count, type Turn } from '../model/turn.ts'
import type { PayerName } from '../model/user-records.ts'
import {
  addToJob,
  grown,
  monthsRetained,
  putJobUsage,
  type CountedJob,
  type UsageSums,
} from './job-usage.ts'
import { noteOwnSpent, noteSpent } from './spending.ts'
import { purgeSpentDays } from './spent-days.ts'

/**
 * Above the first limit, users without allowances are aggregated. Above the second, only usage
 * under allowances gets new records. Above the third, no records are added.
 */
const namedRecordsMax = 50_000
const recordsMax = 200_000
const allRecordsMax = 400_000
/** Maximum number of records aggregated per day once no allowance needs their user names. */
const aggregatedPerDay = 10_000
const jobOf = ({ job }: CoreTables['hostJobs']): string => job

/** The part of a turn needed to count usage. */
export interface UsageWriter {
  /** Absent while an exported ledger is replayed. */
  readonly now?: number
  readonly view: Turn['view']
  readonly self: Pick<Turn['self'], 'site' | 'people'>
}

/** Counts an amount that the ledger has transferred. `epochMs` is its billing time. */
export function countCharge(
  writer: Required<UsageWriter>,
  { sid, home, host, grant }: HoldRecord,
  { amount, epochMs }: { readonly amount: bigint; readonly epochMs: number },
): void {
  const job = writer.view.get('homeTranches', trancheIdOf(sid))?.job
  const who =
    home === writer.self.site && job !== undefined
      ? ownerOf(writer, job)
      : { ...noOwner, ...(grant !== '' && { granted: 1 as const }) }
  const group = { month: monthOf(epochMs), home, site: host, ...who }
  add(
    writer,
    group,
    { ...nothing, amount: clampMicrocredits(amount) },
    job === undefined ? undefined : { id: job },
  )
  noteSpent(writer, { sid, home }, group.month, amount)
}

/**
 * Counts a local user's task that has finished at any site.
 *
 * @param failed by default, what the report implies for a task that returns results
 */
export function countOwnTask(
  turn: Turn,
  task: { readonly job: string; readonly host: SiteName; readonly contract?: string },
  report: TaskReport,
  failed?: boolean,
): void {
  const { site: home } = turn.self
  const job = turn.view.get('jobs', task.job as JobId)
  const isNew = job !== undefined && job.counted === undefined
  const group = { home, site: task.host, ...ownerOf(turn, task.job) }
  const { cores = 1, gpus = 0 } = documentNow(turn.view, task.job) ?? {}
  const allocated = turn.view.get('homeContracts', task.contract ?? '')?.allocated
  // Regardless of the host's report, the times must be valid dates and in order.
  const endedEpochMs = Math.min(report.ended_ms, turn.now)
  const startedEpochMs = Math.min(report.started_ms, endedEpochMs)
  const counted = { id: task.job, ran: { startedEpochMs, endedEpochMs, cores } }
  const details = {
    gpu_s: Math.floor(report.core_s / (allocated?.cores ?? cores)) * gpus,
    // The time until the agreed start of a rental is not a wait.
    waited_s: secondsFrom(
      job?.rental?.startEpochMs ?? job?.submittedEpochMs ?? startedEpochMs,
      startedEpochMs,
    ),
  }
  const isFailed = failed ?? hasFailed(report, job?.rental !== undefined)
  if (countTask(turn, group, report, { isNew, isFailed, job: counted, details }) && isNew) {
    turn.view.put('jobs', job.id, { ...job, counted: 1 })
  }
}

/** Marks core time that `countOwnTask` has counted as discarded. */
export function countDiscardedTime(
  turn: Turn,
  { job, host }: { readonly job: string; readonly host: SiteName },
  discarded_s: number,
): void {
  const group = { month: monthOf(turn.now), home: turn.self.site, site: host }
  add(turn, { ...group, ...ownerOf(turn, job) }, { ...nothing, discarded_s }, { id: job })
}

/** [ALLOW-4] Counts a local user's charge for work at the home. */
export function countOwnWork(turn: Turn, job: JobId, amount: Microcredits): void {
  const { site } = turn.self
  const month = monthOf(turn.now)
  add(turn, { month, home: site, site, ...ownerOf(turn, job) }, { ...nothing, amount }, { id: job })
  noteOwnSpent(turn, job, month, amount)
}

/** [ALLOW-8] Records a refund in a `jobUsage` record and in the totals of its group. */
export function countRefund(
  turn: UsageWriter,
  { key, record }: { readonly key: string; readonly record: JobUsage },
  refunded: Microcredits,
): void {
  const { month, home, site, user, project, queue, granted, slice } = record
  const more = { ...nothing, refunded }
  putJobUsage(turn.view, key, { ...record, ...grown(record, more) })
  add(
    turn,
    {
      month,
      home,
      site,
      user,
      project,
      queue,
      ...(granted && { granted }),
      ...(slice && { slice }),
    },
    more,
  )
}

/** Counts a guest task that has finished at this site. */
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
  const { counted, gpus = 0, startEpochMs } = view.get('hostContracts', contract) ?? {}
  const isRental = startEpochMs !== undefined
  const isFirst = counted === undefined
  const isNew = isFirst && !isCounted(turn, contract)
  const details = { gpu_s: secondsFrom(report.started_ms, report.ended_ms) * gpus }
  const isFailed = hasFailed(report, isRental)
  countTask(turn, { home, site, ...noOwner }, report, { isNew, isFailed, details })
  if (isFirst) change(turn, 'hostContracts', contract, { counted: 1 })
  const tranche = id && view.get('hostTranches', id)
  if (tranche && isFailed) {
    change(turn, 'hostTranches', tranche.id, { failed: (tranche.failed ?? 0) + 1 })
  }
}

/** Returns whether the job was counted under another contract, as can happen after a requeue. */
function isCounted({ view }: Turn, contract: ContractId): boolean {
  const job = view.get('hostJobs', contract)?.job
  if (job === undefined) return false
  return view
    .having('hostJobs', jobOf, job)
    .some(([id]) => view.get('hostContracts', id)?.counted === 1)
}

const usageGroups = {
  project: ({ month, project }: UsageGroup) =>
    project === '' ? undefined : `${month}/${payerKey({ payer: 'project', name: project })}`,
  user: ({ month, user }: UsageGroup) => `${month}/${payerKey({ payer: 'user', name: user })}`,
}

/** Returns the monthly totals that name a user, or a project in any spelling, without a scan. */
export function usageOf(
  view: Turn['view'],
  who: PayerName,
  months: readonly string[],
): UsageMonth[] {
  return months
    .flatMap((month) =>
      view.having('usageMonths', usageGroups[who.payer], `${month}/${payerKey(who)}`),
    )
    .map(([, used]) => used)
}

/** Runs daily. */
export function purgeUsage(turn: Turn): void {
  const { view, now } = turn
  const oldest = monthAfter(monthOf(now), 1 - monthsRetained)
  purgeSpentDays(turn)
  const needed = monthAfter(monthOf(now), 1 - longestPeriodMonths)
  for (const [key] of Array.from(view.entries('topups'))) {
    if (key < needed) view.remove('topups', key)
  }
  let left = view.count('usageMonths') < namedRecordsMax ? 0 : aggregatedPerDay
  for (const [key, record] of Array.from(view.entries('usageMonths'))) {
    const { month, user, home, site } = record
    const isFolded = left > 0 && month < needed && user !== '' && user !== '*'
    if (month < oldest || isFolded) view.remove('usageMonths', key)
    if (month < oldest || !isFolded) continue
    left--
    put(turn, { month, home, site, ...anyOwner }, record)
  }
}

type UsageOwner = Pick<UsageGroup, 'user' | 'project' | 'queue' | 'granted' | 'slice'>

const noOwner: UsageOwner = { user: '', project: '', queue: '' }
const anyOwner: UsageOwner = { user: '*', project: '*', queue: '*' }
const anySite = '*' as SiteName
const nothing: UsageSums = { ...noUsage, failed: 0, amount: zeroMicrocredits }

function ownerOf({ view, self }: UsageWriter, job: string): UsageOwner {
  const document = documentNow(view, job as never)
  if (!document) return noOwner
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

function hasFailed(report: TaskReport, isRental: boolean): boolean {
  return (isRental ? rentalVerdictOf : verdictOf)(report).kind === 'failed'
}

/** Returns false if the task never ran. */
function countTask(
  turn: Turn,
  group: Omit<UsageGroup, 'month'>,
  report: TaskReport,
  {
    isNew,
    isFailed,
    job,
    details,
  }: {
    readonly isNew: boolean
    readonly isFailed: boolean
    readonly job?: CountedJob
    readonly details: UsageDetails
  },
): boolean {
  const used = chargeable([report])
  if (used.tasks === 0) return false
  const failed = isFailed ? 1 : 0
  const jobs = isNew ? 1 : 0
  // [METRIC-2] A partial value would understate the efficiency.
  const cpu_ms = report.metrics?.partial?.includes('cpu') ? undefined : report.cpu_ms
  const measured = cpu_ms === undefined ? {} : { cpu_ms, measured_s: used.core_s }
  const known = { ...measured, failed_s: failed * used.core_s }
  const more = { ...nothing, ...used, ...addDetails(details, known), failed, jobs }
  add(turn, { month: monthOf(turn.now), ...group }, more, job)
  return true
}

/** `job` is the local user's job, if known. */
function add(turn: UsageWriter, group: UsageGroup, more: UsageSums, job?: CountedJob): void {
  const { view } = turn
  let [counted, key] = [group, keyFor(group)]
  if (job !== undefined) addToJob(turn, job, { key, group }, more)
  if (!view.get('usageMonths', key)) {
    const many = view.count('usageMonths')
    // Allowances need the user names.
    const isNamed = group.user !== '' && !hasUserRules(turn)
    if (many >= namedRecordsMax && isNamed) counted = { ...group, ...anyOwner }
    key = keyFor(counted)
    if (many >= recordsMax && !view.get('usageMonths', key)) {
      count(turn, 'usage_not_kept')
      if (!hasUserRules(turn) || group.user === '') return
      counted = { ...group, site: anySite, queue: '*' }
      if (many >= allRecordsMax && !view.get('usageMonths', keyFor(counted))) return
    }
  }
  put(turn, counted, more)
}

function put({ view }: UsageWriter, group: UsageGroup, more: UsageSums): void {
  const key = keyFor(group)
  const known = view.get('usageMonths', key) ?? nothing
  view.put('usageMonths', key, { ...group, ...grown(known, more) })
}

function keyFor({ month, home, site, user, project, queue, granted, slice }: UsageGroup): string {
  const paid = slice ? ['slice'] : granted ? ['granted'] : []
  const group = [home, site, user, project, queue, ...paid]
  return `${month}/${sha256Hex(encode(group)).slice(0, 32)}`
}
