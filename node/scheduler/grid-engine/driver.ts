// Implements the Grid Engine dialect: one qsub per tranche, one qstat for all tasks, qacct for
// tasks that qstat no longer reports, and qdel, qhold, qrls and qmod. Developed against Son of Grid
// Engine 8.1.9.

import { ok, refuse } from '../../../protocol/base/outcome.ts'
import { selectorValues } from '../../../protocol/rules/jobs/platform/node-selectors.ts'
import { withAccount } from '../batch/charge-account.ts'
import type { BatchCommand, JobRequest, SchedulerDialect, Target } from '../batch/dialect.ts'
import type { BatchConfig, BatchDriver } from '../batch/driver.ts'
import { formatIndexes } from '../batch/indexes.ts'
import { jobNameOf, ownerText, type ScriptDialect } from '../batch/job-script.ts'
import { checkNodeLimits, queueOf } from '../batch/limits.ts'
import { posixTime } from '../batch/rentals/timing.ts'
import { routedDriver } from '../batch/routed-dialect.ts'
import { failed, unreadable } from '../batch/shell.ts'
import type { Capacity } from '../capacity.ts'
import {
  SchedulerFailure,
  type Abilities,
  type ControlAction,
  type Submission,
  type SubmitRefusal,
} from '../driver.ts'
import type { RunResult } from '../processes/exec.ts'
import { parseGpus } from './gpus.ts'
import {
  isUnreachable,
  parseAccounting,
  parseJobIds,
  parseJobs,
  parseQueues,
  parseReasons,
  parseSubmitted,
  queueResources,
  refusalOf,
} from './output.ts'
import { gridEngineReservations } from './reservations.ts'

export interface GridEngineConfig extends BatchConfig {
  /** Comma-separated default queues. If omitted, Grid Engine selects the queue. */
  readonly queue?: string
  /**
   * Parallel environment that allocates all slots of a task on one host (`$pe_slots`). Without it,
   * tasks are limited to one core.
   */
  readonly parallelEnvironment?: string
  /**
   * Complex for memory requests, such as `h_vmem` or `mem_free`. Default: none. Requests are per
   * slot unless the complex is listed in `perJobComplexes`.
   */
  readonly memoryComplex?: string
  /** Complex that counts GPUs. */
  readonly gpuComplex?: string
  /** Complexes that count licenses. Each license is named after its complex. */
  readonly licenceComplexes?: readonly string[]
  /** Complexes with `consumable JOB`, which are not multiplied by the slots of a task. */
  readonly perJobComplexes?: readonly string[]
  /** Appended unchanged to every qsub command, for example `-P`, `grid`. */
  readonly extraArguments?: readonly string[]
  /**
   * Whether Grid Engine reports that it killed a task for exceeding its memory limit. Default:
   * false.
   */
  readonly memoryEnforced?: boolean
}

const gridEngineScript: ScriptDialect = {
  identity: [
    'case ${SGE_TASK_ID:-undefined} in undefined) position=0 ;;',
    '*) position=$((SGE_TASK_ID - 1)) ;; esac',
    'job=$JOB_ID',
  ],
  printNode: 'echo "$HOSTNAME"',
  // qdel kills and qmod stops only the process group of the script, unless the site has set
  // ENABLE_ADDGRP_KILL.
  signals: 'looked',
  reaches: 'group',
  // 99 requeues a job, 100 puts it into an error state (sge_shepherd(8)).
  requeueCode: 99,
  reservedCodes: [99, 100],
}

const graceSecondsDefault = 10
/** Margin between the script's time limit and that of Grid Engine, which kills immediately. */
const marginSeconds = 10

export function gridEngineDriver(config: GridEngineConfig): BatchDriver {
  return routedDriver(config, { queue: config.queue, queues: 'list' }, (queue, route) =>
    gridEngineDialect({
      ...config,
      ...(queue !== undefined && { queue }),
      extraArguments: [...(config.extraArguments ?? []), ...(route?.arguments ?? [])],
    }),
  )
}

export function gridEngineDialect(config: GridEngineConfig): SchedulerDialect {
  // Grid Engine has no grace period at its time limit, so that limit must expire after the
  // script's.
  const afterSeconds = (config.graceSeconds ?? graceSecondsDefault) + marginSeconds
  return {
    kind: 'grid-engine',
    title: 'Grid Engine',
    queue: config.queue,
    abilities: abilitiesOf(config),
    environment: { LC_ALL: 'C', TZ: 'UTC0' },
    script: gridEngineScript,
    defersJobs: true,
    reservations: gridEngineReservations(config, (one) => reservedResources(one, config), failure),
    submit: (submission, script) => ({
      argv: ['qsub', ...submitArguments(submission, config, afterSeconds)],
      input: script.text,
    }),
    readSubmitted(result) {
      const jobId = result.code === 0 ? parseSubmitted(result.stdout) : undefined
      if (jobId !== undefined) return ok({ jobId })
      const refusal = result.code === 0 ? undefined : refusalOf(result.stderr || result.stdout)
      if (refusal) return refuse(refusal)
      throw failure('qsub', result)
    },
    refuse: (submission, capacity) =>
      checkRequest(submission, config) ?? checkNodeLimits(submission, capacity, config.queue),
    accountJobs: {
      list: (user) => ['qstat', '-xml', '-s', 'prs', '-u', user],
      read: (result) => requireParsed('qstat', result, parseJobIds),
      cancelProgram: 'qdel',
    },
    query: ({ users }) => ({ argv: ['qstat', '-xml', '-s', 'prs', '-u', users.join(',')] }),
    readRows: (result) => requireParsed('qstat', result, parseJobs),
    async queryAccounting(shell, _missing, signal) {
      // Query all gridnode jobs with one command: -j accepts a pattern, but not a list of IDs.
      const result = await shell.run({ argv: ['qacct', '-d', '30', '-j', 'gn-*'] }, signal)
      return result.code === 0 ? parseAccounting(result.stdout) : []
    },
    async reasons(shell, jobIds, signal) {
      const result = await shell.run({ argv: ['qstat', '-j', jobIds.join(',')] }, signal)
      return parseReasons(result.stdout)
    },
    cancel: (target) => [{ argv: ['qdel', ...namesOf(target)] }],
    readCancelled(result) {
      const settled = /(has deleted|for deletion|does not exist|already in deletion)/
      const lines = `${result.stdout}\n${result.stderr}`.trim().split('\n')
      if (result.code === 0 || lines.every((line) => settled.test(line))) return
      throw failure('qdel', result)
    },
    control: controlCommands,
    // Without a reservation, smaller jobs overtake a job of any priority.
    promote: ({ jobId }, localArgv) => [
      ...(localArgv.includes('-R') ? [] : [{ argv: ['qalter', '-R', 'y', jobId] }]),
      ...(localArgv.includes('-p')
        ? []
        : [{ argv: ['qalter', '-p', '0', jobId], asDaemon: true as const }]),
    ],
    readControlled({ kind }, result) {
      const words = `${result.stdout}\n${result.stderr}`.trim()
      if (isUnreachable(words) && result.code !== 0) throw failure(kind, result)
      if (/is already|modified hold/.test(words)) return undefined
      if (/does not exist/.test(words)) return undefined
      // qmod exits with 0 even if it had no effect.
      if (
        result.code !== 0 ||
        /denied|not restartable|can not be applied|no permission/i.test(words)
      )
        return { reason: 'refused', words }
      return undefined
    },
    async capacity(shell, signal) {
      const { gpuComplex: name } = config
      const shown =
        name === undefined ? ['-F', queueResources] : ['-r', '-F', `${queueResources},${name}`]
      const argv = ['qstat', '-f', ...shown, '-u', '*', '-xml']
      const result = await shell.run({ argv }, signal)
      const seen = requireParsed('qstat', result, (text) => parseQueues(text, config.queue))
      const gpus =
        name !== undefined &&
        parseGpus(
          result.stdout,
          {
            name,
            isPerJob: config.perJobComplexes?.includes(name) ?? false,
          },
          config.queue,
        )
      return offered({ ...seen, ...gpus }, config, afterSeconds)
    },
  }
}

function abilitiesOf(config: GridEngineConfig): Abilities {
  return {
    hold: true,
    signal: true,
    suspend: true,
    accounting: true,
    memoryEnforced: config.memoryEnforced ?? false,
    requeue: true,
    reservations: true,
    gpus: config.gpuComplex !== undefined,
    licences: (config.licenceComplexes ?? []).length > 0,
    nodes: false,
    chunks: false,
    accounts: true,
    seenAt: false,
  }
}

/**
 * Complexes that are load values in a default installation. If a job requests any of them, `-w e`
 * finds no suitable queue.
 */
const loadValues = ['mem_free', 'mem_total', 'virtual_free', 'virtual_total', 'swap_free']

/**
 * Builds the qsub arguments. With `-w e`, a job that no queue can run is rejected instead of
 * remaining pending indefinitely.
 */
/** A job can have only one request for the host name. */
function exclusionOf({ excludedNodes }: JobRequest['resources'], selected: string[]): string[] {
  if (!excludedNodes || selected.some((one) => /^h(ostname)?=/.test(one))) return []
  return [`h=!(${excludedNodes.join('|')})`]
}

function submitArguments(
  submission: JobRequest,
  config: GridEngineConfig,
  afterSeconds: number,
): string[] {
  const { tag, tasks, resources, beginsEpochMs, reservationId } = submission
  const cores = resources.coresPerTask
  const queue = queueOf(submission, config.queue)
  const requested = requests(submission, config, afterSeconds)
  const selected = [
    ...selectorValues(resources.nodeSelectors, 'complex'),
    ...(submission.route?.constraint?.split(',') ?? []),
  ]
  // Any complex that a script selects may be a load value, except for the host name.
  const hasLoadValue =
    requested.some(([name]) => loadValues.includes(name)) ||
    selected.some((one) => !/^h(ostname)?=/.test(one))
  const { parallelEnvironment } = config
  return [
    '-terse',
    '-N',
    jobNameOf(tag),
    '-S',
    '/bin/sh',
    '-b',
    'n',
    // Disable directives, because the script contains a user's command.
    '-C',
    '',
    '-o',
    '/dev/null',
    '-e',
    '/dev/null',
    '-wd',
    '/',
    '-m',
    'n',
    '-w',
    hasLoadValue ? 'n' : 'e',
    // An automatic rerun would execute a task twice under one contract.
    '-r',
    'n',
    '-l',
    [
      ...selected,
      ...exclusionOf(resources, selected),
      ...requested.map(([name, value]) => `${name}=${value}`),
    ].join(','),
    ...(cores > 1 && parallelEnvironment !== undefined
      ? ['-pe', parallelEnvironment, String(cores), '-R', 'y']
      : []),
    ...(queue === undefined ? [] : ['-q', queue]),
    ...(beginsEpochMs === undefined ? [] : ['-a', posixTime(beginsEpochMs)]),
    ...(reservationId === undefined ? [] : ['-ar', reservationId]),
    // `qstat -j` shows the owner as the job's context.
    ...(submission.owner ? ['-ac', `owner=${ownerText(submission.owner)}`] : []),
    ...(submission.guest ? ['-p', '-100'] : []),
    ...(tasks.length > 1 ? ['-t', `1-${tasks.length}`] : []),
    ...withAccount(config.extraArguments, '-A', submission),
  ]
}

/**
 * Builds the qrsub options for the resources of all tasks. A job can use only the queues and
 * consumables that its reservation has, including those in the configured arguments.
 */
function reservedResources(submission: Submission, config: GridEngineConfig): string[] {
  const { parallelEnvironment, extraArguments = [] } = config
  const slots = submission.tasks.length * submission.resources.coresPerTask
  const queue = queueOf(submission, config.queue)
  const consumed = requests(submission, config, 0).filter(
    ([name]) => name !== 'h_rt' && !loadValues.includes(name),
  )
  return [
    ...consumed.flatMap(([name, value]) => ['-l', `${name}=${value}`]),
    ...(slots > 1 && parallelEnvironment !== undefined
      ? ['-pe', parallelEnvironment, String(slots)]
      : []),
    ...(queue === undefined ? [] : ['-q', queue]),
    ...extraArguments.flatMap((option, at) =>
      option === '-q' || option === '-l' ? extraArguments.slice(at, at + 2) : [],
    ),
  ]
}

function requests(
  { resources }: Submission,
  config: GridEngineConfig,
  afterSeconds: number,
): [complex: string, value: string][] {
  const { coresPerTask, memoryBytesPerTask, gpusPerTask = 0, licences = [] } = resources
  const perTask = (complex: string, amount: number): number =>
    config.perJobComplexes?.includes(complex) ? amount : Math.ceil(amount / coresPerTask)
  const found: [string, string][] = [['h_rt', String(resources.walltimeSeconds + afterSeconds)]]
  const { memoryComplex, gpuComplex } = config
  if (memoryComplex !== undefined && memoryBytesPerTask > 0) {
    const kibibytes = perTask(memoryComplex, Math.ceil(memoryBytesPerTask / 1024))
    found.push([memoryComplex, `${kibibytes}K`])
  }
  if (gpuComplex !== undefined && gpusPerTask > 0) {
    found.push([gpuComplex, String(perTask(gpuComplex, gpusPerTask))])
  }
  for (const { name, count } of licences) found.push([name, String(perTask(name, count))])
  return found
}

/** Rejects a request that Grid Engine would misinterpret or ignore. */
function checkRequest(
  { resources }: Submission,
  config: GridEngineConfig,
): SubmitRefusal | undefined {
  const { coresPerTask, gpusPerTask = 0, licences = [], chunks } = resources
  const counted = [config.memoryComplex, config.gpuComplex, ...(config.licenceComplexes ?? [])]
  const consumed = selectorValues(resources.nodeSelectors, 'complex').find((one) =>
    counted.includes(one.split('=', 1)[0]),
  )
  if (consumed !== undefined) {
    return { reason: 'refused', words: `-l ${consumed} requests a consumable, not a kind of node` }
  }
  const reject = (words: string): SubmitRefusal => ({ reason: 'tooLarge', words })
  if (coresPerTask > 1 && config.parallelEnvironment === undefined) {
    return reject(
      `cannot allocate ${coresPerTask} cores per task: no parallel environment is configured, ` +
        'so the limit is 1',
    )
  }
  if (chunks && chunks.reduce((sum, chunk) => sum + chunk.nodes, 0) > 1) {
    return reject('the Grid Engine driver does not support multi-node tasks')
  }
  const isIndivisible = (complex: string, amount: number): boolean =>
    !(config.perJobComplexes ?? []).includes(complex) && amount % coresPerTask !== 0
  if (gpusPerTask > 0) {
    const { gpuComplex } = config
    if (gpuComplex === undefined) return reject('no GPU complex is configured')
    if (isIndivisible(gpuComplex, gpusPerTask)) {
      return reject(
        `cannot request ${gpusPerTask} ${gpuComplex} for ${coresPerTask} cores: the complex is ` +
          'counted per slot; request a multiple of the core count',
      )
    }
  }
  for (const { name, count } of licences) {
    if (!(config.licenceComplexes ?? []).includes(name))
      return reject(`no complex is configured for license ${name}`)
    if (isIndivisible(name, count)) {
      return reject(
        `cannot request ${count} ${name} for ${coresPerTask} cores: the complex is counted per ` +
          'slot; request a multiple of the core count',
      )
    }
  }
  return undefined
}

function offered(seen: Capacity, config: GridEngineConfig, afterSeconds: number): Capacity {
  const cores = config.parallelEnvironment === undefined ? 1 : Number.MAX_SAFE_INTEGER
  return {
    ...seen,
    queues: seen.queues.map((queue) => ({
      ...queue,
      walltimeSecondsMax: Math.max(0, queue.walltimeSecondsMax - afterSeconds),
      coresPerNodeMax: Math.min(queue.coresPerNodeMax, cores),
    })),
  }
}

/** Formats the job operands: `12`, or `12.1-3 12.7`. Array task IDs start at 1. */
function namesOf({ jobId, tasks, positions }: Target): string[] {
  if (positions === 'all' || tasks === 1) return [jobId]
  return formatIndexes(positions.map((position) => position + 1))
    .split(',')
    .map((range) => `${jobId}.${range}`)
}

function controlCommands(action: ControlAction, target: Target): BatchCommand[] {
  const names = namesOf(target)
  switch (action.kind) {
    case 'hold':
      return [{ argv: ['qhold', ...names] }]
    case 'release':
      return [{ argv: ['qrls', ...names] }]
    case 'suspend':
      return [{ argv: ['qmod', '-sj', ...names] }]
    case 'resume':
      return [{ argv: ['qmod', '-usj', ...names] }]
    // The job script handles signals and requeues; see batch/job-script.ts.
    default:
      return []
  }
}

function requireParsed<Read>(
  program: string,
  result: RunResult,
  read: (text: string) => Read | undefined,
): Read {
  if (result.code !== 0) throw failure(program, result)
  const found = read(result.stdout)
  if (found === undefined) throw unreadable(program, result.stdout)
  return found
}

function failure(program: string, result: RunResult): SchedulerFailure {
  const plain = failed(program, result)
  if (!isUnreachable(`${result.stderr}\n${result.stdout}`)) return plain
  return new SchedulerFailure('unreachable', plain.message)
}
