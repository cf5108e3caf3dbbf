// Builds the user-facing views of jobs: summaries, full details, and the explanation of where tasks
// were placed.

import { copyBackDetail, copyBackSummary } from '../../../protocol/api/copy-back/copy-back-view.ts'
import {
  namedRowsMax,
  taskRowsMax,
  type AskedRow,
  type ContractRow,
  type JobDetail,
  type JobStateName,
  type JobSummary,
  type TaskRow,
  type UsedRow,
  type WhyResponse,
} from '../../../protocol/api/jobs.ts'
import type { JobId, SiteName } from '../../../protocol/base/ids.ts'
import { timeText } from '../../../protocol/base/iso-time.ts'
import { limits } from '../../../protocol/base/limits.ts'
import {
  commonRanges,
  formatRanges,
  parseRanges,
  rangesSize,
  rangesValues,
  subtractRanges,
  type Ranges,
} from '../../../protocol/base/ranges.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { jobNumbers } from '../../../protocol/machine/home/archive/job-numbers.ts'
import { usedBy } from '../../../protocol/machine/home/archive/task-totals.ts'
import { roundsRetained } from '../../../protocol/machine/home/auction.ts'
import { refusedHold } from '../../../protocol/machine/home/queue/refused-hold.ts'
import { budgetName, tokenBalance } from '../../../protocol/machine/home/users/token-budgets.ts'
import type { TaskUsage } from '../../../protocol/machine/model/archive-records.ts'
import type { JobControl, RequestRecord } from '../../../protocol/machine/model/control-records.ts'
import { documentNow, type ConstrainedJob } from '../../../protocol/machine/model/current-job.ts'
import type {
  Auction,
  HomeContract,
  HomeTask,
  Job,
} from '../../../protocol/machine/model/home-records.ts'
import { auctionKey, taskKey } from '../../../protocol/machine/model/tables.ts'
import { dataSummary } from '../../../protocol/rules/jobs/data/input-text.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import type { Wait } from '../../../protocol/rules/jobs/wait-reason.ts'
import { get, viewOf } from '../../loop/tables.ts'
import { familyOf } from './children.ts'
import { failingPlaces, givenBack } from './failures/failing-places.ts'
import { keptRuns } from './failures/kept-runs.ts'
import { noteOf } from './job-note.ts'
import { chargesOf, jobUsage } from './job-usage.ts'
import { longTransfers } from './long-transfers.ts'
import { nativeSummary } from './native/native-view.ts'
import { otherPolicies } from './other-policies.ts'
import { countTasks, overviewOf, type JobCounts } from './overview.ts'
import { queuingHosts, withCurrentReason } from './pending-reason.ts'
import { rentalOf, withRentalTimes } from './rental-view.ts'
import { argsOf } from './script-args.ts'
import { stagingOf, transfersOf } from './staging-view.ts'
import { whyRow } from './start/why-row.ts'
import { witnessWait } from './start/witness-wait.ts'
import { preemptedRow, taskRow } from './task-row.ts'

/** Returns a job's task records in order of their numbers, optionally restricted to `only`. */
export function tasksOf(tables: Tables, id: JobId, only?: Ranges): HomeTask[] {
  const all = numbersOf(tables, id)
  const found: HomeTask[] = []
  for (const number of rangesValues(only ? commonRanges(all, only) : all)) {
    const task = get(tables, 'homeTasks', taskKey(id, number))
    if (task) found.push(task)
  }
  return found
}

export function numbersOf(tables: Tables, id: JobId): Ranges {
  const ranges = get(tables, 'jobNotes', id)?.document.tasks ?? ''
  return parseRanges(ranges, { last: limits.taskNumberMax }) ?? []
}

/** Returns the failed and active tasks, and as many others as fit within the row limit. */
function firstTasks(tables: Tables, id: JobId): HomeTask[] {
  const index = overviewOf(tables)
  if (!index) return tasksOf(tables, id)
  const { done, cancelled, failed } = index.countsOf(id).states
  const [bad, active]: [HomeTask[], HomeTask[]] = [[], []]
  for (const number of Uint32Array.from(index.failedOrActiveOf(id)).sort()) {
    const task = get(tables, 'homeTasks', taskKey(id, number))!
    if (task.state === 'failed') bad.push(task)
    else if (active.length < taskRowsMax) active.push(task)
    const isFull = bad.length + active.length >= taskRowsMax
    // Failed tasks can have any number and take precedence, so the scan continues until it has
    // them.
    if (isFull && bad.length >= Math.min(failed, taskRowsMax)) break
  }
  const found = [...bad, ...active]
  let left = Math.min(done + cancelled, taskRowsMax - found.length)
  if (left <= 0) return found
  for (const number of rangesValues(numbersOf(tables, id))) {
    const task = get(tables, 'homeTasks', taskKey(id, number))
    if (task?.state !== 'done' && task?.state !== 'cancelled') continue
    found.push(task)
    if (--left === 0) break
  }
  return found
}

/** Uses the index if there is one. */
function countsOf(tables: Tables, id: JobId): JobCounts {
  return overviewOf(tables)?.countsOf(id) ?? countTasks(tasksOf(tables, id))
}

export function jobSummary(tables: Tables, stored: Job): JobSummary {
  const job = withCurrentReason(tables, stored)
  const { states, failed, delayed, held = 0, suspended = 0 } = countsOf(tables, job.id)
  const { queued, running, returning } = states
  const now = { queued, running, returning }
  const control = get(tables, 'jobOrders', job.id)
  const { queue, project, interruptible, begin_ms = 0 } = documentNow(viewOf(tables), job.id) ?? {}
  const ended = job.state.kind === 'ended' ? { endedEpochMs: job.state.epochMs } : {}
  const message = control?.words ?? ''
  const parkedFor =
    control && rangesSize(job.parked) > 0 && parkedWait(control).reason === 'begin_time'
      ? `${message} at ${timeText(begin_ms)}`
      : message
  const placing = waitsFor(tables, job)
  const staging = queued > 0 ? stagingOf(tables, job.id) : undefined
  const progress = longTransfers(tables, job.id)
  const witnesses = queued > 0 ? witnessWait(tables, job) : undefined
  const wait =
    job.state.kind !== 'open'
      ? undefined
      : rangesSize(job.waiting) > 0
        ? placing.wait
        : control && rangesSize(job.parked) > 0
          ? parkedWait(control)
          : witnesses && running === 0
            ? { reason: 'witnesses' as const }
            : undefined
  return {
    job: job.id,
    ...jobNumbers(job),
    name: job.name,
    user: job.user,
    state: stateName(tables, job),
    ...(job.isPurged && { isPurged: true }),
    ...(job.isUnrecorded && { isUnrecorded: true }),
    note: noteOf(job.note === message ? { ...job, note: parkedFor } : job, {
      ...now,
      failed,
      delayed,
      witnesses,
      held,
      suspended,
      hosts: queued > 0 ? queuingHosts(tables, job) : [],
      unheld: queued > 0 ? refusedHold(viewOf(tables), job) : undefined,
      waitsFor: placing.text,
      parkedFor,
      staging,
      missed: control?.missed,
    }),
    ...(!delayed && noteRepeatsCounts(job, control) && { noteRepeatsCounts: true }),
    ...(wait && { wait }),
    ...(staging && { staging }),
    ...(progress.length > 0 && { progress }),
    ...rentalOf(tables, job),
    ...(interruptible === 1 && { interruptible: true }),
    submittedEpochMs: job.submittedEpochMs,
    ...ended,
    tasks: {
      total: job.total,
      waiting: rangesSize(job.waiting) + rangesSize(job.parked),
      ...now,
      done: job.done,
      failed: job.failed,
      cancelled: job.cancelled,
    },
    ...(held > 0 && { tasksHeld: held }),
    ...(suspended > 0 && { tasksSuspended: suspended }),
    spent: String(job.spent),
    ...(job.refunded !== undefined && { refunded: String(job.refunded) }),
    held: String(job.reserved),
    sites: sitesOf(tables, job),
    ...copyBackSummary(job, states),
    ...nativeSummary(viewOf(tables), job),
    ...(job.incomplete && { tasksIncomplete: job.incomplete.tasks }),
    ...(job.lostCheckpoints && { checkpointsLost: job.lostCheckpoints.count }),
    ...(job.lostWork && { lostWork: job.lostWork }),
    ...(job.uploads && { hasUploads: true }),
    ...(queue !== undefined && { queue }),
    ...(project !== undefined && { project }),
  }
}

/** Returns whether the job has finished and its note gives no reason beyond the task counts. */
function noteRepeatsCounts({ state, cancelled }: Job, control: JobControl | undefined): boolean {
  if (state.kind !== 'ended' || state.how === 'failed' || state.how === 'expired') return false
  return !control?.missed?.tasks && (cancelled === 0 || !control?.words)
}

/** Returns the sites that have or had the right to run tasks of the job. */
export function sitesOf(tables: Tables, job: Job): SiteName[] {
  const worked = contractsOf(tables, job).filter(({ committed, ceded = 0 }) => committed > ceded)
  const { site, away } = job.native ?? {}
  const home = site && rangesSize(away!) < job.total ? [site] : []
  return [...new Set([...home, ...worked.map((contract) => contract.host)])]
}

export function stateName(tables: Tables, job: Job): JobStateName {
  if (job.state.kind === 'ended') return job.state.how
  if (job.total > rangesSize(job.waiting) + rangesSize(job.parked)) return 'active'
  if (isAllHeld(tables, job)) return 'held'
  const auction = get(tables, 'auctions', auctionKey(job.id, job.round))
  return auction && auction.closedEpochMs === 0 ? 'auctioning' : 'waiting'
}

/** Returns whether all unplaced tasks are under a job hold. */
export function isAllHeld(tables: Tables, job: Job): boolean {
  const held = get(tables, 'jobOrders', job.id)?.held ?? []
  return (
    rangesSize(job.parked) > 0 &&
    rangesSize(subtractRanges(job.parked, held)) === 0 &&
    rangesSize(job.waiting) === 0
  )
}

export function parkedWait({ wait }: JobControl): Wait {
  return wait ?? { reason: 'dependency' }
}

/**
 * Explains why eligible tasks are not placed. `text` completes "waiting for" while other tasks run.
 */
function waitsFor(tables: Tables, job: Job): { readonly wait: Wait; readonly text: string } {
  const document = documentNow(viewOf(tables), job.id)
  const max = document?.tasks_at_once ?? 0
  const inProgress =
    job.total -
    job.done -
    job.failed -
    job.cancelled -
    rangesSize(job.waiting) -
    rangesSize(job.parked)
  if (max > 0 && inProgress >= max) {
    return {
      wait: { reason: 'task_limit' },
      text: `other tasks of the job (limit: ${max} at a time)`,
    }
  }
  const budget = document?.budget ?? 0n
  const left = budget - job.spent - job.reserved
  const caps = contractsOf(tables, job)
    .filter((contract) => contract.open)
    .map((contract) => contract.taskCap)
  const coversNone = (amount: bigint): boolean =>
    caps.length > 0 && caps.every((cap) => cap > amount)
  const shared = document && tokenBalance(viewOf(tables), document.key)
  const spent = coversNone(left)
    ? 'budget reserved by running tasks'
    : shared && coversNone(shared.left)
      ? budgetName(shared.token)
      : undefined
  if (spent !== undefined) return { wait: { reason: 'budget' }, text: spent }
  const wait = job.wait ?? { reason: 'resources' }
  return { wait, text: wait.reason === 'allowance' ? 'its allocation' : 'a slot' }
}

function contractsOf(tables: Tables, job: Job): HomeContract[] {
  return job.contracts.flatMap((id) => get(tables, 'homeContracts', id) ?? [])
}

export function jobDetail(tables: Tables, job: Job, only?: Ranges): JobDetail {
  const document = documentNow(viewOf(tables), job.id)!
  const control = get(tables, 'jobOrders', job.id)
  const held = formatRanges(control?.held ?? [])
  const commands = control?.heard.filter(({ withJob }) => !withJob) ?? []
  // The rows of a large array are read in many parts, but its usage only once.
  const used = only
    ? undefined
    : (overviewOf(tables)?.usedOf(job.id) ?? usedBy(tasksOf(tables, job.id)))
  const summary = jobSummary(tables, job)
  const usage = !only && jobUsage(tables, job, document)
  return {
    ...summary,
    ...(summary.staging && { transfers: transfersOf(tables, job.id) }),
    script: only ? '' : document.script,
    ...(!only && argsOf(document)),
    cores: document.cores,
    memoryMib: document.memory_mib,
    ...(document.gpus && { gpus: document.gpus }),
    walltimeSeconds: document.walltime_seconds,
    policy: document.policy,
    budget: String(document.budget),
    inputsBytes: get(tables, 'inherited', job.id)?.inputs?.bytes ?? document.inputs_bytes,
    outputs: document.outputs,
    ...(document.checkpoint && { checkpoint: document.checkpoint }),
    ...(job.lostCheckpoints && { lostCheckpoint: job.lostCheckpoints.last }),
    requirements: document.requirements,
    taskNumbers: document.tasks,
    ...(document.deadline_ms && { deadlineEpochMs: document.deadline_ms }),
    ...(document.start_by_ms && { startByEpochMs: document.start_by_ms }),
    ...(document.sites_max && { sitesMax: document.sites_max }),
    ...(job.preempted && { preempted: preemptedRow(job.preempted) }),
    ...ceilingsOf(document),
    ...familyOf(tables, job.id),
    ...(document.data && { data: dataSummary(document.data) }),
    taskRows: only
      ? rowsOf(tasksOf(tables, job.id, only), namedRowsMax)
      : rowsOf(firstTasks(tables, job.id), taskRowsMax),
    contracts: contractsOf(tables, job).map((contract) => contractRow(tables, contract, document)),
    ...(document.dialect !== undefined && { streams: streamsOf(document, document.dialect) }),
    ...(used && used.tasks > 0 && { used: usedRow(used, document.cores) }),
    ...(usage && { usage }),
    ...(held !== '' && job.state.kind === 'open' && { heldTasks: held }),
    ...(commands.length > 0 && { asked: commands.map(commandRow) }),
    ...givenBack(job),
    ...failingPlaces(tables, job),
    ...copyBackDetail(job, summary),
    ...keptRuns(tables, job, only),
    ...unreturnedOf(tables, job),
    ...(document.data?.out_to && {
      uploads: { url: document.data.out_to.url, files: 0, bytes: 0, ...job.uploads },
    }),
  }
}

function unreturnedOf(tables: Tables, { id, incomplete }: Job): Pick<JobDetail, 'unreturned'> {
  const known = incomplete && get(tables, 'homeTasks', taskKey(id, incomplete.first))
  const unreturned = known?.report?.unreturned
  return unreturned ? { unreturned: { ...unreturned, task: known.task } } : {}
}

function ceilingsOf({
  at_most: max = {},
}: Pick<ConstrainedJob, 'at_most'>): Pick<JobDetail, 'atMost'> {
  const rows = Object.entries(max).map(([name, amount]) => [name, String(amount)])
  return rows.length === 0 ? {} : { atMost: Object.fromEntries(rows) as object }
}

/** Returns at most `max` rows, preferring the tasks that need attention. */
function rowsOf(tasks: readonly HomeTask[], max: number): TaskRow[] {
  const rank = ({ state }: TaskRow): number =>
    state === 'failed' ? 0 : state === 'done' || state === 'cancelled' ? 2 : 1
  return tasks
    .filter(({ state }) => state !== 'waiting')
    .map(taskRow)
    .toSorted((a, b) => rank(a) - rank(b) || a.task - b.task)
    .slice(0, max)
    .toSorted((a, b) => a.task - b.task)
}

function streamsOf(
  { streams, array }: JobDocument,
  dialect: NonNullable<JobDocument['dialect']>,
): NonNullable<JobDetail['streams']> {
  const { out = '', error = '', join = 0 } = streams ?? {}
  return { dialect, array: array === 1, out, error, join: join === 1 }
}

function commandRow({ told: hosts, withJob: _, ...command }: RequestRecord): AskedRow {
  const sites = hosts.map(({ host: site, tasks: of, state, words: message }) => ({
    site,
    tasks: of,
    state,
    words: message,
  }))
  return { ...command, sites }
}

function usedRow({ tasks, cpuMs, ranMs, memoryBytesPeak }: TaskUsage, cores: number): UsedRow {
  return { tasks, cpuMs, cpuMsMax: ranMs * cores, memoryBytesPeak }
}

function contractRow(tables: Tables, contract: HomeContract, document: JobDocument): ContractRow {
  const charges = chargesOf(tables, contract, document)
  let [held, claimed] = [0n, 0n]
  let trouble = false
  let [leaseUntilEpochMs, waitsUntilEpochMs, adoptable] = [0, 0, 0]
  for (const id of contract.tranches) {
    const tranche = get(tables, 'homeTranches', id)
    if (!tranche) continue
    held += tranche.cap
    trouble ||= tranche.trouble !== ''
    const hold = tranche.hold === '' ? undefined : get(tables, 'ledgerHolds', tranche.hold)
    claimed += hold?.claimed ?? 0n
    if (tranche.state.kind === 'live') {
      const together = get(tables, 'pulsesHeard', tranche.host) ?? 0
      leaseUntilEpochMs = Math.max(leaseUntilEpochMs, tranche.state.leaseUntilEpochMs, together)
      const { waitsUntilEpochMs: until = 0 } = tranche.state
      const isSilent = together <= tranche.state.leaseUntilEpochMs
      if (isSilent) waitsUntilEpochMs = Math.max(waitsUntilEpochMs, until)
    } else adoptable += rangesSize(tranche.adoption?.tasks ?? [])
  }
  return {
    contract: contract.id,
    site: contract.host,
    slots: contract.slots + contract.queueSlots,
    tasks: contract.committed - (contract.ceded ?? 0),
    ...(contract.ceded && { copies: contract.ceded }),
    held: String(held),
    claimed: String(claimed),
    accepted: String(contract.accepted),
    ...(charges.length > 0 && { charges }),
    ...(leaseUntilEpochMs > 0 && { leaseUntilEpochMs }),
    ...(waitsUntilEpochMs > 0 && { waitsUntilEpochMs }),
    ...(adoptable > 0 && { adoptable }),
    ...(contract.noticeSeconds !== undefined && { noticeSeconds: contract.noticeSeconds }),
    state: trouble
      ? 'claim under review: gridnode billing ledger open'
      : contract.tranches.length > 0
        ? 'working'
        : contract.open
          ? 'open'
          : 'settled',
  }
}

export function whyResponse(tables: Tables, job: Job): WhyResponse {
  const newest = Array.from({ length: roundsRetained }, (_, back) => job.round - back).reverse()
  const rounds = [...new Set([1, ...newest.filter((round) => round > 0)])]
    .flatMap((round) => get(tables, 'auctions', auctionKey(job.id, round)) ?? [])
    .map((auction) => whyRound(tables, job, auction))
  const { note, wait } = jobSummary(tables, job)
  const rental = job.state.kind === 'open' && rentalOf(tables, job)
  return { job: job.id, note, ...(wait && { wait }), ...rental, ...givenBack(job), rounds }
}

function whyRound(tables: Tables, job: Job, auction: Auction): WhyResponse['rounds'][number] {
  const { policy, rank } = get(tables, 'jobNotes', job.id)!.document
  // The owner's own ranking overrides every policy.
  const others = rank === undefined && !job.rental ? otherPolicies(auction, policy) : []
  const rows = Object.entries(auction.entries).map(([site, entry]) =>
    withRentalTimes(tables, job, auction, whyRow(site, entry)),
  )
  const unnamed = Object.entries(auction.unnamed ?? {}).map(([reason, sites]) => ({
    reason,
    sites,
  }))
  rows.sort((a, b) => (a.rank ?? 1e9) - (b.rank ?? 1e9) || (a.site < b.site ? -1 : 1))
  return {
    round: auction.round,
    openedEpochMs: auction.openedEpochMs,
    ...(auction.closedEpochMs > 0 && { closedEpochMs: auction.closedEpochMs }),
    policy,
    ...(auction.isRevision && { isRevision: true }),
    rows,
    ...(unnamed.length > 0 && { unnamed }),
    ...(others.length > 0 && { otherPolicies: others }),
  }
}
