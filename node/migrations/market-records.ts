// Converts the records of jobs, auctions and tranches that releases up to 0.7.0 wrote. Facts that
// were part of a message become fields, and fields that a release lacked get their values.
//
// The patterns match what those releases wrote. Do not update them when a message is reworded.

import type { AuctionEntry, HomeTask, Job } from '../../protocol/machine/model/home-records.ts'
import type { CoreTables } from '../../protocol/machine/model/tables.ts'
import type { TaskReason } from '../../protocol/rules/jobs/task-reason.ts'
import type { WaitReason } from '../../protocol/rules/jobs/wait-reason.ts'
import type { Allocated } from '../../protocol/rules/market/allocation-unit.ts'
import { readVoidReason, type TaskRefusal } from '../../protocol/rules/market/task-refusal.ts'
import { find } from '../store/stored-records.ts'
import type { DatabaseStep, MigratingDatabase } from './step.ts'

type Lacking<T, Key extends keyof T> = Omit<T, Key> & Partial<Pick<T, Key>>

export const marketRecords: DatabaseStep = {
  name: 'market-records',
  layout: 6,
  async run(database) {
    await convertHome(database)
    await convertHost(database)
    // Each pending job had these timers, before the dispatcher replaced them.
    await database.rewrite<number>('timers', (dueMs, name) =>
      /^(round|refill)\//.test(name) ? undefined : dueMs,
    )
    // The value 2 kept 0.3.0 from accepting a token of a scope that it did not know.
    await database.rewrite<{ token?: { active?: number } }>('keys', (key) =>
      key.token?.active === 2 ? { ...key, token: { ...key.token, active: 1 } } : key,
    )
  },
}

async function convertHome(database: MigratingDatabase): Promise<void> {
  await database.rewrite<OldJob>('jobs', (job) => withReturnReasons(withWait(job, job.note)))
  await database.rewrite<CoreTables['jobOrders']>('jobOrders', (one) => withWait(one, one.words))
  await database.rewrite<HomeTask>('homeTasks', async (task) => {
    const reason = task.state === 'failed' && !task.reason && matching(taskMessages, task.detail)
    const { discarded, ...rest } = task
    // A release that did not know discarded runs has purged their results, but left the field.
    const kept = discarded && (await find(database, 'jobs', task.job))?.isPurged ? rest : task
    return reason ? { ...kept, reason } : kept
  })
  await database.rewrite<OldHomeTranche>('homeTranches', (tranche) => {
    const { movedEpochMs, copy } = tranche
    if (tranche.start && copy?.bytes === undefined) return tranche
    const { start = { awardedEpochMs: movedEpochMs, dueEpochMs: movedEpochMs } } = tranche
    if (!copy) return { ...tranche, start }
    const { bytes: _, seconds = 0, ...mark } = copy
    return { ...tranche, start, copy: { ...mark, seconds } }
  })
  await database.rewrite<CoreTables['auctions']>('auctions', (auction) => {
    const rejections = Object.entries(auction.entries).filter(([, one]) => isUnmarked(one))
    if (rejections.length === 0) return auction
    const marked = rejections.map(([site, one]) => [site, { ...one, isRejection: true }] as const)
    return { ...auction, entries: { ...auction.entries, ...Object.fromEntries(marked) } }
  })
  await database.rewrite<CoreTables['children']>('children', async (children, key) => {
    // The key of singleton jobs is `owner key/name`.
    const slash = key.indexOf('/')
    if (slash < 0 || children.singleton) return children
    const job = await find(database, 'jobs', children.jobs.at(-1) ?? '')
    return job ? { ...children, singleton: `${job.user}${key.slice(slash)}` } : children
  })
  await database.rewrite<{ isReporting?: boolean }>('siteRates', (rates) => {
    const { isReporting, ...rest } = rates
    return isReporting === undefined ? rates : rest
  })
}

async function convertHost(database: MigratingDatabase): Promise<void> {
  await database.rewrite<OldHostTranche>('hostTranches', (tranche) => {
    const counted = tranche.restarts === undefined ? { ...tranche, restarts: 0 } : tranche
    // In other phases, `detail` is the scheduler's ID or an error that is retried.
    return tranche.phase === 'settling' ? withRefusal(counted) : counted
  })
  await database.rewrite<CoreTables['hostTasks']>('hostTasks', (task) =>
    task.how === 'refused' ? withRefusal(task) : task,
  )
  for (const table of ['hostContracts', 'openBids'] as const) {
    // The tariff of such a contract is multiplied instead, so only the requested cores are charged.
    await database.rewrite<{ allocated?: Allocated & { rateFactor?: number } }>(table, (record) => {
      const { allocated, ...rest } = record
      return allocated?.rateFactor === undefined ? record : rest
    })
  }
  await database.rewrite<Lacking<CoreTables['holdChecks'], 'usedMin'>>('holdChecks', (check) =>
    check.usedMin === undefined ? { ...check, usedMin: 0n } : check,
  )
}

type OldJob = Pick<Job, 'note' | 'wait'> & { readonly refusedBy?: readonly { words?: string }[] }
type OldHostTranche = Lacking<CoreTables['hostTranches'], 'restarts'>
type OldHomeTranche = Lacking<
  Pick<CoreTables['homeTranches'], 'start' | 'movedEpochMs'>,
  'start'
> & {
  readonly copy?: { readonly bytes?: number; readonly seconds?: number }
}

function withWait<T extends Pick<Job, 'wait'>>(record: T, message: string): T {
  const reason = !record.wait && matching(waitMessages, message)
  return reason ? { ...record, wait: { reason } } : record
}

function withReturnReasons(job: OldJob): OldJob {
  if (!job.refusedBy?.some(({ words }) => words === undefined)) return job
  const refusedBy = job.refusedBy.map((one) => ({ words: 'no reason was recorded', ...one }))
  return { ...job, refusedBy }
}

function isUnmarked(entry: AuctionEntry): boolean {
  return entry.kind === 'refused' && !entry.isRejection && entry.detail.startsWith('rejected: ')
}

/** The text had the form that the reason of a `void` still has. */
function withRefusal<T extends TaskRefusal>(record: T): T {
  const { refusal, detail } = readVoidReason(record.detail)
  if (record.refusal || !refusal) return record
  const own = refusal === 'source' && /^task \d+: (.*)$/s.exec(detail)
  return own
    ? { ...record, refusal: 'source_task', detail: own[1]! }
    : { ...record, refusal, detail }
}

/** The first match wins. */
function matching<T>(table: readonly (readonly [RegExp, T])[], message: string): T | undefined {
  return table.find(([pattern]) => pattern.test(message))?.[1]
}

const taskMessages: readonly (readonly [RegExp, TaskReason])[] = [
  [/^exit code -?\d+$/, 'exit_code'],
  [/^killed at its walltime$/, 'walltime'],
  [/^killed for using more memory than it asked for$/, 'memory'],
  [/^promised outputs are not there: /, 'missing_output'],
  [/^results not kept: /, 'results_not_stored'],
  [/^gave up after \d+ attempts: /, 'attempts_exhausted'],
  [/^it has run, and may not be run again: /, 'not_rerunnable'],
  [/^the site was put back to an earlier state while this job was under way; /, 'home_restored'],
]

/** Job notes, and the `words` field of a job's control record. */
const waitMessages: readonly (readonly [RegExp, WaitReason])[] = [
  [/^\d+ running, .*\b\d+ waiting for others of the job, at most \d+ at once/, 'task_limit'],
  [/^\d+ running, .*\b\d+ waiting for budget that running tasks hold/, 'budget'],
  [/^(\d+ running, .* not yet: )?(held, and )?waits for its begin( at |$)/, 'begin_time'],
  [
    /^(\d+ running, .* not yet: )?(held, and )?waits for (job|the same task of job|.+ after job) /,
    'dependency',
  ],
  [/^held: its owner may release it$/, 'held'],
  [/^its inputs are put together with what the jobs before it left$/, 'inputs'],
  [/^waiting for (its first|an) auction$|^auction \d+: \d+ sites? asked$/, 'auction'],
  [/^no site can be seen; waiting for offers$/, 'site_unavailable'],
  [/^waits for witnesses: /, 'witnesses'],
  [/^queue \S+ is closed at this hour$/, 'queue_closed'],
  [/^queue \S+ is not there any more$/, 'queue_removed'],
  [/^queue \S+ has \d+ tasks under way, its most$/, 'queue_limit'],
  [/^\S+ has \d+ tasks of queue \S+ under way, a user's most$/, 'queue_user_limit'],
  [/^job [0-9a-f]{12} (is urgent and |of the same queue )?goes first/, 'priority'],
  [/^\S+ has .+ left until the end of |^it waits for \S+ to give its project more$/, 'allowance'],
  [/^a task may cost .+: ask for less --walltime/, 'allowance'],
]
