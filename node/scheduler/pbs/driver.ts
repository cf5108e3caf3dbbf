// Implements the OpenPBS and PBS Pro dialect: one qsub per tranche, one qstat for all tasks, and
// qdel, qhold, qrls, qsig, qrerun and pbsnodes. Based on the OpenPBS 23.06 source code. Requires
// the JSON output and `qstat -E` of PBS Pro 18.1.
//
// The job ID is the sequence number without the server name; array IDs have brackets. The query
// returns finished jobs only if the server retains history (job_history_enable). Otherwise the
// records of the job scripts are used.

import { ok, refuse } from '../../../protocol/base/outcome.ts'
import { mebibyte } from '../../../protocol/base/units.ts'
import { selectorValues } from '../../../protocol/rules/jobs/platform/node-selectors.ts'
import { jobIdLines } from '../batch/account-jobs.ts'
import { withAccount } from '../batch/charge-account.ts'
import type {
  BatchCommand,
  BatchRow,
  BatchShell,
  JobRequest,
  KnownJob,
  SchedulerDialect,
  Target,
} from '../batch/dialect.ts'
import type { BatchConfig, BatchDriver } from '../batch/driver.ts'
import { formatIndexes } from '../batch/indexes.ts'
import { jobNameOf, ownerText } from '../batch/job-script.ts'
import { checkNodeLimits, defaultQueue, queueOf } from '../batch/limits.ts'
import { queueReasons } from '../batch/queue-reasons.ts'
import { posixTime } from '../batch/rentals/timing.ts'
import { routedDriver } from '../batch/routed-dialect.ts'
import { failed, requireSuccess, unreadable } from '../batch/shell.ts'
import { commonNode, type Capacity } from '../capacity.ts'
import {
  chunksOf,
  SchedulerFailure,
  type Abilities,
  type ControlAction,
  type ControlRefusal,
  type Submission,
} from '../driver.ts'
import type { RunResult } from '../processes/exec.ts'
import {
  executionQueues,
  isOver,
  parseId,
  parsePbsJson,
  pbsQueues,
  pbsRefusal,
  pbsRows,
  queueCapacity,
  resourceAt,
  textAt,
  type Attributes,
  type PbsJob,
  type PbsNode,
  type PbsQueue,
} from './output.ts'
import { pbsNodes } from './vnodes.ts'

export interface PbsConfig extends BatchConfig {
  /** Default queue. If omitted, the server's default queue is used. */
  readonly queue?: string
  /** Appended unchanged to every qsub command, for example `-A`, `grid`. */
  readonly extraArguments?: readonly string[]
  /** Whether the site kills jobs that exceed their memory limit. Default: false. */
  readonly memoryEnforced?: boolean
  /**
   * Whether the daemon's user is a PBS operator or manager, which is required to suspend and
   * requeue jobs. Default: false.
   */
  readonly operator?: boolean
  /** Whether GPUs are configured as `ngpus` (Torque: `gpus`). */
  readonly gpus?: boolean
  /** Licenses, named after their server resources. Not supported on Torque. */
  readonly licences?: readonly string[]
}

export function pbsDriver(config: PbsConfig): BatchDriver {
  return routedDriver(config, { queue: config.queue, queues: 'single' }, (queue, route) =>
    pbsDialect({
      ...config,
      ...(queue !== undefined && { queue }),
      extraArguments: [...(config.extraArguments ?? []), ...(route?.arguments ?? [])],
    }),
  )
}

export function pbsDialect(config: PbsConfig): SchedulerDialect {
  // Whether the server retains finished jobs, as of the last `capacity` call. If it does not,
  // `qstat -x` returns no jobs at all.
  let history = false
  return {
    ...pbsCommon(config),
    kind: 'pbs',
    title: 'PBS',
    abilities: { ...pbsAbilities(config), chunks: true },
    script: {
      identity: ['position=${PBS_ARRAY_INDEX:-0}', 'job=${PBS_JOBID%%[!0-9]*}'],
      signals: 'looked',
      reaches: 'all',
      suspendsForLocalJobs: true,
      limitsSession: true,
    },
    submit: (submission, script) => ({
      argv: ['qsub', ...submitArguments(submission, config)],
      input: script.text,
    }),
    query: ({ jobs }) => ({
      argv: ['qstat', ...(history ? ['-x'] : []), ...statusArguments, ...jobs.map(idOf)],
    }),
    readRows,
    async queryAccounting(shell, missing, signal) {
      const argv = ['qstat', '-x', ...statusArguments, ...missing.map(idOf)]
      const result = await shell.run({ argv }, signal)
      return /not configured to maintain/i.test(result.stderr) ? [] : readRows(result)
    },
    // Pass one range per command. Given several ranges of one array, the 23.06 server deletes only
    // some and reports success, or crashes.
    cancel: (target) => operands(target).map((range) => ({ argv: ['qdel', range] })),
    capacity: async (shell, signal) => {
      const nodes = await section(shell, ['pbsnodes', '-a', '-v', '-F', 'json'], 'nodes', signal)
      const queues = await section(shell, ['qstat', '-Q', '-f', '-F', 'json'], 'Queue', signal)
      const [server] = await section(shell, ['qstat', '-B', '-f', '-F', 'json'], 'Server', signal)
      const attributes: Attributes = server?.attributes ?? new Map<string, string>()
      history = /^true$/i.test(textAt(attributes, 'job_history_enable') ?? '')
      const count = (name: string): string | undefined =>
        resourceAt(attributes, 'resources_available', name)
      const names = config.licences ?? []
      const queue =
        config.queue ?? defaultQueue(textAt(attributes, 'default_queue'), config.extraArguments)
      const seen = pbsCapacity(pbsNodes(nodes), pbsQueues(queues), queue)
      const missing = names.filter((name) => count(name) === undefined)
      const reasons = [
        ...(seen.reasons ?? []),
        ...(missing.length === 0
          ? []
          : [
              `the PBS server has no resource ${missing.join(', ')}; these licenses are counted as 0`,
            ]),
      ]
      return {
        ...seen,
        licences: names.map((name) => ({ name, count: Number(count(name) ?? 0) })),
        ...(reasons.length > 0 && { reasons }),
      }
    },
  }
}

/** Requests JSON output that includes subjobs, in a single server request. */
const statusArguments = ['-t', '-E', '-f', '-F', 'json']

/** Returns the parts of the dialect that OpenPBS and Torque share. */
export function pbsCommon(
  config: PbsConfig,
): Pick<
  SchedulerDialect,
  | 'environment'
  | 'queue'
  | 'defersJobs'
  | 'readSubmitted'
  | 'find'
  | 'accountJobs'
  | 'readCancelled'
  | 'control'
  | 'promote'
  | 'readControlled'
  | 'refuse'
> {
  return {
    queue: config.queue,
    defersJobs: true,
    environment: { LC_ALL: 'C', TZ: 'UTC' },
    readSubmitted(result) {
      if (result.code !== 0) {
        const refusal = pbsRefusal(result.stderr)
        if (refusal) return refuse(refusal)
        throw failed('qsub', result)
      }
      const jobId = parseId(result.stdout.trim())?.number
      if (jobId !== undefined) return ok({ jobId })
      const message = `no job ID in the output of qsub: ${result.stdout.trim().slice(0, 200)}`
      throw new SchedulerFailure('malformed', message)
    },
    // PBS accepts requests that no node can satisfy and leaves them pending.
    refuse: (submission, capacity) => checkNodeLimits(submission, capacity, config.queue),
    accountJobs: {
      list: (user) => ['qselect', '-u', user],
      read: (result) => jobIdLines(requireSuccess('qselect', result)),
      cancelProgram: 'qdel',
    },
    async find(shell, { tag, users }, signal) {
      const argv = ['qselect', '-u', users.join(','), '-N', jobNameOf(tag)]
      const text = await shell.output(argv, signal)
      const numbers = new Set(text.split('\n').flatMap((line) => parseId(line)?.number ?? []))
      return [...numbers].toSorted((a, b) => Number(a) - Number(b))
    },
    readCancelled(result) {
      if (result.code === 0 || isOver(result.stderr)) return
      throw failed('qdel', result)
    },
    promote: (target, localArgv) => promotion([idOf(target)], localArgv),
    control(action, target) {
      // Arrays are held and released as a unit, and running subjobs continue. PBS rejects holds on
      // individual subjobs.
      const held = target.allApplicable ? [idOf(target)] : operands(target)
      return controlCommands(action, { held, running: operands(target) })
    },
    readControlled,
  }
}

export function pbsAbilities(config: PbsConfig): Abilities {
  const operator = config.operator ?? false
  return {
    hold: true,
    signal: true,
    suspend: operator,
    accounting: true,
    memoryEnforced: config.memoryEnforced ?? false,
    requeue: operator,
    reservations: false,
    gpus: config.gpus ?? false,
    licences: (config.licences ?? []).length > 0,
    nodes: true,
    chunks: false,
    accounts: true,
    seenAt: false,
  }
}

export function submitArguments(submission: JobRequest, config: PbsConfig): string[] {
  const { tag, tasks, resources } = submission
  const queue = queueOf(submission, config.queue)
  const licenses = (resources.licences ?? []).flatMap(({ name, count }) => [
    '-l',
    `${name}=${count}`,
  ])
  const select = selectOf(submission)
  return [
    '-N',
    jobNameOf(tag),
    '-S',
    '/bin/sh',
    '-o',
    '/dev/null',
    '-e',
    '/dev/null',
    '-m',
    'n',
    // Jobs inherit the environment of this command, which contains only the inherited variables.
    '-V',
    ...ownerArguments(submission),
    // An automatic rerun would execute a task twice. However, PBS requires `-r y` for arrays and
    // for an operator's qrerun. In those cases the start record prevents a second run.
    '-r',
    tasks.length > 1 || config.operator ? 'y' : 'n',
    '-l',
    `select=${select}`,
    ...(select.includes('+') || !select.startsWith('1:') ? ['-l', 'place=scatter'] : []),
    '-l',
    `walltime=${resources.walltimeSeconds}`,
    ...licenses,
    ...(queue === undefined ? [] : ['-q', queue]),
    ...beginArguments(submission),
    ...(submission.guest ? ['-p', '-100'] : []),
    ...(tasks.length > 1 ? ['-J', `0-${tasks.length - 1}`] : []),
    ...withAccount(config.extraArguments, '-A', submission),
  ]
}

export function beginArguments({ beginsEpochMs }: JobRequest): string[] {
  return beginsEpochMs === undefined ? [] : ['-a', posixTime(beginsEpochMs)]
}

/**
 * Makes the job's owner visible in `qstat -f`. The job comment belongs to the scheduler, and only
 * operators may set it.
 */
export function ownerArguments({ owner }: Submission): string[] {
  return owner ? ['-v', `GRIDNODE_OWNER=${ownerText(owner).replaceAll(' ', '_')}`] : []
}

/**
 * Builds the select statement. In a multi-node job, each node gets the number of MPI slots in
 * `listed` (`NODESxSLOTS` for each chunk), or one per core by default. MPI implementations number
 * the nodes by these slots.
 */
function selectOf({ resources, route }: JobRequest): string {
  const { slots = [] } = resources
  const chunks = chunksOf(resources)
  const isListed =
    slots.length === chunks.length && slots.every(({ nodes }, at) => nodes === chunks[at]!.nodes)
  const isOne = chunks.length === 1 && chunks[0]!.nodes === 1
  return chunks
    .map(({ nodes, coresPerNode, memoryBytesPerNode, gpusPerNode }, at) =>
      [
        String(nodes),
        `ncpus=${coresPerNode}`,
        ...(memoryBytesPerNode > 0 ? [`mem=${Math.ceil(memoryBytesPerNode / mebibyte)}mb`] : []),
        ...(gpusPerNode > 0 ? [`ngpus=${gpusPerNode}`] : []),
        ...(isOne ? [] : [`mpiprocs=${isListed ? slots[at]!.processes : coresPerNode}`]),
        ...selectorValues(resources.nodeSelectors, 'chunk', 'resource'),
        ...(route?.constraint === undefined ? [] : [route.constraint]),
      ].join(':'),
    )
    .join('+')
}

export function idOf({ jobId, tasks }: KnownJob): string {
  return tasks > 1 ? `${jobId}[]` : jobId
}

/** Returns the ID of the entire job, or ranges of its subjobs. */
function operands(target: Target): string[] {
  const { jobId, tasks, positions } = target
  if (positions === 'all' || tasks === 1) return [idOf(target)]
  return formatIndexes(positions)
    .split(',')
    .map((range) => `${jobId}[${range}]`)
}

function readRows(result: RunResult): BatchRow[] {
  // Errors about unknown and finished jobs are a valid response. With -E, they occur only if they
  // apply to all requested jobs.
  if (result.code !== 0 && !isOver(result.stderr)) throw failed('qstat', result)
  const jobs = parsePbsJson(result.stdout, 'Jobs')
  const rows = jobs && pbsRows(jobs)
  if (!rows) throw unreadable('qstat', result.stdout)
  return rows
}

export function promotion(ids: readonly string[], localArgv: readonly string[]): BatchCommand[] {
  return localArgv.some((word) => word.startsWith('-p'))
    ? []
    : [{ argv: ['qalter', '-p', '0', ...ids] }]
}

/**
 * `held` has the operands of qhold and qrls, and `running` those of the other commands, which need
 * the operator privileges that a job account lacks.
 */
export function controlCommands(
  action: ControlAction,
  { held, running }: Record<'held' | 'running', string[]>,
): BatchCommand[] {
  switch (action.kind) {
    case 'hold':
      return [{ argv: ['qhold', '-h', 'u', ...held] }]
    case 'release':
      return [{ argv: ['qrls', '-h', 'u', ...held] }]
    case 'suspend':
      return [{ argv: ['qsig', '-s', 'suspend', ...running], asDaemon: true }]
    case 'resume':
      return [{ argv: ['qsig', '-s', 'resume', ...running], asDaemon: true }]
    case 'requeue':
      return [{ argv: ['qrerun', ...running], asDaemon: true }]
    case 'signal':
      return []
  }
}

function readControlled({ kind }: ControlAction, result: RunResult): ControlRefusal | undefined {
  const words = result.stderr.trim().replaceAll('\n', '; ')
  if (result.code === 0) return undefined
  if ((kind === 'hold' || kind === 'release') && /invalid request/i.test(words)) {
    return { reason: 'unable', words: `${words}; PBS can ${kind} only an entire array` }
  }
  if (/unauthori[sz]ed|not rerunnable|permission/i.test(words)) return { reason: 'refused', words }
  if (/invalid for state|invalid request/i.test(words)) return { reason: 'state', words }
  if (isOver(result.stderr)) return undefined
  throw failed('the command', result)
}

async function section(
  shell: BatchShell,
  argv: readonly string[],
  name: string,
  signal: AbortSignal,
): Promise<PbsJob[]> {
  const text = await shell.output(argv, signal)
  const found = parsePbsJson(text, name)
  if (!found) throw unreadable(argv[0] ?? '', text)
  return found
}

/** Computes the capacity of the cluster. `only` excludes all other queues. */
export function pbsCapacity(
  nodes: readonly PbsNode[],
  queues: readonly PbsQueue[],
  only: string | undefined,
): Capacity {
  const usable = nodes.filter((node) => node.usable)
  const sum = (of: (node: PbsNode) => number): number =>
    usable.reduce((total, node) => total + of(node), 0)
  const reasons = queueReasons('PBS', only, queues)
  const named = queues.find((queue) => queue.name === only)
  if (named?.fromRouteOnly) reasons.push(`PBS queue ${only} accepts jobs only from a routing queue`)
  if (named?.usable && executionQueues(named, queues).length === 0) {
    reasons.push(`PBS queue ${only} does not route to any usable execution queue`)
  }
  return {
    ...(reasons.length > 0 && { reasons }),
    coresTotal: sum((node) => node.cores),
    coresFree: sum((node) => Math.max(0, node.cores - node.coresBusy)),
    memoryBytesTotal: sum((node) => node.memoryBytes),
    memoryBytesFree: sum((node) => Math.max(0, node.memoryBytes - node.memoryBytesBusy)),
    nodesTotal: usable.length,
    ...commonNode(usable),
    gpusTotal: sum((node) => node.gpus),
    gpusFree: sum((node) => Math.max(0, node.gpus - node.gpusBusy)),
    tasksQueued: queues.reduce((total, queue) => total + queue.queued, 0),
    tasksRunning: new Set(nodes.flatMap((node) => node.jobs)).size,
    queues: queues
      .filter(
        (queue) =>
          queue.usable && !queue.fromRouteOnly && (only === undefined || queue.name === only),
      )
      .map((queue) => queueCapacity(queue, nodes, queues)),
  }
}
