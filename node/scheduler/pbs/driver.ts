// Runs tasks on OpenPBS and PBS Pro by their commands: one qsub for a tranche, one qstat for all
// tasks, qdel, qhold, qrls, qsig, qrerun, pbsnodes. Written against the sources of OpenPBS 23.06;
// needs the JSON and `qstat -E` of PBS Pro 18.1.
//
// A job's id is its sequence number, without the server's name; that of an array has brackets.
// Ended jobs are in the query only where the server keeps history (job_history_enable). Elsewhere
// the records of the job scripts are used.

import { ok, refuse } from '../../../protocol/base/outcome.ts'
import { withAccount } from '../batch/charge-account.ts'
import type {
  BatchCommand,
  BatchRow,
  BatchShell,
  KnownJob,
  SchedulerDialect,
  Target,
} from '../batch/dialect.ts'
import { BatchDriver, type BatchConfig } from '../batch/driver.ts'
import { formatIndexes } from '../batch/indexes.ts'
import { jobNameOf, ownerText } from '../batch/job-script.ts'
import { beyondNodes, defaultQueue } from '../batch/limits.ts'
import { queueReasons } from '../batch/queue-reasons.ts'
import { failed, unreadable } from '../batch/shell.ts'
import {
  commonNode,
  SchedulerFailure,
  type Abilities,
  type Capacity,
  type ControlRefusal,
  type ControlVerb,
  type Submission,
} from '../driver.ts'
import type { RunResult } from '../processes/exec.ts'
import {
  parseId,
  parsePbsJson,
  pbsNodes,
  pbsQueues,
  pbsRefusal,
  pbsRows,
  queueCapacity,
  resourceAt,
  runningQueues,
  textAt,
  type Attributes,
  type PbsJob,
  type PbsNode,
  type PbsQueue,
} from './output.ts'

export interface PbsConfig extends BatchConfig {
  /** The server's name; that of `pbs.conf` when left out. */
  readonly server?: string
  /** The queue for tasks that name none; the server's default queue when left out. */
  readonly queue?: string
  /** Added to every qsub as they are, for example `-A`, `grid`. */
  readonly extraArguments?: readonly string[]
  /** Whether the site ends jobs that use too much memory; false when left out. */
  readonly memoryEnforced?: boolean
  /**
   * Whether the node's user is an operator or manager of the server, who may suspend and requeue;
   * false when left out.
   */
  readonly operator?: boolean
  /** Whether graphics processors are configured as `ngpus` (Torque: `gpus`). */
  readonly gpus?: boolean
  /** Licences, by their names as resources of the server; not for Torque. */
  readonly licences?: readonly string[]
}

export function pbsDriver(config: PbsConfig): BatchDriver {
  const forQueue = (queue: string): SchedulerDialect => pbsDialect({ ...config, queue })
  return new BatchDriver(pbsDialect(config), config, forQueue)
}

const mebibyte = 1024 * 1024

export function pbsDialect(config: PbsConfig): SchedulerDialect {
  // Whether the server keeps ended jobs, as `capacity` saw it last. If it keeps none and is asked
  // for them, qstat shows no job at all.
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
      standsBack: true,
    },
    submit: (submission, script) => ({
      argv: ['qsub', ...submitArguments(submission, config)],
      input: script.text,
    }),
    query: ({ jobs }) => ({
      argv: ['qstat', ...(history ? ['-x'] : []), ...statusWords, ...jobs.map(idOf)],
    }),
    readRows,
    async gone(shell, missing, signal) {
      const argv = ['qstat', '-x', ...statusWords, ...missing.map(idOf)]
      const result = await shell.run({ argv }, signal)
      return /not configured to maintain/i.test(result.stderr) ? [] : readRows(result)
    },
    // One range for each command. With several of one array, the server of 23.06 deletes only some
    // and reports success, or it crashes.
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
          : [`PBS's server has no resource ${missing.join(', ')}: these licences count 0`]),
      ]
      return {
        ...seen,
        licences: names.map((name) => ({ name, count: Number(count(name) ?? 0) })),
        ...(reasons.length > 0 && { reasons }),
      }
    },
  }
}

/** Includes subjobs, in one request to the server, as JSON. */
const statusWords = ['-t', '-E', '-f', '-F', 'json']

/** The parts that OpenPBS and Torque share. */
export function pbsCommon(
  config: PbsConfig,
): Pick<
  SchedulerDialect,
  | 'environment'
  | 'submitEnvironment'
  | 'queue'
  | 'readSubmitted'
  | 'find'
  | 'readCancelled'
  | 'control'
  | 'readControlled'
  | 'refuse'
> {
  const submitEnvironment: Record<string, string> =
    config.server === undefined ? {} : { PBS_SERVER: config.server, PBS_DEFAULT: config.server }
  return {
    queue: config.queue,
    environment: { ...submitEnvironment, LC_ALL: 'C', TZ: 'UTC' },
    submitEnvironment,
    readSubmitted(result) {
      if (result.code !== 0) {
        const refusal = pbsRefusal(result.stderr)
        if (refusal) return refuse(refusal)
        throw failed('qsub', result)
      }
      const jobId = parseId(result.stdout.trim())?.number
      if (jobId !== undefined) return ok({ jobId })
      const words = `expected a job id of qsub, got ${result.stdout.trim().slice(0, 200)}`
      throw new SchedulerFailure('malformed', words)
    },
    // PBS accepts what no node could ever give, and lets it wait.
    refuse: (submission, capacity) => beyondNodes(submission, capacity, config.queue),
    async find(shell, { tag, users }, signal) {
      const argv = ['qselect', '-u', users.join(','), '-N', jobNameOf(tag)]
      const text = await shell.ask(argv, signal)
      const numbers = new Set(text.split('\n').flatMap((line) => parseId(line)?.number ?? []))
      return [...numbers].toSorted((a, b) => Number(a) - Number(b))
    },
    readCancelled(result) {
      if (result.code === 0 || isOver(result.stderr)) return
      throw failed('qdel', result)
    },
    control: controlCommands,
    readControlled: controlled,
  }
}

export function pbsAbilities(config: PbsConfig): Abilities {
  const operator = config.operator ?? false
  return {
    arrays: true,
    hold: true,
    signal: true,
    suspend: operator,
    startEstimate: false,
    accounting: true,
    memoryEnforced: config.memoryEnforced ?? false,
    walltimeEnforced: true,
    requeue: operator,
    reservations: true,
    gpus: config.gpus ?? false,
    licences: (config.licences ?? []).length > 0,
    nodes: true,
    chunks: false,
    accounts: true,
    seenAt: false,
  }
}

export function submitArguments(submission: Submission, config: PbsConfig): string[] {
  const { tag, tasks, resources, environment } = submission
  const queue = submission.queue ?? config.queue
  const licenses = (resources.licences ?? []).flatMap(({ name, count }) => [
    '-l',
    `${name}=${count}`,
  ])
  const select = selectOf(resources, environment['GRIDNODE_SLOTS'])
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
    // Jobs get the environment of this command. The engine gives it only the inherited variables.
    '-V',
    ...ownerArguments(submission),
    // If PBS started a task again by itself, it would run twice. But PBS insists on `-r y` for
    // arrays, and an operator's qrerun needs it. Then the start record prevents a second run.
    '-r',
    tasks.length > 1 || config.operator ? 'y' : 'n',
    '-l',
    `select=${select}`,
    ...(select.includes('+') || !select.startsWith('1:') ? ['-l', 'place=scatter'] : []),
    '-l',
    `walltime=${resources.walltimeSeconds}`,
    ...licenses,
    ...(queue === undefined ? [] : ['-q', queue]),
    ...(submission.guest ? ['-p', '-100'] : []),
    ...(tasks.length > 1 ? ['-J', `0-${tasks.length - 1}`] : []),
    ...withAccount(config.extraArguments, '-A', submission),
  ]
}

/**
 * Shows the job's owner in `qstat -f`. The comment of a job is the scheduler's, and only operators
 * may set it.
 */
export function ownerArguments({ owner }: Submission): string[] {
  return owner ? ['-v', `GRIDNODE_OWNER=${ownerText(owner).replaceAll(' ', '_')}`] : []
}

/**
 * The resource request. Each of several nodes gets as many places for processes as the script's
 * list of nodes has, which is `NODESxPLACES` for each chunk; else one for each core. An MPI numbers
 * the nodes by them.
 */
function selectOf(resources: Submission['resources'], listed = ''): string {
  const places = listed.split(' ').map((part) => part.split('x').map(Number))
  const chunks = resources.chunks ?? [
    {
      nodes: 1,
      coresPerNode: resources.coresPerTask,
      memoryBytesPerNode: resources.memoryBytesPerTask,
      gpusPerNode: resources.gpusPerTask ?? 0,
    },
  ]
  const isListed =
    places.length === chunks.length && places.every(([nodes], at) => nodes === chunks[at]!.nodes)
  const isOne = chunks.length === 1 && chunks[0]!.nodes === 1
  return chunks
    .map(({ nodes, coresPerNode, memoryBytesPerNode, gpusPerNode }, at) =>
      [
        String(nodes),
        `ncpus=${coresPerNode}`,
        ...(memoryBytesPerNode > 0 ? [`mem=${Math.ceil(memoryBytesPerNode / mebibyte)}mb`] : []),
        ...(gpusPerNode > 0 ? [`ngpus=${gpusPerNode}`] : []),
        ...(isOne ? [] : [`mpiprocs=${isListed ? places[at]![1] : coresPerNode}`]),
      ].join(':'),
    )
    .join('+')
}

export function idOf({ jobId, tasks }: KnownJob): string {
  return tasks > 1 ? `${jobId}[]` : jobId
}

/** The whole job, or ranges of its subjobs. */
function operands(target: Target): string[] {
  const { jobId, tasks, positions } = target
  if (positions === 'all' || tasks === 1) return [idOf(target)]
  return formatIndexes(positions)
    .split(',')
    .map((range) => `${jobId}[${range}]`)
}

function readRows(result: RunResult): BatchRow[] {
  // Unknown and ended jobs are an answer, too. With -E this error comes only if it is true of all
  // that were asked for.
  if (result.code !== 0 && !isOver(result.stderr)) throw failed('qstat', result)
  const jobs = parsePbsJson(result.stdout, 'Jobs')
  const rows = jobs && pbsRows(jobs)
  if (!rows) throw unreadable('qstat', result.stdout)
  return rows
}

/** Whether a command complained only of jobs that have ended. */
export function isOver(stderr: string): boolean {
  const lines = stderr.split('\n').filter((line) => line.trim() !== '')
  const over =
    /unknown job id|has finished|finished array subjob|nonexistent job|invalid for state/i
  return lines.length > 0 && lines.every((line) => over.test(line))
}

function controlCommands(verb: ControlVerb, target: Target): BatchCommand[] {
  // Arrays are held and released as a whole, and running subjobs go on. PBS refuses to hold single
  // subjobs.
  const held = target.allSuited ? [idOf(target)] : operands(target)
  switch (verb.kind) {
    case 'hold':
      return [{ argv: ['qhold', '-h', 'u', ...held] }]
    case 'release':
      return [{ argv: ['qrls', '-h', 'u', ...held] }]
    case 'suspend':
      return [{ argv: ['qsig', '-s', 'suspend', ...operands(target)] }]
    case 'resume':
      return [{ argv: ['qsig', '-s', 'resume', ...operands(target)] }]
    case 'requeue':
      return [{ argv: ['qrerun', ...operands(target)] }]
    case 'signal':
      return []
  }
}

function controlled({ kind }: ControlVerb, result: RunResult): ControlRefusal | undefined {
  const words = result.stderr.trim().replaceAll('\n', '; ')
  if (result.code === 0) return undefined
  if ((kind === 'hold' || kind === 'release') && /invalid request/i.test(words)) {
    return { reason: 'unable', words: `${words}; PBS can ${kind} an array only as a whole` }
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
  const text = await shell.ask(argv, signal)
  const found = parsePbsJson(text, name)
  if (!found) throw unreadable(argv[0] ?? '', text)
  return found
}

/** `only` leaves out all other queues. */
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
  if (named?.isBehind) reasons.push(`PBS's queue ${only} takes jobs only from a routing queue`)
  if (named?.usable && runningQueues(named, queues).length === 0) {
    reasons.push(`PBS's queue ${only} passes its jobs on to no queue that runs them`)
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
        (queue) => queue.usable && !queue.isBehind && (only === undefined || queue.name === only),
      )
      .map((queue) => queueCapacity(queue, nodes, queues)),
  }
}
