// Parses the output of Slurm commands. Pure. Tested against captured output of real commands.
//
// The commands run with SLURM_TIME_FORMAT=%s (times in seconds since the Unix epoch),
// SLURM_BITSTR_LEN=0 (array index lists are not truncated) and LC_ALL=C. Fields are terminated by
// `|`, which none of these fields can contain.

import type { BatchPhase, BatchRow } from '../batch/dialect.ts'
import { parseIndexes } from '../batch/indexes.ts'
import { tagOfName } from '../batch/job-script.ts'
import { isAlive } from '../batch/task-state.ts'
import type { SubmitRefusal } from '../driver.ts'

/** Fields for `squeue -O`. */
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
  'PreemptTime',
  'NumCPUs',
]
  .map((field) => `${field}:|`)
  .join(',')

/**
 * Parses the rows of gridnode jobs. Returns undefined if any line is malformed, because the output
 * is then unreliable.
 */
export function parseJobs(text: string): BatchRow[] | undefined {
  const rows: BatchRow[] = []
  for (const line of text.split('\n')) {
    if (line.trim() === '') continue
    const fields = line.split('|')
    if (fields.length < 8) return undefined
    const [jobId = '', index = '', state = '', name = '', start, end, exit, reason = ''] = fields
    const [priority = '', nodes = '', used = '', preemptTime, cpus = ''] = fields.slice(8)
    const tag = tagOfName(name)
    // `--all` also lists jobs that were revoked because another cluster of a Slurm federation runs
    // them.
    if (tag === undefined || state.startsWith('REVOKED')) continue
    const phase = listedPhaseOf(state, reason, priority)
    const positions = index === 'N/A' || index === '' ? undefined : parseIndexes(index)
    if (!/^[0-9]+$/.test(jobId) || phase === undefined || positions === null) return undefined
    const lasted = parseSeconds(end) - parseSeconds(start)
    const suspendedSeconds = isAlive(phase) ? 0 : lasted - (parseTime(used) ?? lasted)
    rows.push({
      jobId,
      positions,
      phase,
      tag,
      reason: reasonOf(state, reason),
      ...(phase === 'queued' && !ordinaryWait.test(reason) && { isDelayed: true as const }),
      startEpochMs: parseSeconds(start) * 1_000,
      endEpochMs: parseSeconds(end) * 1_000,
      ...(suspendedSeconds > 0 && { suspendedMs: suspendedSeconds * 1_000 }),
      exitCode: parseExit(exit ?? ''),
      ...startOf(phase, parseExit(exit ?? ''), nodes),
      ...killOf(phase, exit ?? ''),
      ...preemptionOf(state, preemptTime),
      ...(/^[1-9]\d{0,8}$/.test(cpus) && { cores: Number(cpus) }),
    })
  }
  return rows
}

/**
 * [RUN-16] Reasons of jobs that only wait for their turn. They change often and explain nothing, so
 * they are not reported. Slurm also writes "Nodes required for job are …" for nodes that are busy.
 */
const ordinaryWait =
  /^($|None|Priority|Resources|Nodes required|BeginTime|Dependency$|JobArrayTaskLimit|Prolog|Cleaning|SchedDefer|WaitingForScheduling)/

/** Messages for the states in which Slurm itself terminates jobs. */
const causes: Readonly<Record<string, string>> = {
  PREEMPTED: 'preempted by a job of the site',
  DEADLINE: 'the job reached its deadline',
  NODE_FAIL: 'the compute node failed',
  BOOT_FAIL: 'the compute node failed to boot',
}

/**
 * Returns Slurm's reason, or a message derived from the state. sacct includes the user who
 * cancelled a job: `CANCELLED by 0`.
 */
export function reasonOf(state: string, reason = 'None'): string {
  if (reason !== 'None') return reason
  return causes[state.trim()] ?? /^CANCELLED by \d+/.exec(state.trim())?.[0] ?? ''
}

/**
 * Reads the job's nodes, and detects a failed launch. Slurm cancels a job whose prolog fails if the job cannot be requeued.
 *
 * @param nodes the NodeList field of squeue, sacct or the job completion log
 */
export function startOf(
  phase: BatchPhase,
  exitCode: number,
  nodes: string,
): Pick<BatchRow, 'startFailed' | 'node'> {
  const hadNodes = !/^(|\(null\)|None assigned)$/.test(nodes.trim())
  if (!hadNodes) return {}
  return {
    node: nodes.trim(),
    ...(phase === 'cancelled' && exitCode === 0 && { startFailed: true }),
  }
}

/**
 * Reasons for which Slurm itself holds jobs that cannot start. No user requested such a job hold,
 * so none will release it.
 */
const heldBySlurm = /^(launch fail|user env retrieval failed|JobHoldMaxRequeue|BadConstraints)/

/**
 * Maps a JOB STATE CODE of squeue(1) to a phase. Returns undefined for an unknown code.
 *
 * @param priority 0 for a held job, regardless of its reason
 */
export function phaseOf(state: string, reason = '', priority = ''): BatchPhase | undefined {
  switch (state.trim().split(/[ +]/)[0]) {
    case 'PENDING':
    case 'EXPEDITING':
    case 'REQUEUED':
    case 'REQUEUE_FED':
    case 'REQUEUE_HOLD':
    case 'RESV_DEL_HOLD':
    case 'SPECIAL_EXIT':
      if (priority !== '0' && !/^JobHeld(User|Admin)$/.test(reason)) return 'queued'
      return heldBySlurm.test(reason) ? 'stuck' : 'held'
    // COMPLETING jobs still have processes, or Slurm has not yet confirmed that they have none.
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
    // The site terminated these jobs for its own reasons. Slurm is not allowed to requeue gridnode
    // jobs.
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

/** A listed job in a state that a later Slurm adds has not ended, and affects no other job. */
export function listedPhaseOf(state: string, reason = '', priority = ''): BatchPhase | undefined {
  return phaseOf(state, reason, priority) ?? (/^[A-Z_]+$/.test(state.trim()) ? 'queued' : undefined)
}

/**
 * Parses a wait status as squeue prints it (`768`), or the `3:0` format of other versions and
 * commands.
 */
export function parseExit(text: string): number {
  const pair = /^(\d+):(\d+)$/.exec(text.trim())
  const code = pair ? Number(pair[1]) : Number(text.trim()) >> 8
  const signal = (pair ? Number(pair[2]) : Number(text.trim())) & 0x7f
  return signal > 0 ? 128 + signal : code & 0xff
}

/**
 * Detects a script killed by SIGKILL. A script that exits with its task's code 137 is reported as
 * `35072` or `137:0` instead.
 */
export function killOf(phase: BatchPhase, exit: string): Pick<BatchRow, 'scriptKilled'> {
  return phase === 'exited' && /^(9|0:9)$/.test(exit.trim()) ? { scriptKilled: true } : {}
}

/** Slurm sets PreemptTime when it selects a job, and the state only after the GraceTime. */
export function preemptionOf(state: string, preemptTime?: string): Pick<BatchRow, 'preempted'> {
  return state.trim() === 'PREEMPTED' || parseSeconds(preemptTime) > 0 ? { preempted: true } : {}
}

/** Converts `5:07`, `1:00:00`, `2-12:00:00` or a number of minutes to seconds. */
export function parseTime(text: string): number | undefined {
  const match = /^(?:(\d{1,9})-)?(\d{1,9})(?::(\d{1,9}))?(?::(\d{1,9}))?$/.exec(text.trim())
  if (!match) return undefined
  const [days, ...rest] = [match[1], match[2], match[3], match[4]]
  const parts = rest.filter((part) => part !== undefined).map(Number)
  const [a = 0, b = 0, c = 0] = parts
  if (days !== undefined) return Number(days) * 86_400 + a * 3_600 + b * 60 + c
  return parts.length === 3 ? a * 3_600 + b * 60 + c : a * 60 + b
}

/**
 * Parses seconds since the Unix epoch. Returns 0 for `N/A`, `Unknown`, `None` and similar values.
 */
export function parseSeconds(text: string | undefined): number {
  return /^[0-9]{1,12}$/.test(text?.trim() ?? '') ? Number(text) : 0
}

/** Parses the output of `sbatch --parsable`: the job ID, optionally followed by `;cluster`. */
export function parseSubmitted(text: string): string | undefined {
  return /^([0-9]+)(?:;\S+)?\s*$/.exec(text.trim())?.[1]
}

/**
 * Parses the tasks of `tags` in the jobcomp/filetxt log. The last row of each task takes
 * precedence.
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
      // The timestamps in the log have no time zone.
      startEpochMs: 0,
      endEpochMs: 0,
      reason: '',
      exitCode,
      ...startOf(phase, exitCode, / NodeList=(\S*)/.exec(line)?.[1] ?? ''),
      ...killOf(phase, exit),
      ...preemptionOf(/ JobState=(\S+)/.exec(line)?.[1] ?? ''),
    })
  }
  return rows
}

const noAccount =
  "the job's user is not associated with this account: ask an administrator to add the user " +
  '(sacctmgr add user NAME account=ACCOUNT), or set another account in scheduler.arguments ' +
  '(--account=ACCOUNT)'

/**
 * Matches Slurm's own messages (slurm_errno.c) for an unresponsive controller, but only at the
 * start of a line, because a site's custom rejection message may contain any text.
 */
const unreachableText = new RegExp(
  `^(Batch job submission failed: |allocation failure: )?(${[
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
 * Maps rejection messages to reasons; the first match wins. Any other message indicates a
 * misconfigured site.
 */
const refusals: readonly (readonly [reason: SubmitRefusal['reason'], pattern: RegExp])[] = [
  // Temporary limits: the number of queued jobs per user, per account or in total.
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
  // Job size limits. The first patterns match limit names such as QOSMinNode.
  [
    'tooLarge',
    new RegExp(
      [
        '\\b(Assoc|QOS)\\w+Limit\\b',
        '\\b(Assoc|QOS)(Max|Min|Grp)\\w+',
        '\\bMax\\w+PerAccount',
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
  // A message without a limit name could refer to any limit. Most sites limit the number of queued
  // jobs.
  ['full', /violates accounting\/QOS policy/i],
]

/** Classifies an sbatch error. Returns undefined if the controller did not respond. */
export function refusalOf(stderr: string): SubmitRefusal | undefined {
  const output = stderr.replaceAll(/^sbatch: (error: )?/gm, '').trim()
  if (output === '' || unreachableText.test(output)) return undefined
  const words = output.replaceAll('\n', '; ')
  // Also printed if the user has no association and accounting is enforced.
  if (/invalid account/i.test(words)) return { reason: 'refused', words: `${words}; ${noAccount}` }
  const reason = refusals.find(([, pattern]) => pattern.test(words))?.[0] ?? 'refused'
  return { reason, words }
}
