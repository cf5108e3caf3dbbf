// Reads the output of Slurm's commands. Pure, and tested with captured output of real commands.
//
// The commands run with SLURM_TIME_FORMAT=%s (times are seconds since 1970), SLURM_BITSTR_LEN=0
// (lists of array indexes are not cut off) and LC_ALL=C. Fields end with `|`, which none of these
// fields can contain.

import type { BatchPhase, BatchRow } from '../batch/dialect.ts'
import { parseIndexes } from '../batch/indexes.ts'
import { tagOfName } from '../batch/job-script.ts'
import { isAlive } from '../batch/task-state.ts'
import type { SubmitRefusal } from '../driver.ts'

/** `-O` of squeue(1). */
export const jobFields = [
  'ArrayJobID',
  'ArrayTaskID',
  'State',
  'Name',
  'StartTime',
  'EndTime',
  'exit_code',
  'Reason',
  'PriorityLong',
  'NodeList',
  'TimeUsed',
]
  .map((field) => `${field}:|`)
  .join(',')

/** The rows of our jobs. Undefined when a line cannot be read, because then nothing is certain. */
export function parseJobs(text: string): BatchRow[] | undefined {
  const rows: BatchRow[] = []
  for (const line of text.split('\n')) {
    if (line.trim() === '') continue
    const fields = line.split('|')
    if (fields.length < 8) return undefined
    const [jobId = '', index = '', state = '', name = '', start, end, exit, reason = ''] = fields
    const [priority = '', nodes = '', used = ''] = fields.slice(8)
    const tag = tagOfName(name)
    // `--all` also shows jobs that another cluster of a federation has taken over. They run there.
    if (tag === undefined || state.startsWith('REVOKED')) continue
    const phase = phaseOf(state, reason, priority)
    const positions = index === 'N/A' || index === '' ? undefined : parseIndexes(index)
    if (!/^[0-9]+$/.test(jobId) || phase === undefined || positions === null) return undefined
    const lasted = parseSeconds(end) - parseSeconds(start)
    const stoodBack = isAlive(phase) ? 0 : lasted - (parseTime(used) ?? lasted)
    rows.push({
      jobId,
      positions,
      phase,
      tag,
      reason: reasonOf(state, reason),
      startEpochMs: parseSeconds(start) * 1_000,
      endEpochMs: parseSeconds(end) * 1_000,
      ...(stoodBack > 0 && { suspendedMs: stoodBack * 1_000 }),
      exitCode: parseExit(exit ?? ''),
      ...startOf(phase, parseExit(exit ?? ''), nodes),
      ...killOf(phase, exit ?? ''),
    })
  }
  return rows
}

/** Reasons for which Slurm itself ends jobs. */
const causes: Readonly<Record<string, string>> = {
  PREEMPTED: "a job of the site took the task's place",
  DEADLINE: 'it had reached its deadline',
  NODE_FAIL: 'its node failed',
  BOOT_FAIL: 'its node did not start',
}

/** Slurm's reason or ours. sacct names the user who cancelled a job: `CANCELLED by 0`. */
export function reasonOf(state: string, reason = 'None'): string {
  if (reason !== 'None') return reason
  return causes[state.trim()] ?? /^CANCELLED by \d+/.exec(state.trim())?.[0] ?? ''
}

/**
 * Whether the job has started. Slurm cancels a job whose prolog fails, if it may not requeue it.
 *
 * @param nodes the field NodeList of squeue, sacct or the log of completed jobs
 */
export function startOf(
  phase: BatchPhase,
  exitCode: number,
  nodes: string,
): Pick<BatchRow, 'startFailed'> {
  const had = !/^(|\(null\)|None assigned)$/.test(nodes.trim())
  return phase === 'cancelled' && exitCode === 0 && had ? { startFailed: true } : {}
}

/**
 * Reasons of jobs that Slurm itself has held because they cannot start. Nobody asked for that, and
 * nobody will release them.
 */
const heldBySlurm = /^(launch failed|user env retrieval failed|JobHoldMaxRequeue|BadConstraints)/

/**
 * Reads a JOB STATE CODE of squeue(1); undefined for an unknown one.
 *
 * @param priority 0 for a job that is held, whatever its reason says
 */
export function phaseOf(state: string, reason = '', priority = ''): BatchPhase | undefined {
  switch (state.trim().split(/[ +]/)[0]) {
    case 'PENDING':
    case 'REQUEUED':
    case 'REQUEUE_FED':
    case 'REQUEUE_HOLD':
    case 'RESV_DEL_HOLD':
    case 'SPECIAL_EXIT':
      if (priority !== '0' && !/^JobHeld(User|Admin)$/.test(reason)) return 'queued'
      return heldBySlurm.test(reason) ? 'stuck' : 'held'
    // COMPLETING jobs still have processes, or Slurm does not know yet that they have none.
    case 'RUNNING':
    case 'CONFIGURING':
    case 'COMPLETING':
    case 'SIGNALING':
    case 'RESIZING':
    case 'STAGE_OUT':
      return 'running'
    case 'SUSPENDED':
    case 'STOPPED':
      return 'suspended'
    case 'COMPLETED':
    case 'FAILED':
      return 'exited'
    case 'TIMEOUT':
      return 'walltime'
    case 'OUT_OF_MEMORY':
      return 'memory'
    case 'CANCELLED':
      return 'cancelled'
    // The site has ended these for reasons of its own. Slurm may not requeue a job of ours.
    case 'PREEMPTED':
    case 'DEADLINE':
    case 'NODE_FAIL':
    case 'BOOT_FAIL':
    case 'REVOKED':
      return 'lost'
    default:
      return undefined
  }
}

/** A wait status as squeue prints it (`768`), or `3:0` as other versions and commands do. */
export function parseExit(text: string): number {
  const pair = /^(\d+):(\d+)$/.exec(text.trim())
  const code = pair ? Number(pair[1]) : Number(text.trim()) >> 8
  const signal = (pair ? Number(pair[2]) : Number(text.trim())) & 0x7f
  return signal > 0 ? 128 + signal : code & 0xff
}

/** A script that itself ends with 137, as its task did, is shown as `35072` or `137:0`. */
export function killOf(phase: BatchPhase, exit: string): Pick<BatchRow, 'scriptKilled'> {
  return phase === 'exited' && /^(9|0:9)$/.test(exit.trim()) ? { scriptKilled: true } : {}
}

/** `5:07`, `1:00:00`, `2-12:00:00`, and minutes alone; in seconds. */
export function parseTime(text: string): number | undefined {
  const match = /^(?:(\d{1,9})-)?(\d{1,9})(?::(\d{1,9}))?(?::(\d{1,9}))?$/.exec(text.trim())
  if (!match) return undefined
  const [days, ...rest] = [match[1], match[2], match[3], match[4]]
  const parts = rest.filter((part) => part !== undefined).map(Number)
  const [a = 0, b = 0, c = 0] = parts
  if (days !== undefined) return Number(days) * 86_400 + a * 3_600 + b * 60 + c
  return parts.length === 3 ? a * 3_600 + b * 60 + c : a * 60 + b
}

/** Since 1970; 0 for `N/A`, `Unknown`, `None` and the like. */
export function parseSeconds(text: string | undefined): number {
  return /^[0-9]{1,12}$/.test(text?.trim() ?? '') ? Number(text) : 0
}

/** `sbatch --parsable`: the job's id, perhaps with `;cluster`. */
export function parseSubmitted(text: string): string | undefined {
  return /^([0-9]+)(?:;\S+)?\s*$/.exec(text.trim())?.[1]
}

/**
 * The rows of the tasks of `tags` in the log of jobcomp/filetxt. For each task the last row counts.
 */
export function parseCompletions(text: string, tags: ReadonlySet<string>): BatchRow[] {
  const rows: BatchRow[] = []
  for (const line of text.split('\n')) {
    const tag = tagOfName(/ Name=(\S+) /.exec(line)?.[1] ?? '')
    const phase = phaseOf(/ JobState=(\S+)/.exec(line)?.[1] ?? '')
    if (tag === undefined || !tags.has(tag) || phase === undefined) continue
    const index = / ArrayTaskId=(\d{1,8})/.exec(line)?.[1]
    const exit = / ExitCode=(\S+)/.exec(line)?.[1] ?? ''
    const exitCode = parseExit(exit)
    rows.push({
      tag,
      phase,
      jobId: / ArrayJobId=(\d+)/.exec(line)?.[1] ?? /^JobId=(\d+)/.exec(line)?.[1] ?? '',
      positions: index === undefined ? undefined : [Number(index)],
      // The log has times of day without a zone.
      startEpochMs: 0,
      endEpochMs: 0,
      reason: '',
      exitCode,
      ...startOf(phase, exitCode, / NodeList=(\S*)/.exec(line)?.[1] ?? ''),
      ...killOf(phase, exit),
    })
  }
  return rows
}

const noAccount =
  "the job's user has no such account here: let an administrator add him" +
  ' (sacctmgr add user NAME account=ACCOUNT), or name another in scheduler.arguments' +
  ' (--account=ACCOUNT)'

/**
 * Slurm's own messages (slurm_errno.c) for a controller that did not answer, where sbatch prints
 * nothing else. A site's own refusal may contain any word.
 */
const noAnswer = new RegExp(
  `^(Batch job submission failed: )?(${[
    'Unable to contact slurm controller',
    'Socket timed out',
    'Zero Bytes were transmitted',
    'Unexpected message received',
    'Communication [a-z]+ failure',
    'Message (send|receive) failure',
    'Slurm backup controller in standby',
    'Controller is in standby',
    'Protocol authentication error',
    "Can't find an address",
    'Unable to establish',
    'Could not establish',
  ].join('|')})`,
  'im',
)

/**
 * The meaning of refusals; the first that fits counts. Any other means that the site is set up
 * wrongly.
 */
const refusals: readonly (readonly [reason: SubmitRefusal['reason'], says: RegExp])[] = [
  // Limits of the moment: the number of queued jobs, by user, by account or in all.
  [
    'full',
    new RegExp(
      [
        '(Max|Grp)SubmitJob',
        'queue full',
        'temporarily',
        'create job record',
        'Rate limit exceeded',
        'submissions disabled',
        '\\(inactive or drain\\)',
        'Partition in DOWN state',
      ].join('|'),
      'i',
    ),
  ],
  [
    'queueUnknown',
    new RegExp(
      ['invalid partition', 'No partition specified', 'not permitted to use this partition'].join(
        '|',
      ),
      'i',
    ),
  ],
  // Limits of a job's size; the first is the name of a limit: QOSMaxWallDurationPerJobLimit.
  [
    'tooLarge',
    new RegExp(
      [
        '\\b(Assoc|QOS)\\w+Limit\\b',
        'configuration (is )?not available',
        'More processors',
        'time limit is invalid',
        'Memory (specification|required)',
        'array specification',
        '(Node|CPU|Task) count specification',
        'generic resource',
        'license specification',
        'Trackable RESource',
        'GRES',
      ].join('|'),
      'i',
    ),
  ],
  // Without the name of a limit it may be any. Most sites limit the number of queued jobs.
  ['full', /violates accounting\/QOS policy/i],
]

/** Why sbatch refuses; undefined when the controller has not answered it. */
export function refusalOf(stderr: string): SubmitRefusal | undefined {
  const said = stderr.replaceAll(/^sbatch: (error: )?/gm, '').trim()
  if (said === '' || noAnswer.test(said)) return undefined
  const words = said.replaceAll('\n', '; ')
  // Also printed where the user has no association and accounting is enforced.
  if (/invalid account/i.test(words)) return { reason: 'refused', words: `${words}; ${noAccount}` }
  const reason = refusals.find(([, says]) => says.test(words))?.[0] ?? 'refused'
  return { reason, words }
}
