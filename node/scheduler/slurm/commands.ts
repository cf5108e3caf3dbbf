// Builds the argument lists of Slurm commands. Pure.

import { unreachable } from '../../../protocol/base/assert.ts'
import { mebibyte } from '../../../protocol/base/units.ts'
import { selectorValues } from '../../../protocol/rules/jobs/platform/node-selectors.ts'
import type { BatchCommand, BatchRow, JobRequest, QueryParams, Target } from '../batch/dialect.ts'
import { formatIndexes } from '../batch/indexes.ts'
import { commentOf, jobNameOf, type ScriptDialect } from '../batch/job-script.ts'
import { queueOf } from '../batch/limits.ts'
import { slurmTime } from '../batch/rentals/timing.ts'
import type { Route } from '../capacity.ts'
import { chunksOf, type Chunk, type ControlAction, type Resources } from '../driver.ts'
import { nodeFields } from './capacity.ts'
import { jobFields } from './output.ts'
import { noProxies, withoutProxies, type Proxies } from './proxies.ts'
import { shareVariables } from './step-share.ts'

interface SubmitOptions {
  readonly partition?: string | undefined
  readonly extraArguments: readonly string[]
  readonly proxies?: Proxies
  /** A submit filter may move the job to any partition. */
  readonly hasFilter?: boolean
}

/** Builds a single sbatch call for all tasks. The script is passed on standard input. */
export function submitArguments(submission: JobRequest, options: SubmitOptions): string[] {
  const { tag, tasks, resources, beginsEpochMs, reservationId } = submission
  const partition = queueOf(submission, options.partition)
  const { proxies = noProxies, hasFilter } = options
  const target = targetOf(submission, options)
  const allowed = withoutProxies(target, proxies)
  // Slurm rejects the name of a node that was just removed, so nodes are named only if necessary.
  const reachesProxies =
    hasFilter || allowed === '' || target.split(',').some((one) => proxies.mixed.includes(one))
  return [
    '--parsable',
    `--job-name=${jobNameOf(tag)}`,
    `--comment=${commentOf(submission)}`,
    '--output=/dev/null',
    '--error=/dev/null',
    '--input=/dev/null',
    '--chdir=/',
    // An automatic requeue would execute a task twice under one contract.
    '--no-requeue',
    // With a list of names, Slurm would load the user's login environment, which takes about a
    // second.
    '--export=ALL',
    ...(tasks.length > 1 ? [`--array=0-${tasks.length - 1}`] : []),
    ...licenseArguments(resources),
    // Each node type is a component of a heterogeneous job, with its own resources.
    ...componentsOf(submission).flatMap((args, at) => [
      ...(at > 0 ? [':'] : []),
      ...args,
      `--time=${Math.ceil(resources.walltimeSeconds / 60)}`,
      ...(partition === undefined ? [] : [`--partition=${partition}`]),
      ...(submission.guest ? ['--nice=1000'] : []),
      ...selectorValues(resources.nodeSelectors, 'nodelist').map((one) => `--nodelist=${one}`),
      ...selectorValues(resources.nodeSelectors, 'tmp').map((one) => `--tmp=${one}`),
      ...constraintArguments(resources, options.extraArguments),
      ...(allowed === target || allowed === '' ? [] : [`--partition=${allowed}`]),
      ...exclusionArguments(resources, options.extraArguments, reachesProxies ? proxies.nodes : []),
      ...(beginsEpochMs === undefined ? [] : [`--begin=${slurmTime(beginsEpochMs)}`]),
      ...(reservationId === undefined ? [] : [`--reservation=${reservationId}`]),
      ...(submission.chargeAccount ? [`--account=${submission.chargeAccount}`] : []),
    ]),
  ]
}

/** Returns the partitions that the configuration selects for a job. Empty if they are unknown. */
export function targetOf(request: JobRequest, options: SubmitOptions): string {
  const { extraArguments, partition, proxies } = options
  return partitionIn(extraArguments) ?? queueOf(request, partition) ?? proxies?.byDefault ?? ''
}

/** sbatch accepts abbreviated options. */
export function partitionIn(args: readonly string[]): string | undefined {
  return optionIn(args, 'part[iton]*', 'p')
}

/** Returns the value of the last such option, which is the one that sbatch uses. */
export function optionIn(args: readonly string[], long: string, short: string): string | undefined {
  const pattern = new RegExp(`^(?:--${long}(?:=|$)|-${short}=?)`)
  const at = args.findLastIndex((arg) => pattern.test(arg))
  return at < 0 ? undefined : args[at]!.replace(pattern, '') || args[at + 1]
}

/** Adds the options of a route to the site's arguments, over which they take precedence. */
export function routeArguments(site: readonly string[], route: Route | undefined): string[] {
  if (!route) return [...site]
  const { qos, constraint } = route
  return [
    // The route's queue is among the partitions that these name.
    ...site.filter((arg) => !/^(--part[iton]*=|-p.)/.test(arg)),
    ...(qos === undefined ? [] : [`--qos=${qos}`]),
    ...(constraint === undefined ? [] : [`--constraint=${constraint}`]),
    ...route.arguments,
  ]
}

function componentsOf(request: JobRequest): string[][] {
  const { resources } = request
  const { processes } = resources
  const chunks = chunksOf(resources)
  const [first] = chunks
  if (processes && chunks.every((chunk) => chunk.gpusPerNode === first!.gpusPerNode)) {
    return [[...processArguments(processes, chunks), ...sizeArguments(largestOf(chunks), request)]]
  }
  return chunks.map((chunk) => [
    `--nodes=${chunk.nodes}`,
    `--ntasks=${chunk.nodes}`,
    ...(chunk.nodes > 1 ? ['--ntasks-per-node=1'] : []),
    `--cpus-per-task=${chunk.coresPerNode}`,
    ...sizeArguments(chunk, request),
  ])
}

/**
 * Builds the sbatch options for the processes, which `srun` reads from the allocation. Omits
 * `--cpus-per-task=1`, because srun would then limit a step to one core per process.
 */
function processArguments(
  { count, coresEach }: NonNullable<Resources['processes']>,
  chunks: readonly Chunk[],
): string[] {
  const nodes = chunks.reduce((sum, chunk) => sum + chunk.nodes, 0)
  const perNode = Math.ceil(count / nodes)
  const { coresPerNode } = largestOf(chunks)
  return [
    `--nodes=${nodes}`,
    `--ntasks=${count}`,
    // If the last node has fewer processes, Slurm would allocate as many there as on the others.
    ...(nodes > 1 && count % nodes === 0 ? [`--ntasks-per-node=${perNode}`] : []),
    ...(coresEach > 1 ? [`--cpus-per-task=${coresEach}`] : []),
    ...(coresPerNode > perNode * coresEach ? [`--mincpus=${coresPerNode}`] : []),
  ]
}

export function largestOf(chunks: readonly Chunk[]): Chunk {
  const maxOf = (pick: (chunk: Chunk) => number): number => Math.max(...chunks.map(pick))
  return {
    nodes: 1,
    coresPerNode: maxOf((chunk) => chunk.coresPerNode),
    memoryBytesPerNode: maxOf((chunk) => chunk.memoryBytesPerNode),
    gpusPerNode: maxOf((chunk) => chunk.gpusPerNode),
  }
}

function sizeArguments(
  { memoryBytesPerNode, coresPerNode, gpusPerNode }: Chunk,
  { resources: { gpuModel, nodeSelectors }, route }: JobRequest,
): string[] {
  const [option, units] =
    route?.memory === 'core'
      ? ['mem-per-cpu', coresPerNode]
      : route?.memory === 'gpu' && gpusPerNode > 0
        ? ['mem-per-gpu', gpusPerNode]
        : ['mem', 1]
  const memoryMebibytes = Math.ceil(memoryBytesPerNode / mebibyte / units)
  const model = gpuModel === undefined ? '' : `${gpuModel}:`
  const gres = [
    ...(gpusPerNode > 0 ? [`gpu:${model}${gpusPerNode}`] : []),
    ...selectorValues(nodeSelectors, 'gres'),
  ]
  return [
    ...(memoryMebibytes > 0 ? [`--${option}=${memoryMebibytes}M`] : []),
    ...(gres.length > 0 ? [`--gres=${gres.join(',')}`] : []),
  ]
}

/** Returns the site's own arguments. sbatch uses only the last constraint, so that one has both. */
function constraintArguments(resources: Resources, extra: readonly string[]): string[] {
  const { features: cpu = [], nodeSelectors } = resources
  const features = [...selectorValues(nodeSelectors, 'constraint'), ...cpu]
  if (features.length === 0) return [...extra]
  const own = optionIn(extra, 'constraint', 'C')
  const terms = [...features, ...(own === undefined ? [] : [own])]
  const grouped = terms.map((one) => (terms.length > 1 && /^[^[(]*\|/.test(one) ? `(${one})` : one))
  return [...extra, `--constraint=${grouped.join('&')}`]
}

/** sbatch uses only the last exclusion, so that one includes the site's own. */
function exclusionArguments(
  { nodeSelectors, excludedNodes = [] }: Resources,
  extra: readonly string[],
  proxyNodes: readonly string[],
): string[] {
  const excluded = [...selectorValues(nodeSelectors, 'exclude'), ...excludedNodes, ...proxyNodes]
  if (excluded.length === 0) return []
  const own = optionIn(extra, 'exclude', 'x')
  return [`--exclude=${[...excluded, ...(own === undefined ? [] : [own])].join(',')}`]
}

function licenseArguments({ licences = [] }: Resources): string[] {
  if (licences.length === 0) return []
  return [`--licenses=${licences.map(({ name, count }) => `${name}:${count}`).join(',')}`]
}

/** Defines how the job script reads Slurm's variables. */
export const slurmScript: ScriptDialect = {
  identity: [
    'position=${SLURM_ARRAY_TASK_ID:-0}',
    'job=${SLURM_ARRAY_JOB_ID:-$SLURM_JOB_ID}',
    // Slurm 26.05 names a job's cgroup after its SLUID, unless CgroupJobIdPaths is set.
    'job_cgroup=job_$SLURM_JOB_ID',
    '{ while read -r path; do case $path in 0::*slurmstepd.scope/s*/step_*)',
    '  path=${path#*slurmstepd.scope/}; job_cgroup=${path%%/*} ;;',
    'esac; done </proc/self/cgroup; } 2>/dev/null',
  ],
  signals: 'sent',
  reaches: 'all',
  cgroup: '$job_cgroup',
  suspendsForLocalJobs: true,
  killsScriptLast: true,
  cancelCommand: 'scancel "${job}_[$positions]"',
  shareVariables,
}

/**
 * Builds the commands for a control action. A job hold is a user hold, so that both the owner and
 * an operator can release it. Tasks are suspended by signaling all their processes, because
 * `scontrol suspend` requires an operator and releases the cores to other jobs.
 */
export function controlCommands(action: ControlAction, target: Target): BatchCommand[] {
  const name = cancelArguments(target.jobId, target.positions).join()
  const scontrol = (...args: string[]): BatchCommand => ({ argv: ['scontrol', ...args] })
  switch (action.kind) {
    case 'hold':
      return [scontrol('uhold', name)]
    case 'release':
      return [scontrol('release', name)]
    case 'suspend':
      return [{ argv: ['scancel', '--full', '--signal=STOP', name] }]
    case 'resume':
      return [{ argv: ['scancel', '--full', '--signal=CONT', name] }]
    case 'signal':
      return [{ argv: ['scancel', '--batch', '--signal=USR1', name] }]
    // Jobs are submitted with `--no-requeue`, so requeuing is enabled only temporarily.
    case 'requeue':
      return [
        scontrol('update', `jobid=${name}`, 'requeue=1'),
        scontrol('requeue', name),
        scontrol('update', `jobid=${name}`, 'requeue=0'),
      ]
    default:
      return unreachable(action)
  }
}

/** Maximum number of jobs to update per poll. The next poll handles the rest. */
const startAgainMax = 20

const startDelayMsMin = 10_000

/**
 * Advances the start time of requeued jobs. Slurm delays them by two minutes, and sets that time
 * only after it has cleaned up the first run. The rows exclude rentals, the only other jobs with a
 * begin time. A short delay remains, because within a second of the first run the nodes would mistake the new run for
 * the old one ("already killed, do not launch").
 */
export function startAgainArguments(rows: readonly BatchRow[], nowEpochMs: number): string[][] {
  return rows
    .filter(
      ({ phase, reason, startEpochMs }) =>
        phase === 'queued' && reason === 'BeginTime' && startEpochMs > nowEpochMs + startDelayMsMin,
    )
    .slice(0, startAgainMax)
    .map(({ jobId, positions }) => [
      'update',
      `jobid=${cancelArguments(jobId, positions ?? 'all').join()}`,
      'starttime=now+3',
    ])
}

/**
 * Queries use `--all`. Without it, only root sees the jobs and nodes of hidden partitions, and
 * partitions for guest jobs are often hidden. Without `--array`, squeue merges a held task into the
 * row of the array's other pending tasks.
 */
export function queryArguments({ users, onlyTag }: QueryParams): string[] {
  const only = onlyTag === undefined ? [] : [`--name=${jobNameOf(onlyTag)}`]
  return ['--all', '--array', '-h', '-t', 'all', usersArgument(users), '-O', jobFields, ...only]
}

/** The squeue of 26.05 ignores the name of the account with ID 65534, but accepts the ID. */
export function usersArgument(users: readonly string[]): string {
  return `--user=${[...users, ...(users.includes('nobody') ? ['65534'] : [])].join(',')}`
}

export function nodesArguments(): string[] {
  return ['--all', '-h', '-N', '-O', nodeFields]
}

export function countsArguments(partition: string | undefined): string[] {
  const only = partition === undefined ? [] : [`--partition=${partition}`]
  const format = 'ArrayTaskID:|,State:|,Partition:|,NodeList:|,PriorityLong:|,Reason:|'
  return ['--all', '-h', '-O', format, ...only]
}

/**
 * Selects jobs by ID only. With `--name` and array indexes, scancel (22.05) cancels all tasks of
 * the array that are still pending as a group. The caller must therefore verify that the ID still
 * belongs to the driver's job.
 */
export function cancelArguments(jobId: string, positions: readonly number[] | 'all'): string[] {
  return [positions === 'all' ? jobId : `${jobId}_[${formatIndexes(positions)}]`]
}
