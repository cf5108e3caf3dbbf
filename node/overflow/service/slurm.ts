// Runs Slurm's commands for the overflow service, and parses their output.
//
// Invariant: text that a user chose, such as a comment, cannot forge a field or a job [ADMIT-9].

import { formatRanges, rangesOf } from '../../../protocol/base/ranges.ts'
import { run } from '../../scheduler/processes/exec.ts'
import { parseSeconds, parseTime } from '../../scheduler/slurm/output.ts'
import { clock } from '../../system/clock.ts'
import { entropy } from '../../system/entropy.ts'
import { codeOf, Failure } from '../../system/failure.ts'
import { slurmEnvironment, type OverflowSettings } from '../settings.ts'
import { endedStates, exclusivityOf, gpusIn, markOf, type Mark } from '../slurm-job.ts'
import { readLogin } from './opt-in.ts'

const jobFields = [
  'JobID',
  'ArrayJobID',
  'ArrayTaskID',
  'UserID',
  'Account',
  'State',
  'Reason',
  'Partition',
  'PriorityLong',
  'Nice',
  'RestartCnt',
  'SubmitTime',
  'AccrueTime',
  'StartTime',
  'TimeLimit',
  'NumCPUs',
  'NumNodes',
  'MinMemory',
  'tres-alloc',
  'tres-per-job',
  'tres-per-node',
  'tres-per-task',
  'NumTasks',
  'BatchFlag',
  'Requeue',
  'HetJobID',
  'Licenses',
  'ReqNodes',
  'Feature',
  'OverSubscribe',
  'Exclusive',
  'Reservation',
  'Comment',
  'GroupID',
  'QOS',
  'Name',
  'cpus-per-task',
  'EligibleTime',
  'EndTime',
  'PreemptTime',
  'Dependency',
] as const

/** A job, or the pending tasks of an array. Times are in epoch seconds, and 0 if unknown. */
export interface QueuedJob {
  readonly id: number
  /** Equals `id` outside an array. */
  readonly arrayId: number
  /** Such as `3` or `1,3,4`; '' outside an array. */
  readonly tasks: string
  readonly uid: number
  readonly gid: number
  readonly name: string
  readonly account: string
  /** '' without accounting. */
  readonly qos: string
  readonly state: string
  readonly reason: string
  /** The job waits only for resources or for other jobs' turns. */
  readonly isReady: boolean
  readonly partitions: readonly string[]
  readonly priority: number
  readonly nice: number
  readonly restarts: number
  readonly submitted: number
  readonly accrued: number
  /** For a pending job, Slurm's estimate. */
  readonly starts: number
  readonly ends: number
  /** When its dependencies and its begin time allow a start. */
  readonly eligible: number
  /** When its grace time began. */
  readonly preempted: number
  /** Changes if the job is edited, except for its time and memory. It is equal for an array's tasks. */
  readonly request: string
  readonly mayRequeue: boolean
  /** 0 without a limit. */
  readonly limitMinutes: number
  readonly cores: number
  readonly nodes: number
  /** 0 if the job requests none. */
  readonly memoryMib: number
  readonly gpus: number
  readonly isBatch: boolean
  /** A batch job that can be requeued, and requests nothing that is specific to this cluster. */
  readonly isPortable: boolean
  readonly hasConstraint?: true
  /** It requests whole nodes. */
  readonly isExclusive?: true
  /** It accepts CPUs that other jobs use, or has been in a partition that enforces that. */
  readonly isOversubscribed?: true
  /** Its resources include `billing`, which Slurm omits below 1. */
  readonly isBilled: boolean
  /** Slurm holds the job for this reason. */
  readonly hasLaunchFailed: boolean
  readonly comment: string
  /** From the comment, which the owner can change. */
  readonly mark: Mark | undefined
}

export interface ProxyNode {
  readonly name: string
  /** Slurm has taken the node out of service because of one job, or of a reboot. */
  readonly needsResume: boolean
}

export type PriorityRule =
  | { readonly kind: 'basic' }
  | { readonly kind: 'multifactor'; readonly ageWeight: number; readonly ageSecondsMax: number }

const timeoutMs = 60_000
const outputBytesMax = 400 * 2 ** 20

export async function command(
  settings: OverflowSettings,
  argv: readonly string[],
  more: Readonly<Record<string, string>> = {},
): Promise<string> {
  const env = { ...slurmEnvironment(settings), SLURM_TIME_FORMAT: '%s', ...more }
  const { code, stdout, stderr } = await run(argv, { timeoutMs, outputBytesMax, env, cwd: '/' })
  if (code === 0) return stdout
  const other = /no longer pending/.test(stderr) ? 'not_pending' : 'slurm'
  throw new Failure(
    /Invalid job id/.test(stderr) ? 'unknown_job' : other,
    `${argv.slice(0, 3).join(' ')}: ${(stderr || stdout).trim().slice(0, 300)}`,
  )
}

export function scontrol(settings: OverflowSettings, ...words: readonly string[]): Promise<string> {
  return command(settings, ['scontrol', ...words, '--all', '--oneliner'])
}

/**
 * The raw ID of an array's last task would address the entire array. Outside brackets, a comma
 * separates jobs: `26_1,3` includes job 3.
 */
export function nameOf({ arrayId, tasks }: Pick<QueuedJob, 'arrayId' | 'tasks'>): string {
  if (tasks === '') return String(arrayId)
  if (!tasks.includes(',')) return `${arrayId}_${tasks}`
  return `${arrayId}_[${formatRanges(rangesOf(tasks.split(',').map(Number)))}]`
}

export async function updateJob(
  settings: OverflowSettings,
  job: Pick<QueuedJob, 'arrayId' | 'tasks'>,
  ...changes: readonly string[]
): Promise<void> {
  await scontrol(settings, 'update', `JobId=${nameOf(job)}`, ...changes)
}

/**
 * Sets the limit with the owner's rights. Slurm exempts a limit that root has set from the maximums
 * of partitions, associations and QOS, even after later changes of the job.
 */
export async function setLimitAsOwner(
  settings: OverflowSettings,
  job: Pick<QueuedJob, 'arrayId' | 'tasks' | 'uid'>,
  limit: number | string,
): Promise<void> {
  const login = await readLogin(job.uid)
  if (!login) throw new Failure('slurm', `user ${job.uid} is unknown`)
  const identity = ['setpriv', `--reuid=${job.uid}`, `--regid=${login.gid}`, '--init-groups']
  const update = ['scontrol', 'update', `JobId=${nameOf(job)}`, `TimeLimit=${limit}`]
  await command(settings, job.uid === process.getuid!() ? update : [...identity, ...update])
}

/** Without slurmdbd, slurmctld refuses this change at random, with an `errno` of an earlier call. */
export async function setPartitions(
  settings: OverflowSettings,
  job: Pick<QueuedJob, 'arrayId' | 'tasks'>,
  partitions: readonly string[],
  ...changes: readonly string[]
): Promise<void> {
  const deadline = clock.deadline(10_000)
  for (let retriesLeft = 30; ; retriesLeft--) {
    try {
      return await updateJob(settings, job, `Partition=${partitions.join()}`, ...changes)
    } catch (error) {
      if (codeOf(error) !== 'slurm' || retriesLeft === 0 || deadline.aborted) throw error
      await clock.sleep(50)
    }
  }
}

export async function cancelJob(settings: OverflowSettings, job: QueuedJob): Promise<void> {
  await command(settings, ['scancel', nameOf(job)])
}

export function queueFormat(separator: string): string {
  return jobFields.map((field) => `${field}:${separator}`).join()
}

export function hasEnded({ state }: QueuedJob): boolean {
  return endedStates.test(state)
}

/** Returns undefined if the job has ended, or with `all` if Slurm has forgotten it. */
export async function readJob(
  settings: OverflowSettings,
  id: number,
  states?: 'all',
): Promise<QueuedJob | undefined> {
  return (await readJobs(settings, id, states)).find((job) => job.id === id)
}

/** With any filter but a single ID, slurmctld would still send all jobs. */
export function readJobs(
  settings: OverflowSettings,
  id?: number | string,
  states?: string,
): Promise<QueuedJob[]> {
  return readQueue(settings, id === undefined ? [] : [`--jobs=${id}`], states)
}

/** Omits the jobs that have ended. slurmctld sends all jobs of the user. */
export function readUserJobs(
  settings: OverflowSettings,
  uid: number,
  ids: readonly number[],
): Promise<QueuedJob[]> {
  return readQueue(settings, [`--user=${uid}`, `--jobs=${ids.join()}`])
}

async function readQueue(
  settings: OverflowSettings,
  selection: readonly string[],
  states = 'PD,R,S,CG,CF,ST,SE',
): Promise<QueuedJob[]> {
  const separator = `|${entropy.randomBytes(6).toBase64({ alphabet: 'base64url' })}`
  // Users can read the arguments of a process, but not its environment.
  const env = {
    SQUEUE_FORMAT2: queueFormat(separator),
    SLURM_BITSTR_LEN: '0',
    // Otherwise squeue hides a requeued task in the row of its array.
    SQUEUE_ARRAY: '1',
  }
  const argv = ['squeue', '--all', '--local', '--noheader', `--states=${states}`, '--sort=i']
  try {
    return parseQueue(await command(settings, [...argv, ...selection], env), separator)
  } catch (error) {
    if (codeOf(error) === 'unknown_job') return []
    throw error
  }
}

/** @throws Failure `malformed`, because a missing job would count as finished */
export function parseQueue(text: string, separator: string): QueuedJob[] {
  const jobs: QueuedJob[] = []
  for (let at = 0; at < text.length; at++) {
    const row = {} as JobRow
    for (const field of jobFields) {
      const end = text.indexOf(separator, at)
      if (end < 0) throw new Failure('malformed', `squeue printed no ${field}`)
      const value = text.slice(at, end)
      row[field] = value === '(null)' || value === 'N/A' ? '' : value
      at = end + separator.length
    }
    requireIds(row)
    const last = jobs.at(-1)
    // The tasks that have no record of their own yet share an ID.
    if (Number(row.JobID) === last?.id)
      jobs[jobs.length - 1] = { ...last, tasks: `${last.tasks},${row.ArrayTaskID}` }
    else jobs.push(jobOf(row))
  }
  return jobs
}

type JobRow = Record<(typeof jobFields)[number], string>

const requestFields = [
  ...(['ArrayJobID', 'SubmitTime', 'Account', 'QOS', 'Name', 'Requeue'] as const),
  ...(['NumTasks', 'cpus-per-task', 'tres-per-job', 'tres-per-node', 'tres-per-task'] as const),
]

function requireIds({ JobID, ArrayJobID, UserID, ArrayTaskID }: JobRow): void {
  const areNumbers = [JobID, ArrayJobID, UserID].every((id) => /^\d{1,10}$/.test(id))
  if (!areNumbers || !/^\d{0,10}$/.test(ArrayTaskID))
    throw new Failure('malformed', 'squeue printed an invalid ID')
}

/** Slurm also holds a job whose failures have reached MaxBatchRequeue, which is the site's decision. */
const failedLaunch = /^(launch|user.env.retrieval).failed.requeued.held/

function jobOf(row: JobRow): QueuedJob {
  const resources = row['tres-alloc']
  const [, memory = '0', unit = 'M'] = /\bmem=(\d{1,9}(?:\.\d+)?)([MGT])/.exec(resources) ?? []
  const isBatch = row.BatchFlag !== '0'
  // These are the states of jobs that have been requeued.
  const state = /^(SPECIAL_EXIT|REQUEUE_HOLD|EXPEDITING)$/.test(row.State) ? 'PENDING' : row.State
  const local = row.HetJobID + row.Licenses + row.ReqNodes + row.Reservation
  return {
    id: Number(row.JobID),
    arrayId: Number(row.ArrayJobID),
    tasks: row.ArrayTaskID,
    uid: Number(row.UserID),
    gid: numberOf(row.GroupID),
    name: row.Name,
    account: row.Account,
    qos: row.QOS,
    reason: row.Reason,
    state,
    // The long text is how Slurm describes `Resources` if partitions share nodes.
    isReady:
      row.State === 'PENDING' && /^(Resources$|Priority$|Nodes required for job)/.test(row.Reason),
    partitions: row.Partition.split(','),
    priority: numberOf(row.PriorityLong),
    nice: numberOf(row.Nice),
    restarts: numberOf(row.RestartCnt),
    submitted: parseSeconds(row.SubmitTime),
    accrued: parseSeconds(row.AccrueTime),
    starts: parseSeconds(row.StartTime),
    ends: parseSeconds(row.EndTime),
    eligible: row.Dependency === '' ? parseSeconds(row.EligibleTime) : 0,
    preempted: parseSeconds(row.PreemptTime),
    request: [
      local + row.Feature,
      row.Partition.split(',').sort().join(),
      ...requestFields.map((field) => row[field]),
    ].join('\0'),
    mayRequeue: row.Requeue !== '0',
    limitMinutes: Math.ceil((parseTime(row.TimeLimit) ?? 0) / 60),
    cores: Math.max(1, numberOf(row.NumCPUs)),
    nodes: Math.max(1, numberOf(row.NumNodes)),
    memoryMib: row.MinMemory === '0' ? 0 : Math.ceil(Number(memory) * 1_024 ** 'MGT'.indexOf(unit)),
    gpus: numberOf(/gres\/gpu=(\d+)/.exec(resources)?.[1]) || requestedGpus(row),
    isBatch,
    isPortable: isBatch && row.Requeue === '1' && local === '' && exclusivityOf(row) === 'NO',
    ...(row.Feature !== '' && { hasConstraint: true }),
    ...(exclusivityOf(row) === 'NODE' && { isExclusive: true }),
    ...(row.OverSubscribe === 'YES' && { isOversubscribed: true }),
    isBilled: /\bbilling=[1-9]/.test(resources),
    hasLaunchFailed: state === 'PENDING' && failedLaunch.test(row.Reason),
    comment: row.Comment,
    mark: markOf(row.Comment),
  }
}

/** `tres-alloc` has GPUs only if AccountingStorageTRES lists them. */
function requestedGpus(row: JobRow): number {
  const count = (text: string): number => numberOf(/\d+$/.exec(gpusIn(text))?.[0])
  return (
    count(row['tres-per-job']) ||
    count(row['tres-per-node']) * numberOf(row.NumNodes) ||
    count(row['tres-per-task']) * numberOf(row.NumTasks)
  )
}

function numberOf(text = ''): number {
  return Number(/^-?\d{1,12}/.exec(text)?.[0] ?? 0)
}

export function fieldOf(text: string, name: string): string {
  return new RegExp(`(?:^|\\s)${name}(?:=| += )(\\S*)`).exec(text)?.[1] ?? ''
}

export function parseNodes(text: string): ProxyNode[] {
  return text
    .split('\n')
    .filter((line) => line.startsWith('NodeName='))
    .map((line) => ({
      name: fieldOf(line, 'NodeName'),
      // A reserved node keeps its reason after it is resumed.
      needsResume:
        /DRAIN|DOWN/.test(fieldOf(line, 'State')) &&
        / Reason=(Duplicate jobid|batch job complete failure|Kill task failed|Node unexpectedly rebooted)/.test(
          line,
        ),
    }))
}

export function hasAccounting(config: string): boolean {
  return fieldOf(config, 'AccountingStorageType') === 'accounting_storage/slurmdbd'
}

export function parsePriorityRule(config: string): PriorityRule {
  if (fieldOf(config, 'PriorityType') === 'priority/basic') return { kind: 'basic' }
  // Without slurmdbd, Slurm shows the weight but ignores it.
  const hasAge = hasAccounting(config)
  return {
    kind: 'multifactor',
    ageWeight: hasAge ? numberOf(fieldOf(config, 'PriorityWeightAge')) : 0,
    ageSecondsMax: parseTime(fieldOf(config, 'PriorityMaxAge')) || 1,
  }
}
