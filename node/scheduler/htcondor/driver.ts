// Implements the HTCondor dialect: one condor_submit per tranche, one condor_q for all tasks, and
// condor_rm, condor_hold, condor_release, condor_suspend, condor_continue, condor_vacate_job,
// condor_status and condor_history.
//
// HTCondor has no queues or time limits, and it restarts a job whose machine has failed, so each
// submission carries its own policy. Finished jobs remain in the queue for a short time, where the
// query finds them. After that the driver queries condor_history.

import { ok, refuse } from '../../../protocol/base/outcome.ts'
import { mebibyte } from '../../../protocol/base/units.ts'
import { jobIdLines } from '../batch/account-jobs.ts'
import type {
  BatchCommand,
  JobRequest,
  JobScript,
  SchedulerDialect,
  Target,
} from '../batch/dialect.ts'
import type { BatchConfig, BatchDriver } from '../batch/driver.ts'
import { commentOf, jobNameOf } from '../batch/job-script.ts'
import { checkNodeLimits } from '../batch/limits.ts'
import { routedDriver } from '../batch/routed-dialect.ts'
import { failed, requireSuccess, unreadable } from '../batch/shell.ts'
import { SchedulerFailure, type Abilities, type ControlAction, type Submission } from '../driver.ts'
import { ownEnvironment } from '../processes/inherited-environment.ts'
import {
  jobAttributes,
  parseCapacity,
  parseJobs,
  parseSettings,
  parseSubmitted,
  refusalOf,
  slotAttributes,
  startsAttribute,
  suspendedAttribute,
  tagAttribute,
} from './output.ts'
import {
  argument,
  mayStart,
  removalLine,
  requestLines,
  sharedFilesLines,
  startsMax,
} from './submit-lines.ts'

export interface HtcondorConfig extends BatchConfig {
  /** Queue name under which the pool is presented. Default: `condor`. */
  readonly queue?: string
  /** Lines added to every submit description, for example `accounting_group = grid`. */
  readonly extraLines?: readonly string[]
  /** Whether the pool puts jobs that exceed their memory limit on hold. Default: false. */
  readonly memoryEnforced?: boolean
  /** Whether the machines have GPUs (`request_gpus`). */
  readonly gpus?: boolean
  /** Licenses, named after their concurrency limits. */
  readonly licences?: readonly string[]
}

export function htcondorDriver(config: HtcondorConfig): BatchDriver {
  return routedDriver(config, { queue: config.queue, queues: 'none' }, (_queue, route) =>
    htcondorDialect({
      ...config,
      extraLines: [...(config.extraLines ?? []), ...(route?.arguments ?? [])],
    }),
  )
}

/**
 * Time after the walltime at which HTCondor terminates a task. The job script should have
 * terminated it by then.
 */
const slackSeconds = 60
/**
 * Time for which a finished job remains in the queue, where it counts toward MAX_JOBS_PER_OWNER.
 */
const retainSeconds = 60

export function htcondorDialect(config: HtcondorConfig): SchedulerDialect {
  const queue = config.queue ?? 'condor'
  return {
    kind: 'htcondor',
    title: 'HTCondor',
    queue,
    abilities: abilitiesOf(config),
    environment: { LC_ALL: 'C' },
    script: {
      identity: ['position=$1', 'job=$2'],
      printNode: `sed -n 's/^Machine = "\\(.*\\)"$/\\1/p' "$_CONDOR_MACHINE_AD" 2>/dev/null`,
      signals: 'looked',
      reaches: 'all',
      suspendsForLocalJobs: true,
    },
    scriptFile: true,
    submit: (submission, script) => ({
      argv: ['condor_submit', '-terse'],
      input: submitFile(submission, script, config),
    }),
    readSubmitted(result) {
      const jobId = parseSubmitted(result.stdout)
      if (result.code === 0 && jobId !== undefined) return ok({ jobId })
      const refusal = result.code === 0 ? undefined : refusalOf(result.stderr)
      if (refusal) return refuse(refusal)
      if (result.code !== 0) throw failed('condor_submit', result)
      const message = `no job ID in the output of condor_submit: ${result.stdout.trim().slice(0, 200)}`
      throw new SchedulerFailure('malformed', message)
    },
    refuse: (submission, capacity) => checkNodeLimits(submission, capacity, queue),
    accountJobs: {
      // States 3 and 4 are removed and completed.
      list: (user) => [
        'condor_q',
        '-allusers',
        '-constraint',
        `Owner == "${user}" && JobStatus != 3 && JobStatus != 4`,
        '-af',
        'ClusterId',
      ],
      read: (result) => jobIdLines(requireSuccess('condor_q', result)),
      cancelProgram: 'condor_rm',
    },
    query: ({ users, onlyTag }) => ({
      argv: [
        'condor_q',
        '-allusers',
        '-constraint',
        constraintOf(users, onlyTag),
        '-attributes',
        jobAttributes,
        '-json',
      ],
    }),
    readRows(result) {
      const text = requireSuccess('condor_q', result)
      const rows = parseJobs(text)
      if (!rows) throw unreadable('condor_q', text)
      return rows
    },
    async queryAccounting(shell, missing, signal) {
      const clusters = [...new Set(missing.map(({ jobId }) => jobId))]
      const argv = ['condor_history', ...clusters, '-attributes', jobAttributes, '-json']
      const result = await shell.run({ argv }, signal)
      return result.code === 0 ? (parseJobs(result.stdout) ?? []) : []
    },
    cancel: (target) => [{ argv: ['condor_rm', ...operands(target)] }],
    readCancelled(result) {
      if (result.code === 0 || isOver(result.stderr)) return
      throw failed('condor_rm', result)
    },
    control: controlCommands,
    promote({ jobId }) {
      const lowered = `ClusterId == ${jobId} && JobPrio == -100`
      return [{ argv: ['condor_qedit', '-constraint', lowered, 'JobPrio', '0'] }]
    },
    readControlled(_action, result) {
      if (result.code === 0 || isOver(result.stderr)) return undefined
      const message = result.stderr.trim().replaceAll('\n', '; ')
      if (/permission denied/i.test(message)) return { reason: 'refused', words: message }
      if (/ not (held|running|in a state)|already/i.test(message))
        return { reason: 'state', words: message }
      throw failed('the command', result)
    },
    async capacity(shell, signal) {
      // Probe the schedd directly, because the collector still lists it for 15 minutes after it
      // goes down.
      await shell.output(
        ['condor_q', '-allusers', '-limit', '1', '-attributes', 'ClusterId', '-json'],
        signal,
      )
      const slots = await shell.output(
        ['condor_status', '-attributes', slotAttributes, '-json'],
        signal,
      )
      const schedds = await shell.output(
        ['condor_status', '-schedd', '-attributes', 'Name,TotalIdleJobs,TotalRunningJobs', '-json'],
        signal,
      )
      const capacity = parseCapacity(slots, schedds, queue)
      if (!capacity) throw unreadable('condor_status', slots)
      const names = config.licences ?? []
      if (names.length === 0) return capacity
      // The limits are those of the negotiator, which usually runs on another machine.
      const settings = names.map((name) => `${name.toUpperCase()}_LIMIT`)
      const argv = ['condor_config_val', '-negotiator', ...settings]
      const counts = parseSettings(settings, await shell.run({ argv }, signal))
      const missing = settings.filter((name) => !counts.has(name))
      return {
        ...capacity,
        licences: names.map((name, at) => ({ name, count: counts.get(settings[at]!) ?? 0 })),
        ...(missing.length > 0 && {
          reasons: [
            `the HTCondor negotiator does not define ${missing.join(', ')}; these licenses are ` +
              'counted as 0',
          ],
        }),
      }
    },
  }
}

function abilitiesOf(config: HtcondorConfig): Abilities {
  return {
    hold: true,
    signal: true,
    suspend: true,
    accounting: true,
    memoryEnforced: config.memoryEnforced ?? false,
    requeue: true,
    reservations: false,
    gpus: config.gpus ?? false,
    licences: (config.licences ?? []).length > 0,
    // Only the parallel universe supports multi-machine jobs, and few pools enable it.
    nodes: false,
    chunks: false,
    accounts: true,
    seenAt: false,
  }
}

function withoutNodes(requirement: string, { excludedNodes }: Submission['resources']): string {
  const terms = excludedNodes?.map((node) => `TARGET.Machine != "${node}"`)
  // HTCondor accepts a job that no other machine can run, so the exclusion expires.
  return terms ? `(${requirement}) && (${terms.join(' && ')} || time() > QDate + 600)` : requirement
}

export function submitFile(
  submission: JobRequest,
  script: JobScript,
  config: HtcondorConfig,
): string {
  const { tag, tasks, resources } = submission
  const constraint = submission.route?.constraint
  return [
    ...sharedFilesLines,
    'executable = /bin/sh',
    `arguments = "${argument(script.path)} $(Process) $(Cluster)"`,
    // Jobs inherit the environment of this command, which contains only the inherited variables.
    // They are listed by name, because pools may forbid `getenv = true` (SUBMIT_ALLOW_GETENV).
    `getenv = ${inheritedNames(submission, config).join(',')}`,
    // condor_q displays this instead of the program name.
    `description = ${commentOf(submission)}`,
    `+${tagAttribute} = "${tag}"`,
    `+JobBatchName = "${jobNameOf(tag)}"`,
    `+${startsAttribute} = 1`,
    ...requestLines({
      cores: resources.coresPerTask,
      memoryMebibytes: Math.ceil(resources.memoryBytesPerTask / mebibyte),
      gpus: resources.gpusPerTask,
      licenses: resources.licences,
    }),
    // A task that has started is never matched again. If it returns to idle, it is lost.
    `requirements = ${withoutNodes(constraint === undefined ? mayStart : `(${mayStart}) && (${constraint})`, resources)}`,
    removalLine(resources.walltimeSeconds + slackSeconds),
    'leave_in_queue = (JobStatus == 3 || JobStatus == 4)' +
      ` && time() - EnteredCurrentStatus < ${retainSeconds}`,
    ...(submission.guest ? ['priority = -100'] : []),
    ...(config.extraLines ?? []),
    ...(submission.chargeAccount ? [`accounting_group = ${submission.chargeAccount}`] : []),
    `queue ${tasks.length}`,
    '',
  ].join('\n')
}

/**
 * Returns the variable names for `getenv`. A daemon that systemd starts as root has no USER
 * variable itself, but still sets it for a job account.
 */
function inheritedNames({ account }: Submission, config: HtcondorConfig): string[] {
  const accountVariables = account ? ['HOME', 'USER', 'LOGNAME', 'SHELL'] : []
  return [
    ...new Set([
      ...Object.keys(ownEnvironment()),
      ...accountVariables,
      ...Object.keys(config.environment ?? {}),
    ]),
  ]
}

function constraintOf(users: readonly string[], onlyTag: string | undefined): string {
  const which =
    onlyTag === undefined ? `${tagAttribute} =!= undefined` : `${tagAttribute} == "${onlyTag}"`
  const owners = users.map((user) => `Owner == "${user.replaceAll(/["\\]/g, '')}"`)
  return `${which} && (${owners.join(' || ')})`
}

/** Returns the ID of the entire cluster, or the IDs of its selected jobs. */
function operands({ jobId, positions }: Target): string[] {
  return positions === 'all' ? [jobId] : positions.map((position) => `${jobId}.${position}`)
}

/**
 * Returns whether all errors concern jobs that no longer exist or are already in the requested
 * state.
 */
function isOver(stderr: string): boolean {
  const lines = stderr.split('\n').filter((line) => line.trim() !== '')
  const over = / not found|couldn't find|already marked|already (held|suspended|running)/i
  return lines.length > 0 && lines.every((line) => over.test(line))
}

/** A job hold would kill a job that has started since the last query. */
function idleConstraints({ jobId, positions }: Target): string[] {
  const idle = `ClusterId == ${jobId} && JobStatus == 1`
  if (positions === 'all') return [idle]
  // HTCondor limits the depth of an expression.
  return [...Map.groupBy(positions, (_, at) => Math.floor(at / 200)).values()].map(
    (some) => `${idle} && (${some.map((position) => `ProcId == ${position}`).join(' || ')})`,
  )
}

function controlCommands(action: ControlAction, target: Target): BatchCommand[] {
  const ids = operands(target)
  const command = (program: string): BatchCommand[] => [{ argv: [program, ...ids] }]
  switch (action.kind) {
    case 'hold':
      return idleConstraints(target).map((one) => ({ argv: ['condor_hold', '-constraint', one] }))
    case 'release':
      return command('condor_release')
    case 'suspend':
      return [
        ...ids.map((id) => ({ argv: ['condor_qedit', id, suspendedAttribute, 'true'] })),
        ...command('condor_suspend'),
      ]
    case 'resume':
      return command('condor_continue')
    // Allow another start first. Otherwise the job's own policy would remove it.
    case 'requeue':
      return [
        ...ids.map((id) => ({ argv: ['condor_qedit', id, startsAttribute, String(startsMax)] })),
        ...command('condor_vacate_job'),
      ]
    case 'signal':
      return []
  }
}
