// Makes the argument lists of Slurm's commands. Pure.

import { unreachable } from '../../../protocol/base/assert.ts'
import type { BatchCommand, BatchRow, QueryAsk, Target } from '../batch/dialect.ts'
import { formatIndexes } from '../batch/indexes.ts'
import { commentOf, jobNameOf, type ScriptDialect } from '../batch/job-script.ts'
import type { Chunk, ControlVerb, Resources, Submission } from '../driver.ts'
import { nodeFields } from './capacity.ts'
import { jobFields } from './output.ts'

const mebibyte = 1024 * 1024

export interface SubmitOptions {
  readonly partition?: string | undefined
  readonly extraArguments: readonly string[]
}

/** One sbatch for all tasks. The script comes on its standard input. */
export function submitArguments(submission: Submission, options: SubmitOptions): string[] {
  const { tag, tasks, resources } = submission
  const partition = submission.queue ?? options.partition
  return [
    '--parsable',
    `--job-name=${jobNameOf(tag)}`,
    `--comment=${commentOf(submission)}`,
    '--output=/dev/null',
    '--error=/dev/null',
    '--input=/dev/null',
    '--chdir=/',
    // If Slurm started a task again by itself, it would run twice under one contract.
    '--no-requeue',
    // With a list of names, Slurm would load the user's login environment, which takes a second.
    '--export=ALL',
    ...(tasks.length > 1 ? [`--array=0-${tasks.length - 1}`] : []),
    ...licenseArguments(resources),
    // Each kind of node is a component of a heterogeneous job, with its own resources.
    ...componentsOf(resources).flatMap((words, at) => [
      ...(at > 0 ? [':'] : []),
      ...words,
      `--time=${Math.ceil(resources.walltimeSeconds / 60)}`,
      ...(partition === undefined ? [] : [`--partition=${partition}`]),
      ...(submission.guest ? ['--nice=1000'] : []),
      ...options.extraArguments,
      ...(submission.chargeAccount ? [`--account=${submission.chargeAccount}`] : []),
    ]),
  ]
}

/** How the task is spread over nodes: as it asks, else all on one. */
function chunksOf(resources: Resources): readonly Chunk[] {
  if (resources.chunks && resources.chunks.length > 0) return resources.chunks
  const { coresPerTask, memoryBytesPerTask, gpusPerTask = 0 } = resources
  return [
    {
      nodes: 1,
      coresPerNode: coresPerTask,
      memoryBytesPerNode: memoryBytesPerTask,
      gpusPerNode: gpusPerTask,
    },
  ]
}

function componentsOf(resources: Resources): string[][] {
  const { processes, gpuModel } = resources
  const chunks = chunksOf(resources)
  const [first] = chunks
  if (processes && chunks.every((chunk) => chunk.gpusPerNode === first!.gpusPerNode)) {
    return [[...processArguments(processes, chunks), ...sizeArguments(largestOf(chunks), gpuModel)]]
  }
  return chunks.map((chunk) => [
    `--nodes=${chunk.nodes}`,
    `--ntasks=${chunk.nodes}`,
    ...(chunk.nodes > 1 ? ['--ntasks-per-node=1'] : []),
    `--cpus-per-task=${chunk.coresPerNode}`,
    ...sizeArguments(chunk, gpuModel),
  ])
}

/**
 * The processes, as sbatch has to be asked for them: `srun` reads the numbers of the allocation.
 * One core for each process is left out, because srun would then give a step no more than that.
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
    // If the last node has fewer, Slurm would count as many there as on the others.
    ...(nodes > 1 && count % nodes === 0 ? [`--ntasks-per-node=${perNode}`] : []),
    ...(coresEach > 1 ? [`--cpus-per-task=${coresEach}`] : []),
    ...(coresPerNode > perNode * coresEach ? [`--mincpus=${coresPerNode}`] : []),
  ]
}

function largestOf(chunks: readonly Chunk[]): Chunk {
  const most = (pick: (chunk: Chunk) => number): number => Math.max(...chunks.map(pick))
  return {
    nodes: 1,
    coresPerNode: most((chunk) => chunk.coresPerNode),
    memoryBytesPerNode: most((chunk) => chunk.memoryBytesPerNode),
    gpusPerNode: most((chunk) => chunk.gpusPerNode),
  }
}

function sizeArguments({ memoryBytesPerNode, gpusPerNode }: Chunk, gpuModel?: string): string[] {
  const memoryMebibytes = Math.ceil(memoryBytesPerNode / mebibyte)
  const model = gpuModel === undefined ? '' : `${gpuModel}:`
  return [
    ...(memoryMebibytes > 0 ? [`--mem=${memoryMebibytes}M`] : []),
    ...(gpusPerNode > 0 ? [`--gres=gpu:${model}${gpusPerNode}`] : []),
  ]
}

function licenseArguments({ licences = [] }: Resources): string[] {
  if (licences.length === 0) return []
  return [`--licenses=${licences.map(({ name, count }) => `${name}:${count}`).join(',')}`]
}

/** How the job script reads Slurm's variables. */
export const slurmScript: ScriptDialect = {
  identity: [
    'position=${SLURM_ARRAY_TASK_ID:-0}',
    'job=${SLURM_ARRAY_JOB_ID:-$SLURM_JOB_ID}',
    // Slurm 26.05 names a job's control group by its SLUID, unless CgroupJobIdPaths is set.
    'job_cgroup=job_$SLURM_JOB_ID',
    '{ while read -r path; do case $path in 0::*slurmstepd.scope/s*/step_*)',
    '  path=${path#*slurmstepd.scope/}; job_cgroup=${path%%/*} ;;',
    'esac; done </proc/self/cgroup; } 2>/dev/null',
  ],
  signals: 'sent',
  reaches: 'all',
  memoryGroup: '$job_cgroup',
  standsBack: true,
  killsScriptLast: true,
}

/**
 * A hold is the owner's, so that both owner and operator can release it. Tasks are suspended by
 * signals to all processes: `scontrol suspend` needs an operator and gives the cores to others.
 */
export function controlCommands(verb: ControlVerb, target: Target): BatchCommand[] {
  const name = cancelArguments(target.jobId, target.positions).join()
  const scontrol = (...words: string[]): BatchCommand => ({ argv: ['scontrol', ...words] })
  switch (verb.kind) {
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
    // Jobs are submitted with `--no-requeue`, so a requeue is allowed for this one time.
    case 'requeue':
      return [
        scontrol('update', `jobid=${name}`, 'requeue=1'),
        scontrol('requeue', name),
        scontrol('update', `jobid=${name}`, 'requeue=0'),
      ]
    default:
      return unreachable(verb)
  }
}

/** The most for one poll. The next poll takes the others. */
const startAgainMax = 20

const farMs = 10_000

/**
 * Starts requeued jobs sooner. Slurm lets one wait for two minutes, and sets that time only after
 * it has cleaned up the first run. No other job of ours waits for a time of day. Within a second of
 * the first run, its nodes would take the new run for the old one ("already killed, do not
 * launch").
 */
export function startAgainArguments(rows: readonly BatchRow[], nowEpochMs: number): string[][] {
  return rows
    .filter(
      ({ phase, reason, startEpochMs }) =>
        phase === 'queued' && reason === 'BeginTime' && startEpochMs > nowEpochMs + farMs,
    )
    .slice(0, startAgainMax)
    .map(({ jobId, positions }) => [
      'update',
      `jobid=${cancelArguments(jobId, positions ?? 'all').join()}`,
      'starttime=now+3',
    ])
}

/**
 * `--all` for queries: without it, only root sees the jobs and nodes of hidden partitions, and
 * partitions for guests are often hidden.
 */
export function queryArguments({ users, onlyTag }: QueryAsk): string[] {
  const only = onlyTag === undefined ? [] : [`--name=${jobNameOf(onlyTag)}`]
  return ['--all', '-h', '-t', 'all', `--user=${users.join(',')}`, '-O', jobFields, ...only]
}

export function nodesArguments(): string[] {
  return ['--all', '-h', '-N', '-O', nodeFields]
}

export function countsArguments(partition: string | undefined): string[] {
  const only = partition === undefined ? [] : [`--partition=${partition}`]
  return ['--all', '-h', '-O', 'ArrayTaskID:|,State:|', ...only]
}

/**
 * By id alone. With `--name` beside array indexes, scancel (22.05) ends all tasks of the array that
 * still wait together. So the caller makes sure that the id is still ours.
 */
export function cancelArguments(jobId: string, positions: readonly number[] | 'all'): string[] {
  return [positions === 'all' ? jobId : `${jobId}_[${formatIndexes(positions)}]`]
}
