// Runs tasks on IBM Spectrum LSF by its commands: one bsub for a tranche, one bjobs for all tasks,
// bkill, bstop, bresume, brequeue, bacct, bhosts, bqueues, lshosts. Written against the command
// reference of LSF 10.1; needs `bjobs -json`, so Fix Pack 2 or later.
//
// LSF counts run limits in minutes, and array indexes from 1. A job script is a file that is run by
// its path. In a script on standard input, bsub would read every line that begins with #BSUB.

import { ok, refuse } from '../../../protocol/base/outcome.ts'
import { withAccount } from '../batch/charge-account.ts'
import type {
  BatchCommand,
  BatchShell,
  JobScript,
  SchedulerDialect,
  Target,
} from '../batch/dialect.ts'
import { BatchDriver, type BatchConfig } from '../batch/driver.ts'
import { formatIndexes } from '../batch/indexes.ts'
import { commentOf, jobNameOf } from '../batch/job-script.ts'
import { beyondNodes, defaultQueue } from '../batch/limits.ts'
import { queueReasons } from '../batch/queue-reasons.ts'
import { failed, unreadable } from '../batch/shell.ts'
import {
  commonNode,
  SchedulerFailure,
  type Abilities,
  type ControlRefusal,
  type ControlVerb,
  type Submission,
} from '../driver.ts'
import type { RunResult } from '../processes/exec.ts'
import { quote } from '../processes/quote.ts'
import {
  hostFields,
  hostGpuFields,
  isAway,
  jobFields,
  parseAccounting,
  parseHosts,
  parseJobs,
  parseMemory,
  parseQueues,
  parseShared,
  parseSubmitted,
  queueCapacity,
  refusalOf,
} from './output.ts'

export interface LsfConfig extends BatchConfig {
  /** The directory of lsf.conf (LSF_ENVDIR); LSF's own default when left out. */
  readonly confDirectory?: string
  /** The queues for tasks that name none, separated by commas; LSF's default when left out. */
  readonly queue?: string
  /** Added to every bsub as they are, for example `-P`, `grid`. */
  readonly extraArguments?: readonly string[]
  /** Whether LSF ends jobs that use too much memory; false when left out. */
  readonly memoryEnforced?: boolean
  /** Whether memory is reserved for each slot (RESOURCE_RESERVE_PER_TASK) instead of each host. */
  readonly memoryPerSlot?: boolean
  /** Whether hosts have graphics processors that LSF manages (`-gpu`). */
  readonly gpus?: boolean
  /** Licences, by their names as shared resources. */
  readonly licences?: readonly string[]
}

export function lsfDriver(config: LsfConfig): BatchDriver {
  const forQueue = (queue: string): SchedulerDialect => lsfDialect({ ...config, queue })
  return new BatchDriver(lsfDialect(config), config, forQueue)
}

const mebibyte = 1024 * 1024

export function lsfDialect(config: LsfConfig): SchedulerDialect {
  const { confDirectory } = config
  const submitEnvironment: Record<string, string> =
    confDirectory === undefined ? {} : { LSF_ENVDIR: confDirectory }
  return {
    kind: 'lsf',
    title: 'LSF',
    queue: config.queue,
    abilities: abilitiesOf(config),
    // Without a number of tries, the commands wait for ever for a daemon that is down.
    environment: { ...submitEnvironment, LC_ALL: 'C', TZ: 'UTC', LSB_NTRIES: '1' },
    submitEnvironment: { ...submitEnvironment, LSB_NTRIES: '1' },
    script: {
      identity: [
        'position=$((${LSB_JOBINDEX:-0} > 0 ? LSB_JOBINDEX - 1 : 0))',
        'job=$LSB_JOBID',
        // This variable is for bsub, not for the task.
        'unset LSB_NTRIES',
      ],
      signals: 'looked',
      reaches: 'all',
      standsBack: true,
    },
    scriptFile: true,
    submit: (submission, script) => ({
      argv: ['bsub', ...submitArguments(submission, script, config)],
    }),
    readSubmitted,
    refuse: (submission, capacity) => beyondNodes(submission, capacity, config.queue),
    query: ({ users, onlyTag }) => ({
      argv: [
        'bjobs',
        '-a',
        '-u',
        users.length === 1 ? (users[0] ?? 'all') : 'all',
        '-J',
        onlyTag === undefined ? 'gn-*' : jobNameOf(onlyTag),
        '-o',
        jobFields,
        '-json',
      ],
    }),
    readRows(result) {
      if (result.code !== 0) {
        if (/no (matching |unfinished )?job found|is not found/i.test(result.stderr)) return []
        throw failure('bjobs', result)
      }
      const rows = parseJobs(result.stdout)
      if (!rows) throw unreadable('bjobs', result.stdout)
      return rows
    },
    async gone(shell, missing, signal) {
      const ids = missing.flatMap((job) => operands({ ...job, resources: nothing }))
      const argv = ['bacct', '-l', '-UF', '-u', 'all', ...ids]
      const result = await shell.run({ argv }, signal)
      return result.code === 0 ? parseAccounting(result.stdout) : []
    },
    cancel: (target) => [{ argv: ['bkill', ...operands(target)] }],
    readCancelled(result) {
      if (result.code === 0 || isOver(result.stderr)) return
      throw failure('bkill', result)
    },
    control: controlCommands,
    readControlled: controlled,
    async capacity(shell, signal) {
      const fields = config.gpus === true ? `${hostFields} ${hostGpuFields}` : hostFields
      // Without -X, a condensed group of hosts counts as one host.
      const hostText = await shell.ask(['bhosts', '-X', '-o', fields, '-json'], signal)
      const hosts = parseHosts(hostText)
      if (!hosts) throw unreadable('bhosts', hostText)
      const queueText = await shell.ask(['bqueues', '-l'], signal)
      const queues = parseQueues(queueText)
      if (!queues) throw unreadable('bqueues', queueText)
      const memory = parseMemory(await shell.ask(['lshosts', '-w'], signal))
      const names = config.licences ?? []
      const shared =
        names.length === 0 ? new Map<string, number>() : await sharedResources(shell, signal)
      const missing = names.filter((name) => !shared.has(name))
      const byDefault = queues.filter(({ isDefault }) => isDefault).map(({ name }) => name)
      const wanted =
        config.queue ?? defaultQueue(byDefault.join(',') || undefined, config.extraArguments)
      const usable = hosts.filter((host) => host.usable)
      const sum = (of: (host: (typeof usable)[number]) => number): number =>
        usable.reduce((total, host) => total + of(host), 0)
      const reasons = queueReasons('LSF', wanted, queues)
      if (missing.length > 0) {
        reasons.push(`LSF has no shared resource ${missing.join(', ')}: these licences count 0`)
      }
      return {
        ...(reasons.length > 0 && { reasons }),
        coresTotal: sum(({ cores }) => cores),
        coresFree: sum(({ cores, coresBusy }) => Math.max(0, cores - coresBusy)),
        memoryBytesTotal: sum(({ name }) => memory.get(name) ?? 0),
        // Only lsload has the memory in use, and only for the moment. So the share of idle slots is
        // used instead.
        memoryBytesFree: sum(({ name, cores, coresBusy }) =>
          Math.floor(
            ((memory.get(name) ?? 0) * Math.max(0, cores - coresBusy)) / Math.max(1, cores),
          ),
        ),
        nodesTotal: usable.length,
        ...(config.gpus === true && {
          gpusTotal: sum(({ gpus }) => gpus),
          gpusFree: sum(({ gpus, gpusBusy }) => Math.max(0, gpus - gpusBusy)),
        }),
        ...commonNode(
          usable.map(({ name, cores }) => ({ cores, memoryBytes: memory.get(name) ?? 0 })),
        ),
        licences: names.map((name) => ({ name, count: shared.get(name) ?? 0 })),
        tasksQueued: queues.reduce((total, queue) => total + queue.slotsWaiting, 0),
        tasksRunning: queues.reduce((total, queue) => total + queue.slotsRunning, 0),
        queues: queues
          .filter(
            ({ usable: open, name }) =>
              open && (wanted === undefined || wanted.split(',').includes(name)),
          )
          .map((queue) => queueCapacity(queue, hosts, memory)),
      }
    },
  }
}

/**
 * All are asked for: the command fails if it is given a name that LSF does not know. It also fails
 * where there are none.
 */
async function sharedResources(
  shell: BatchShell,
  signal: AbortSignal,
): Promise<ReadonlyMap<string, number>> {
  const result = await shell.run({ argv: ['bhosts', '-s'] }, signal)
  if (result.code !== 0 && isAway(result.stderr)) throw failure('bhosts', result)
  return parseShared(result.stdout)
}

const nothing = { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 1 }

function abilitiesOf(config: LsfConfig): Abilities {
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
    reservations: true,
    gpus: config.gpus ?? false,
    licences: (config.licences ?? []).length > 0,
    nodes: true,
    chunks: true,
    accounts: true,
    seenAt: false,
  }
}

export function submitArguments(
  submission: Submission,
  script: JobScript,
  config: LsfConfig,
): string[] {
  const { tag, tasks, resources } = submission
  const queue = submission.queue ?? config.queue
  const name = jobNameOf(tag)
  return [
    '-J',
    tasks.length > 1 ? `${name}[1-${tasks.length}]` : name,
    '-Jd',
    commentOf(submission),
    '-o',
    '/dev/null',
    '-i',
    '/dev/null',
    '-cwd',
    '/',
    // If LSF started a task again by itself, it would run twice under one contract.
    '-rn',
    ...needs(resources, config),
    '-W',
    String(Math.ceil(resources.walltimeSeconds / 60)),
    // Here several queues are separated by blanks.
    ...(queue === undefined ? [] : ['-q', queue.replaceAll(',', ' ')]),
    ...withAccount(config.extraArguments, '-P', submission),
    // LSF joins the arguments and gives them to a shell.
    '/bin/sh',
    quote(script.path),
  ]
}

function needs(resources: Submission['resources'], config: LsfConfig): string[] {
  const chunks = resources.chunks ?? [
    {
      nodes: 1,
      coresPerNode: resources.coresPerTask,
      memoryBytesPerNode: resources.memoryBytesPerTask,
      gpusPerNode: resources.gpusPerTask ?? 0,
    },
  ]
  const slots = chunks.reduce((sum, chunk) => sum + chunk.nodes * chunk.coresPerNode, 0)
  const memoryOf = (bytes: number, cores: number): number =>
    Math.ceil(bytes / mebibyte / (config.memoryPerSlot ? cores : 1))
  const parts = chunks.map(({ nodes, coresPerNode, memoryBytesPerNode }) => {
    const span = nodes === 1 ? 'span[hosts=1]' : `span[ptile=${coresPerNode}]`
    const memory = memoryOf(memoryBytesPerNode, coresPerNode)
    const text = memory > 0 ? `rusage[mem=${memory}MB] ${span}` : span
    return chunks.length === 1 ? text : `${nodes * coresPerNode}*{${text}}`
  })
  const most = Math.max(...chunks.map(({ memoryBytesPerNode }) => memoryBytesPerNode))
  const gpus = Math.max(...chunks.map(({ gpusPerNode }) => gpusPerNode))
  return [
    '-n',
    String(slots),
    '-R',
    parts.join('+'),
    ...(most > 0 ? ['-M', `${Math.ceil(most / mebibyte)}MB`] : []),
    ...(gpus > 0 ? ['-gpu', `num=${gpus}`] : []),
    ...(resources.licences ?? []).flatMap(({ name, count }) => ['-R', `rusage[${name}=${count}]`]),
  ]
}

function readSubmitted(result: RunResult): ReturnType<SchedulerDialect['readSubmitted']> {
  const jobId = parseSubmitted(result.stdout)
  if (result.code === 0 && jobId !== undefined) return ok({ jobId })
  const refusal = refusalOf(result.stderr)
  if (refusal) return refuse(refusal)
  if (result.code !== 0) throw failure('bsub', result)
  const words = `expected a job id of bsub, got ${result.stdout.trim().slice(0, 200)}`
  throw new SchedulerFailure('malformed', words)
}

function failure(program: string, result: RunResult): SchedulerFailure {
  const said = `${program} failed: ${result.stderr.trim() || `exit code ${result.code}`}`
  return isAway(result.stderr) ? new SchedulerFailure('unreachable', said) : failed(program, result)
}

/** `12`, or `12[1-2,5]` with LSF's own numbers. */
function operands({ jobId, tasks, positions }: Target): string[] {
  if (positions === 'all' || tasks === 1) return [jobId]
  return [`${jobId}[${formatIndexes(positions.map((position) => position + 1))}]`]
}

/** Whether a command complained only of jobs that have ended. */
function isOver(stderr: string): boolean {
  const lines = stderr.split('\n').filter((line) => line.trim() !== '')
  return (
    lines.length > 0 &&
    lines.every((line) => /already finished|no matching job|is not found/i.test(line))
  )
}

function controlCommands(verb: ControlVerb, target: Target): BatchCommand[] {
  // For a whole array, LSF would hold the waiting jobs and suspend the running ones at once. So
  // every index is named.
  const { tasks, positions } = target
  const all = Array.from({ length: tasks }, (_, position) => position)
  const named = operands({ ...target, positions: positions === 'all' ? all : positions })
  switch (verb.kind) {
    case 'hold':
    case 'suspend':
      return [{ argv: ['bstop', ...named] }]
    case 'release':
    case 'resume':
      return [{ argv: ['bresume', ...named] }]
    case 'requeue':
      return [{ argv: ['brequeue', ...named] }]
    case 'signal':
      return []
  }
}

function controlled(_verb: ControlVerb, result: RunResult): ControlRefusal | undefined {
  if (result.code === 0 || isOver(result.stderr)) return undefined
  const words = result.stderr.trim().replaceAll('\n', '; ')
  if (/permission|not allowed/i.test(words)) return { reason: 'refused', words }
  if (/has not started|has already started|not in|suspended/i.test(words)) {
    return { reason: 'state', words }
  }
  throw failure('the command', result)
}
