// Implements the Slurm dialect: one sbatch per tranche, one squeue for all tasks, scancel, sinfo,
// and sacct for tasks that squeue no longer reports. Developed against Slurm 22.05.

import { ok, refuse } from '../../../protocol/base/outcome.ts'
import { clock } from '../../system/clock.ts'
import type { BatchRow, SchedulerDialect } from '../batch/dialect.ts'
import type { BatchConfig, BatchDriver } from '../batch/driver.ts'
import { routedDriver } from '../batch/routed-dialect.ts'
import { failed, requireSuccess, unreadable } from '../batch/shell.ts'
import type { QueueCapacity, Route } from '../capacity.ts'
import { SchedulerFailure, type Abilities, type DriverFindings } from '../driver.ts'
import { querySlurmAccounting } from './accounting.ts'
import { withUnit } from './allocation.ts'
import { parseAllNodeRows, parseCounts, parseLicenses, parseNodes } from './capacity.ts'
import {
  cancelArguments,
  controlCommands,
  countsArguments,
  nodesArguments,
  optionIn,
  partitionIn,
  queryArguments,
  routeArguments,
  slurmScript,
  startAgainArguments,
  submitArguments,
  targetOf,
  usersArgument,
} from './commands.ts'
import { nodeGroupsOf } from './node-kinds.ts'
import { parseJobs, parseSubmitted, refusalOf } from './output.ts'
import { withPolicy } from './policy.ts'
import { preemptionFault } from './preemption.ts'
import {
  noProxies,
  proxiesOf,
  proxyPartitionText,
  withoutProxies,
  type Proxies,
} from './proxies.ts'
import { proxyFindings } from './proxy-findings.ts'
import { reservesWholeNodes, slurmReservations } from './reservations.ts'
import { hasSubmitFilter, mpiDefaultOf, openSettings, type SettingsReader } from './settings.ts'
import { testOnly } from './test-only.ts'

export interface SlurmConfig extends BatchConfig {
  /** Comma-separated partitions for tasks. Default: Slurm's default partition. */
  readonly partition?: string
  /** Appended unchanged to every sbatch command, for example `--account=grid`. */
  readonly extraArguments?: readonly string[]
  /**
   * Whether Slurm is configured to kill jobs that exceed their memory limit (cgroups). Default:
   * false.
   */
  readonly memoryEnforced?: boolean
  /** The users whose associations limit the offer. Default: the daemon's. Empty if unknown. */
  readonly jobUsers?: readonly string[]
}

/**
 * Exit code of scancel for a finished job (ESLURM_ALREADY_DONE). scancel prints nothing in that
 * case.
 */
const alreadyDoneCode = 2_021 % 256

export function slurmDriver(config: SlurmConfig): BatchDriver {
  const settings = openSettings(config.jobUsers)
  const seen: ClusterSeen = {}
  const queue = partitionIn(config.extraArguments ?? []) ?? config.partition
  return routedDriver(config, { queue, queues: 'list' }, (partition, route) =>
    slurmDialect(
      { ...config, ...(partition !== undefined && { partition }) },
      { route, settings, seen },
    ),
  )
}

/** From the last capacity query, which precedes every submission. */
interface ClusterSeen {
  proxies?: Proxies
  hasFilter?: boolean
  findings?: DriverFindings
  mpiDefault?: string | undefined
}

interface DialectParts {
  readonly route?: Route | undefined
  /** Shared by the dialects of a driver. */
  readonly settings?: SettingsReader
  readonly seen?: ClusterSeen
}

export function slurmDialect(
  config: SlurmConfig,
  { route, settings = openSettings(config.jobUsers), seen = {} }: DialectParts = {},
): SchedulerDialect {
  const extraArguments = routeArguments(config.extraArguments ?? [], route)
  const partition = partitionIn(extraArguments) ?? config.partition
  const selection = {
    qos: optionIn(extraArguments, 'qos', 'q'),
    account: route?.account ?? optionIn(extraArguments, 'account', 'A'),
    hasDefaultMemory:
      route?.memory === 'none' &&
      !!config.memoryEnforced &&
      !extraArguments.includes('--exclusive'),
  }
  return {
    kind: 'slurm',
    title: 'Slurm',
    queue: partition,
    abilities: abilitiesOf(config),
    environment: {
      LC_ALL: 'C',
      SLURM_TIME_FORMAT: '%s',
      SLURM_BITSTR_LEN: '0',
    },
    script: slurmScript,
    defersJobs: true,
    reservations: slurmReservations(partition),
    submit: (submission, script) => ({
      argv: ['sbatch', ...submitArguments(submission, { partition, extraArguments, ...seen })],
      input: script.text,
    }),
    test: testOnly,
    readSubmitted(result) {
      if (result.code !== 0) {
        const refusal = refusalOf(result.stderr)
        if (refusal) return refuse(refusal)
        throw failed('sbatch', result)
      }
      const jobId = parseSubmitted(result.stdout)
      if (jobId !== undefined) return ok({ jobId })
      const words = `no job ID in the output of sbatch: ${result.stdout.trim()}`
      throw new SchedulerFailure('malformed', words)
    },
    // If the queue is full, sbatch retries for two minutes and reports that on the first attempt.
    readWaiting: (words) =>
      /sleeping and retrying/.test(words) ? { reason: 'full', words } : undefined,
    accountJobs: {
      list: (user) => [
        'squeue',
        '--all',
        '-h',
        usersArgument([user]),
        '-O',
        'ArrayJobID:|,HetJobID:|',
      ],
      // The components of a heterogeneous job have IDs of their own.
      read: (result) =>
        [...requireSuccess('squeue', result).matchAll(/^(\d+)\|([1-9]\d*)?/gm)].map(
          ([, own, leader]) => leader ?? own!,
        ),
      cancelProgram: 'scancel',
    },
    query: (params) => ({ argv: ['squeue', ...queryArguments(params)] }),
    readRows(result) {
      const text = requireSuccess('squeue', result)
      const rows = parseJobs(text)
      if (!rows) throw unreadable('squeue', text)
      return config.memoryEnforced ? rows.map(overMemory) : rows
    },
    async queryAccounting(shell, missing, signal) {
      const rows = await querySlurmAccounting(shell, missing, signal)
      return config.memoryEnforced ? rows.map(overMemory) : rows
    },
    cancel: ({ jobId, positions }) => [{ argv: ['scancel', ...cancelArguments(jobId, positions)] }],
    readCancelled(result) {
      // A finished job does not need to be cancelled.
      if (result.code === 0 || result.code === alreadyDoneCode) return
      if (/invalid job id|already compl/i.test(result.stderr)) return
      throw failed('scancel', result)
    },
    terminate: ({ jobId, positions }) => ({
      argv: ['scancel', '--batch', '--signal=TERM', ...cancelArguments(jobId, positions)],
    }),
    async checkPreemption(shell, terms, signal) {
      const [text, partitions] = await Promise.all([
        shell.output(['scontrol', 'show', 'config'], signal),
        shell.output(['scontrol', '--all', '-o', 'show', 'partition'], signal),
      ])
      return preemptionFault({ config: text, partitions, ownPartition: partition }, terms)
    },
    control: controlCommands,
    promote: ({ jobId }, localArgv) =>
      localArgv.some((word) => /^--(nice|priority)/.test(word))
        ? []
        : [{ argv: ['scontrol', 'update', `JobId=${jobId}`, 'Nice=0'] }],
    unbufferedVariable: 'SLURM_UNBUFFEREDIO',
    async enter(shell, { jobId, position, directory }, signal) {
      // srun finds an array task only by the task's own job ID.
      const named = position === undefined ? jobId : `${jobId}_${position}`
      const own = await shell.output(['squeue', '--all', '-h', '-j', named, '-o', '%A'], signal)
      return [
        'srun',
        `--jobid=${own.trim()}`,
        '--overlap',
        '--nodes=1',
        '--ntasks=1',
        '--quiet',
        '--kill-on-bad-exit=0',
        `--chdir=${directory}`,
        '--',
      ]
    },
    readControlled({ kind }, result) {
      const words = result.stderr.trim()
      // Ignore tasks that have finished.
      if (/invalid job id|already|job has finished/i.test(words)) return undefined
      if (result.code === 0 || result.code === alreadyDoneCode) return undefined
      const failure = failed(kind, result)
      if (failure.code === 'unreachable') throw failure
      return { reason: 'refused', words: failure.message }
    },
    refuse(submission) {
      const target = targetOf(submission, { partition, extraArguments, ...seen })
      if (target !== '' && withoutProxies(target, seen.proxies ?? noProxies) === '') {
        return { reason: 'queueUnknown', words: proxyPartitionText(target) }
      }
      const {
        tasks,
        resources: { chunks = [] },
      } = submission
      if (tasks.length === 1 || chunks.length < 2) return undefined
      const words =
        'Slurm does not support arrays of heterogeneous jobs; use a single node type or submit ' +
        'the tasks individually'
      return { reason: 'tooLarge', words }
    },
    repair: (rows) =>
      startAgainArguments(rows, clock.now()).map((args) => ({ argv: ['scontrol', ...args] })),
    findings: () => seen.findings ?? {},
    mpiDefault: () => seen.mpiDefault,
    clearCache: settings.clear,
    async capacity(shell, signal) {
      const [text, counts, licenses] = await Promise.all([
        shell.output(['sinfo', ...nodesArguments()], signal),
        // The site's dialect counts the jobs of all routes with one call.
        route ? '' : shell.output(['squeue', ...countsArguments(partition)], signal),
        shell.output(['scontrol', '-o', 'show', 'licenses'], signal),
      ])
      const nodes = parseNodes(text, partition, route?.constraint)
      if (!nodes) throw unreadable('sinfo', text)
      const rows = parseAllNodeRows(text)!
      seen.proxies = proxiesOf(rows)
      const { queued, running } = parseCounts(counts, seen.proxies)
      const policy = await settings.read(shell, signal)
      seen.hasFilter = hasSubmitFilter(policy.config)
      seen.mpiDefault = mpiDefaultOf(policy.config)
      seen.findings = proxyFindings(rows, policy)
      const withPart = (queue: QueueCapacity): QueueCapacity => {
        if (queue.coresTotal === nodes.coresTotal) return queue
        const { nodesTotal, gpusTotal, gpusFree, gpuModels } = parseNodes(
          text,
          queue.name,
          route?.constraint,
        )!
        return { ...queue, part: { nodesTotal, gpusTotal, gpusFree, gpuModels } }
      }
      return {
        ...nodes,
        queues: nodes.queues
          .map(withPart)
          .map((queue) => withPolicy(queue, policy, selection))
          .map((queue) => withUnit(queue, policy, { nodes: text, args: extraArguments, route })),
        ...(!route && { nodeGroups: nodeGroupsOf(rows) }),
        tasksQueued: queued,
        tasksRunning: running,
        licences: parseLicenses(licenses),
        ...(config.rentals?.isOffered() && {
          reservesWholeNodes: (await reservesWholeNodes(shell, partition, signal))
            ? 'always'
            : 'gpus',
        }),
      }
    },
  }
}

function abilitiesOf(config: SlurmConfig): Abilities {
  return {
    hold: true,
    signal: true,
    suspend: true,
    accounting: true,
    memoryEnforced: config.memoryEnforced ?? false,
    requeue: true,
    reservations: true,
    gpus: true,
    licences: true,
    nodes: true,
    chunks: true,
    accounts: true,
    seenAt: false,
  }
}

/**
 * Reports a killed script as out of memory. Without a cgroup, `JobAcctGatherParams=OverMemoryKill`
 * kills jobs that exceed their memory limit. Slurm then reports a killed job, with a launch failure
 * or the signal as the reason.
 */
function overMemory(row: BatchRow): BatchRow {
  return row.scriptKilled ? { ...row, phase: 'memory', reason: '' } : row
}
