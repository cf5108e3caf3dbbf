// Counts, since the daemon started, the events that the metrics need but no record stores: finished
// jobs, auction rounds, wait times, core time and credits. The loop passes each write here before
// applying it.

import { rangesSize } from '../../protocol/base/ranges.ts'
import type { Tables, Write } from '../../protocol/base/tables.ts'
import type {
  Auction,
  HomeTask,
  HomeTranche,
  Job,
} from '../../protocol/machine/model/home-records.ts'
import type { AnsweredCall, HostTask } from '../../protocol/machine/model/host-records.ts'
import type { Account } from '../../protocol/rules/ledger/tables.ts'
import { get } from '../loop/tables.ts'
import { openHistogram, type Histogram } from '../system/measurements.ts'
import { openJobStates, type JobStates } from './job-states.ts'

export interface Tally {
  writing(writes: readonly Write[]): void
  readonly open: JobStates
  readonly ended: Record<'done' | 'failed' | 'cancelled' | 'expired', number>
  readonly rounds: Record<'placed' | 'part' | 'nothing', number>
  /** Time from the submission of a job to the start of its first task. */
  readonly startWait: Histogram
  /** Core-seconds used by local jobs and by guest jobs. */
  readonly coreSeconds: Record<'own' | 'other', number>
  /** Decided bids on calls from other sites. */
  readonly bids: Record<'won' | 'lost', number>
  /**
   * Finished tasks of local users at any site, finished guest tasks, and tasks lost with an
   * unresponsive host.
   */
  readonly tasks: Record<'own' | 'others' | 'lost', number>
  /** Microcredits accepted by other sites, and by this site. */
  readonly credits: Record<'earned' | 'spent', bigint>
}

export function openTally(tables: Tables, own: string): Tally {
  const tally: Tally = {
    writing(writes) {
      for (const write of writes) {
        readers[write.table]?.(write, writes)
        tally.open.writing(write)
      }
    },
    open: openJobStates(tables),
    ended: { done: 0, failed: 0, cancelled: 0, expired: 0 },
    rounds: { placed: 0, part: 0, nothing: 0 },
    startWait: openHistogram([10, 60, 600, 3_600, 21_600, 86_400]),
    coreSeconds: { own: 0, other: 0 },
    bids: { won: 0, lost: 0 },
    tasks: { own: 0, others: 0, lost: 0 },
    credits: { earned: 0n, spent: 0n },
  }
  /** Jobs whose first start has been counted. An entry is removed with its job. */
  const started = new Set<string>()
  for (const task of (tables.get('homeTasks') ?? new Map()).values()) {
    if (hasStarted(task as HomeTask)) started.add((task as HomeTask).job)
  }

  const readers: Readonly<Record<string, (write: Write, all: readonly Write[]) => void>> = {
    jobs({ key, value }) {
      const job = value as Job | undefined
      if (!job) started.delete(key)
      else if (job.state.kind === 'ended' && get(tables, 'jobs', key)?.state.kind !== 'ended') {
        tally.ended[job.state.how]++
      }
    },
    homeTasks({ key, value }, all) {
      const task = value as HomeTask | undefined
      if (task && isFinished(task) && !isFinished(get(tables, 'homeTasks', key))) tally.tasks.own++
      if (!task || started.has(task.job) || !hasStarted(task)) return
      started.add(task.job)
      if (get(tables, 'archivedJobs', task.job)) return
      const job = newest<Job>(all, 'jobs', task.job) ?? get(tables, 'jobs', task.job)
      const startedMs = task.runsSinceEpochMs ?? task.report?.started_ms ?? 0
      if (job) tally.startWait.add(Math.max(0, startedMs - job.submittedEpochMs) / 1000)
    },
    auctions({ key, value }, all) {
      const round = value as Auction | undefined
      const before = get(tables, 'auctions', key)
      if (!round || round.closedEpochMs === 0 || before?.closedEpochMs !== 0) return
      const awarded = Object.values(round.entries).some(
        (entry) => entry.kind === 'bid' && entry.awarded + (entry.copies ?? 0) > 0,
      )
      const job = newest<Job>(all, 'jobs', round.job) ?? get(tables, 'jobs', round.job)
      const isLeft = job !== undefined && rangesSize(job.waiting) > 0
      tally.rounds[!awarded ? 'nothing' : isLeft ? 'part' : 'placed']++
    },
    homeTranches({ key, value }) {
      const tranche = value as HomeTranche | undefined
      const before = get(tables, 'homeTranches', key)
      if (tranche) tally.tasks.lost += (tranche.lost ?? 0) - (before?.lost ?? 0)
    },
    answeredCalls({ key, value }) {
      const outcome = (value as AnsweredCall | undefined)?.outcome.kind ?? 'open'
      if (outcome === 'open' || get(tables, 'answeredCalls', key)?.outcome.kind !== 'open') return
      tally.bids[outcome === 'won' ? 'won' : 'lost']++
    },
    hostTasks({ key, value }) {
      const task = value as HostTask | undefined
      const before = get(tables, 'hostTasks', key)
      if (!task) return
      const { home, gate } = get(tables, 'hostTranches', task.tranche) ?? {}
      const hasEnded = task.state === 'ended' && before?.state !== 'ended'
      if (home !== own && hasEnded && gate !== 'closed') tally.tasks.others++
      const more = task.core_s - (before?.core_s ?? 0)
      if (more > 0) tally.coreSeconds[home === own ? 'own' : 'other'] += more
    },
    ledgerAccounts({ key, value }) {
      const account = value as Account | undefined
      const more = (account?.posted ?? 0n) - (get(tables, 'ledgerAccounts', key)?.posted ?? 0n)
      if (!account || more <= 0n) return
      if (account.creditor === own) tally.credits.earned += more
      if (account.debtor === own) tally.credits.spent += more
    },
  }
  return tally
}

function isFinished(task: HomeTask | undefined): boolean {
  return task?.state === 'done' || task?.state === 'failed'
}

function hasStarted({ runsSinceEpochMs, report }: HomeTask): boolean {
  return runsSinceEpochMs !== undefined || (report?.started_ms ?? 0) > 0
}

/** Returns the value written to a record in this step. */
function newest<T>(all: readonly Write[], table: string, key: string): T | undefined {
  return all.find((write) => write.table === table && write.key === key)?.value as T | undefined
}
