// Runs tasks on HTCondor by its commands: one condor_submit for a tranche, one condor_q for all
// tasks, condor_rm, condor_hold, condor_release, condor_suspend, condor_continue,
// condor_vacate_job, condor_status, condor_history.
//
// HTCondor has no queues and no time limits, and it starts a job again after its machine has
// failed. So the submission has a policy of its own. Ended jobs stay in the queue for a while,
// where the query finds them. After that condor_history is asked.

import { ok, refuse } from '../../../protocol/base/outcome.ts'
import type { BatchCommand, JobScript, SchedulerDialect, Target } from '../batch/dialect.ts'
import { BatchDriver, type BatchConfig } from '../batch/driver.ts'
import { commentOf, jobNameOf } from '../batch/job-script.ts'
import { beyondNodes } from '../batch/limits.ts'
import { failed, requireSuccess, unreadable } from '../batch/shell.ts'
import { SchedulerFailure, type Abilities, type ControlVerb, type Submission } from '../driver.ts'
import { ownEnvironment } from '../processes/own-environment.ts'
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

export interface HtcondorConfig extends BatchConfig {
  /** CONDOR_CONFIG; HTCondor's own default when left out. */
  readonly confPath?: string
  /** The name under which the pool appears as a queue; `condor` when left out. */
  readonly queue?: string
  /** Lines for every submit description, for example `accounting_group = grid`. */
  readonly extraLines?: readonly string[]
  /** Whether the pool holds jobs that use too much memory; false when left out. */
  readonly memoryEnforced?: boolean
  /** Whether machines have graphics processors (`request_gpus`). */
  readonly gpus?: boolean
  /** Licences, by their names as concurrency limits. */
  readonly licences?: readonly string[]
}

export function htcondorDriver(config: HtcondorConfig): BatchDriver {
  return new BatchDriver(htcondorDialect(config), config)
}

const mebibyte = 1024 * 1024
/**
 * For how long after the walltime HTCondor waits until it ends a task. The job script should have
 * ended it by then.
 */
const slackSeconds = 60
/** How long an ended job stays in the queue. It counts toward MAX_JOBS_PER_OWNER there. */
const keepSeconds = 60

export function htcondorDialect(config: HtcondorConfig): SchedulerDialect {
  const queue = config.queue ?? 'condor'
  const environment = environmentOf(config)
  return {
    kind: 'htcondor',
    title: 'HTCondor',
    queue,
    abilities: abilitiesOf(config),
    environment: { ...environment, LC_ALL: 'C' },
    submitEnvironment: environment,
    script: {
      identity: ['position=$1', 'job=$2'],
      signals: 'looked',
      reaches: 'all',
      standsBack: true,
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
      const words = `expected a job id of condor_submit, got ${result.stdout.trim().slice(0, 200)}`
      throw new SchedulerFailure('malformed', words)
    },
    refuse: (submission, capacity) => beyondNodes(submission, capacity, queue),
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
    async gone(shell, missing, signal) {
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
    readControlled(_verb, result) {
      if (result.code === 0 || isOver(result.stderr)) return undefined
      const words = result.stderr.trim().replaceAll('\n', '; ')
      if (/permission denied/i.test(words)) return { reason: 'refused', words }
      if (/ not (held|running|in a state)|already/i.test(words)) return { reason: 'state', words }
      throw failed('the command', result)
    },
    async capacity(shell, signal) {
      // The collector shows a schedd that is gone for another quarter of an hour.
      await shell.ask(
        ['condor_q', '-allusers', '-limit', '1', '-attributes', 'ClusterId', '-json'],
        signal,
      )
      const slots = await shell.ask(
        ['condor_status', '-attributes', slotAttributes, '-json'],
        signal,
      )
      const schedds = await shell.ask(
        ['condor_status', '-schedd', '-attributes', 'Name,TotalIdleJobs,TotalRunningJobs', '-json'],
        signal,
      )
      const capacity = parseCapacity(slots, schedds, queue)
      if (!capacity) throw unreadable('condor_status', slots)
      const names = config.licences ?? []
      if (names.length === 0) return capacity
      // The limits of the negotiator count, which mostly runs on another machine.
      const settings = names.map((name) => `${name.toUpperCase()}_LIMIT`)
      const argv = ['condor_config_val', '-negotiator', ...settings]
      const counts = parseSettings(settings, await shell.run({ argv }, signal))
      const missing = settings.filter((name) => !counts.has(name))
      return {
        ...capacity,
        licences: names.map((name, at) => ({ name, count: counts.get(settings[at]!) ?? 0 })),
        ...(missing.length > 0 && {
          reasons: [`HTCondor's negotiator has no ${missing.join(', ')}: these licences count 0`],
        }),
      }
    },
  }
}

function environmentOf({ confPath }: HtcondorConfig): Record<string, string> {
  return confPath === undefined ? {} : { CONDOR_CONFIG: confPath }
}

function abilitiesOf(config: HtcondorConfig): Abilities {
  return {
    arrays: true,
    hold: true,
    signal: true,
    suspend: true,
    startEstimate: false,
    accounting: true,
    memoryEnforced: config.memoryEnforced ?? false,
    walltimeEnforced: true,
    requeue: true,
    reservations: false,
    gpus: config.gpus ?? false,
    licences: (config.licences ?? []).length > 0,
    // Only the parallel universe has several machines for a job, and few pools offer it.
    nodes: false,
    chunks: false,
    accounts: true,
    seenAt: false,
  }
}

export function submitFile(
  submission: Submission,
  script: JobScript,
  config: HtcondorConfig,
): string {
  const { tag, tasks, resources } = submission
  const limit = resources.walltimeSeconds + slackSeconds
  const memoryMebibytes = Math.ceil(resources.memoryBytesPerTask / mebibyte)
  const licenses = (resources.licences ?? []).map(({ name, count }) => `${name}:${count}`)
  const gpus = resources.gpusPerTask ?? 0
  return [
    'universe = vanilla',
    'executable = /bin/sh',
    'transfer_executable = false',
    `arguments = "${argument(script.path)} $(Process) $(Cluster)"`,
    // No files are moved, so only machines that share the file system are asked for.
    'initialdir = /',
    'should_transfer_files = NO',
    'output = /dev/null',
    'error = /dev/null',
    'notification = never',
    // Jobs get the environment of this command. The engine gives it only the inherited variables.
    // They are listed by name, because pools may forbid `getenv = true` (SUBMIT_ALLOW_GETENV).
    `getenv = ${inheritedNames(submission, config).join(',')}`,
    // condor_q shows it in place of the program.
    `description = ${commentOf(submission)}`,
    `+${tagAttribute} = "${tag}"`,
    `+JobBatchName = "${jobNameOf(tag)}"`,
    `+${startsAttribute} = 1`,
    `request_cpus = ${resources.coresPerTask}`,
    ...(memoryMebibytes > 0 ? [`request_memory = ${memoryMebibytes}`] : []),
    ...(gpus > 0 ? [`request_gpus = ${gpus}`] : []),
    ...(licenses.length > 0 ? [`concurrency_limits = ${licenses.join(',')}`] : []),
    // After a task has started, no other machine is searched for. A task that waits again is lost.
    `requirements = NumJobStarts =?= undefined || NumJobStarts < ${startsAttribute}`,
    'periodic_remove = ' +
      '(JobStatus == 2' +
      ` && time() - JobCurrentStartDate - CumulativeSuspensionTime > ${limit})` +
      ` || (JobStatus == 1 && NumJobStarts =!= undefined && NumJobStarts >= ${startsAttribute})` +
      ' || (JobStatus == 5 && (HoldReasonCode =?= 34' +
      ' || (HoldReasonCode =?= 21 && HoldReasonSubCode =?= 102)))',
    'leave_in_queue = (JobStatus == 3 || JobStatus == 4)' +
      ` && time() - EnteredCurrentStatus < ${keepSeconds}`,
    ...(submission.guest ? ['priority = -100'] : []),
    ...(config.extraLines ?? []),
    ...(submission.chargeAccount ? [`accounting_group = ${submission.chargeAccount}`] : []),
    `queue ${tasks.length}`,
    '',
  ].join('\n')
}

/** A node that systemd starts as root has no USER of its own, and still sets that of an account. */
function inheritedNames({ account }: Submission, config: HtcondorConfig): string[] {
  const whose = account ? ['HOME', 'USER', 'LOGNAME', 'SHELL'] : []
  return [
    ...new Set([...Object.keys(ownEnvironment()), ...whose, ...Object.keys(environmentOf(config))]),
  ]
}

/** One argument of `arguments`: quoted for HTCondor's syntax, with macros disabled. */
function argument(word: string): string {
  const quoted = word.replaceAll("'", "''").replaceAll('"', '""').replaceAll('$', '$(DOLLAR)')
  return `'${quoted}'`
}

function constraintOf(users: readonly string[], onlyTag: string | undefined): string {
  const which =
    onlyTag === undefined ? `${tagAttribute} =!= undefined` : `${tagAttribute} == "${onlyTag}"`
  const owners = users.map((user) => `Owner == "${user.replaceAll(/["\\]/g, '')}"`)
  return `${which} && (${owners.join(' || ')})`
}

/** The whole cluster, or its jobs one by one. */
function operands({ jobId, positions }: Target): string[] {
  return positions === 'all' ? [jobId] : positions.map((position) => `${jobId}.${position}`)
}

/** Whether a command complained only of jobs that are gone. */
function isOver(stderr: string): boolean {
  const lines = stderr.split('\n').filter((line) => line.trim() !== '')
  const over = / not found|couldn't find|already marked|already (held|suspended|running)/i
  return lines.length > 0 && lines.every((line) => over.test(line))
}

function controlCommands(verb: ControlVerb, target: Target): BatchCommand[] {
  const ids = operands(target)
  const command = (program: string): BatchCommand[] => [{ argv: [program, ...ids] }]
  switch (verb.kind) {
    case 'hold':
      return command('condor_hold')
    case 'release':
      return command('condor_release')
    case 'suspend':
      return [
        ...ids.map((id) => ({ argv: ['condor_qedit', id, suspendedAttribute, 'true'] })),
        ...command('condor_suspend'),
      ]
    case 'resume':
      return command('condor_continue')
    // The permission to start again comes first. Otherwise the job's own policy would remove it.
    case 'requeue':
      return [
        ...ids.map((id) => ({ argv: ['condor_qedit', id, startsAttribute, '1000000'] })),
        ...command('condor_vacate_job'),
      ]
    case 'signal':
      return []
  }
}
