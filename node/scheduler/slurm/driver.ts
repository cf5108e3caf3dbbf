// Runs tasks on Slurm by its commands: one sbatch for a tranche, one squeue for all tasks, scancel,
// sinfo, and sacct for tasks that squeue no longer shows. Written against Slurm 22.05.

import { ok, refuse } from '../../../protocol/base/outcome.ts'
import { clock } from '../../system/clock.ts'
import type { BatchRow, SchedulerDialect } from '../batch/dialect.ts'
import { BatchDriver, type BatchConfig } from '../batch/driver.ts'
import { failed, requireSuccess, unreadable } from '../batch/shell.ts'
import { SchedulerFailure, type Abilities } from '../driver.ts'
import { askAccounting } from './accounting.ts'
import { parseCounts, parseLicenses, parseNodes } from './capacity.ts'
import {
  cancelArguments,
  controlCommands,
  countsArguments,
  nodesArguments,
  queryArguments,
  slurmScript,
  startAgainArguments,
  submitArguments,
} from './commands.ts'
import { parseJobs, parseSubmitted, refusalOf } from './output.ts'

export interface SlurmConfig extends BatchConfig {
  /** slurm.conf; Slurm's own default when left out. */
  readonly confPath?: string
  /** The partitions for tasks, separated by commas; Slurm's default partition when left out. */
  readonly partition?: string
  /** Added to every sbatch as they are, for example `--account=grid`. */
  readonly extraArguments?: readonly string[]
  /**
   * Whether Slurm is configured to end jobs that use too much memory (cgroups); false when left
   * out.
   */
  readonly memoryEnforced?: boolean
}

/**
 * The exit code of scancel, which prints nothing, for a job that has ended: ESLURM_ALREADY_DONE.
 */
const alreadyDoneCode = 2_021 % 256

export function slurmDriver(config: SlurmConfig): BatchDriver {
  const forQueue = (partition: string): SchedulerDialect => slurmDialect({ ...config, partition })
  return new BatchDriver(slurmDialect(config), config, forQueue)
}

export function slurmDialect(config: SlurmConfig): SchedulerDialect {
  const { confPath } = config
  const submitEnvironment = confPath === undefined ? {} : { SLURM_CONF: confPath }
  const extraArguments = config.extraArguments ?? []
  const partition = partitionIn(extraArguments) ?? config.partition
  return {
    kind: 'slurm',
    title: 'Slurm',
    queue: partition,
    abilities: abilitiesOf(config),
    environment: {
      ...submitEnvironment,
      LC_ALL: 'C',
      SLURM_TIME_FORMAT: '%s',
      SLURM_BITSTR_LEN: '0',
    },
    submitEnvironment,
    script: slurmScript,
    submit: (submission, script) => ({
      argv: ['sbatch', ...submitArguments(submission, { partition, extraArguments })],
      input: script.text,
    }),
    readSubmitted(result) {
      if (result.code !== 0) {
        const refusal = refusalOf(result.stderr)
        if (refusal) return refuse(refusal)
        throw failed('sbatch', result)
      }
      const jobId = parseSubmitted(result.stdout)
      if (jobId !== undefined) return ok({ jobId })
      const words = `expected a job id of sbatch, got ${result.stdout.trim()}`
      throw new SchedulerFailure('malformed', words)
    },
    // If the queue is full, sbatch tries again for two minutes, and prints that at the first time.
    readWaiting: (words) =>
      /sleeping and retrying/.test(words) ? { reason: 'full', words } : undefined,
    query: (ask) => ({ argv: ['squeue', ...queryArguments(ask)] }),
    readRows(result) {
      const text = requireSuccess('squeue', result)
      const rows = parseJobs(text)
      if (!rows) throw unreadable('squeue', text)
      return config.memoryEnforced ? rows.map(overMemory) : rows
    },
    async gone(shell, missing, signal) {
      const rows = await askAccounting(shell, missing, signal)
      return config.memoryEnforced ? rows.map(overMemory) : rows
    },
    cancel: ({ jobId, positions }) => [{ argv: ['scancel', ...cancelArguments(jobId, positions)] }],
    readCancelled(result) {
      // A job that has ended need not be cancelled.
      if (result.code === 0 || result.code === alreadyDoneCode) return
      if (/invalid job id|already compl/i.test(result.stderr)) return
      throw failed('scancel', result)
    },
    control: controlCommands,
    async enter(shell, { jobId, position, directory }, signal) {
      // srun finds a task of an array only by the task's own id.
      const named = position === undefined ? jobId : `${jobId}_${position}`
      const own = await shell.ask(['squeue', '--all', '-h', '-j', named, '-o', '%A'], signal)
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
      // Tasks that have ended are passed over.
      if (/invalid job id|already|job has finished/i.test(words)) return undefined
      if (result.code === 0 || result.code === alreadyDoneCode) return undefined
      const failure = failed(kind, result)
      if (failure.code === 'unreachable') throw failure
      return { reason: 'refused', words: failure.message }
    },
    refuse({ tasks, resources: { chunks = [] } }) {
      if (tasks.length === 1 || chunks.length < 2) return undefined
      const words =
        'expected nodes of one kind for an array, got several: Slurm has no arrays of' +
        ' heterogeneous jobs; submit the tasks one by one'
      return { reason: 'tooLarge', words }
    },
    mend: (rows) =>
      startAgainArguments(rows, clock.now()).map((words) => ({ argv: ['scontrol', ...words] })),
    async capacity(shell, signal) {
      const [text, counts, licenses] = await Promise.all([
        shell.ask(['sinfo', ...nodesArguments()], signal),
        shell.ask(['squeue', ...countsArguments(partition)], signal),
        shell.ask(['scontrol', '-o', 'show', 'licenses'], signal),
      ])
      const nodes = parseNodes(text, partition)
      if (!nodes) throw unreadable('sinfo', text)
      const { queued, running } = parseCounts(counts)
      return {
        ...nodes,
        tasksQueued: queued,
        tasksRunning: running,
        licences: parseLicenses(licenses),
      }
    },
  }
}

/** `scheduler.arguments` come last, so a partition that they name counts. */
function partitionIn(words: readonly string[]): string | undefined {
  const at = words.findLastIndex((word) => /^(--partition(=|$)|-p)/.test(word))
  const word = words[at]
  return word === '-p' || word === '--partition'
    ? words[at + 1]
    : word?.replace(/^(--partition=|-p=?)/, '')
}

function abilitiesOf(config: SlurmConfig): Abilities {
  return {
    arrays: true,
    hold: true,
    signal: true,
    suspend: true,
    startEstimate: true,
    accounting: true,
    memoryEnforced: config.memoryEnforced ?? false,
    walltimeEnforced: true,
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
 * Without a cgroup, `JobAcctGatherParams=OverMemoryKill` ends what uses too much memory. Slurm then
 * shows a job that was killed, and as its reason a failed launch or the signal.
 */
function overMemory(row: BatchRow): BatchRow {
  return row.scriptKilled ? { ...row, phase: 'memory', reason: '' } : row
}
