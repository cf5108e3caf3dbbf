// Implements the dialect of IBM Spectrum LSF, volclava and OpenLava: one bsub per tranche, one bjobs
// for all tasks, and bkill, bstop, bresume, brequeue, bhist, bhosts, bqueues and lshosts.
//
// LSF run limits are in minutes, and array indexes start at 1. The job script is passed by path,
// because bsub would parse every line that starts with #BSUB in a script on standard input.

import { ok, refuse } from '../../../protocol/base/outcome.ts'
import { quotedWord } from '../../../protocol/base/shell-word.ts'
import { mebibyte } from '../../../protocol/base/units.ts'
import { selectorValues } from '../../../protocol/rules/jobs/platform/node-selectors.ts'
import { clock } from '../../system/clock.ts'
import { withAccount } from '../batch/charge-account.ts'
import type {
  BatchCommand,
  BatchRow,
  BatchShell,
  JobRequest,
  JobScript,
  SchedulerDialect,
  Target,
} from '../batch/dialect.ts'
import type { BatchConfig, BatchDriver } from '../batch/driver.ts'
import { formatIndexes } from '../batch/indexes.ts'
import { commentOf, jobNameOf, tagOfName } from '../batch/job-script.ts'
import { checkNodeLimits, defaultQueue, queueOf } from '../batch/limits.ts'
import { queueReasons } from '../batch/queue-reasons.ts'
import { lsfTime } from '../batch/rentals/timing.ts'
import { routedDriver } from '../batch/routed-dialect.ts'
import { unreadable } from '../batch/shell.ts'
import { commonNode, type Capacity } from '../capacity.ts'
import {
  chunksOf,
  SchedulerFailure,
  type Abilities,
  type ControlAction,
  type ControlRefusal,
  type SubmitRefusal,
} from '../driver.ts'
import type { RunResult } from '../processes/exec.ts'
import { memoryLimit, readConventions, reservedMemory, type Conventions } from './conventions.ts'
import { rowOf, type LsfJob } from './job-blocks.ts'
import {
  confirmedJobs,
  failure,
  lacksHistory,
  pastJobs,
  readJobIds,
  readJobs,
  withTerminations,
} from './job-queries.ts'
import {
  hostGroupsOf,
  hostsOf,
  isSettled,
  isUnreachable,
  parseHostGroups,
  parseHosts,
  parseMemory,
  parseQueues,
  parseShared,
  parseSubmitted,
  queueCapacity,
  refusalOf,
} from './output.ts'
import { inheritedProfile } from './profile.ts'

export interface LsfConfig extends BatchConfig {
  /** Comma-separated default queues. If omitted, LSF's default queues are used. */
  readonly queue?: string
  /** Appended unchanged to every bsub command, for example `-P`, `grid`. */
  readonly extraArguments?: readonly string[]
  /** Whether LSF kills jobs that exceed their memory limit. Default: false. */
  readonly memoryEnforced?: boolean
  /** Memory is reserved per slot, even if bparams does not show RESOURCE_RESERVE_PER_TASK. */
  readonly memoryPerSlot?: boolean
  /** Whether the hosts have GPUs that LSF manages (`-gpu`). */
  readonly gpus?: boolean
  /** Licenses, named after their shared resources. */
  readonly licences?: readonly string[]
}

const ibmDefaults: Conventions = { product: 'ibm', unitBytes: undefined, isPerTask: undefined }

export function lsfDriver(config: LsfConfig): BatchDriver {
  const history = { isMissing: false }
  return routedDriver(config, { queue: config.queue, queues: 'list' }, (queue, route) =>
    lsfDialect(
      {
        ...config,
        ...(queue !== undefined && { queue }),
        extraArguments: [...(config.extraArguments ?? []), ...(route?.arguments ?? [])],
      },
      history,
    ),
  )
}

/** @param history shared by the dialects of all routes, of which only one polls */
export function lsfDialect(config: LsfConfig, history = { isMissing: false }): SchedulerDialect {
  const submitEnvironment = inheritedProfile(config.environment)
  // The engine reads the capacity before its first submission.
  let site = ibmDefaults
  return {
    kind: 'lsf',
    title: 'LSF',
    queue: config.queue,
    abilities: abilitiesOf(config),
    // Without a retry limit, the commands wait indefinitely for an LSF daemon that is down.
    environment: { ...submitEnvironment, LC_ALL: 'C', TZ: 'UTC', LSB_NTRIES: '1' },
    submitEnvironment: { ...submitEnvironment, LSB_NTRIES: '1' },
    script: {
      identity: [
        'position=$((${LSB_JOBINDEX:-0} > 0 ? LSB_JOBINDEX - 1 : 0))',
        'job=$LSB_JOBID',
        // This variable is for bsub, not for the task.
        'unset LSB_NTRIES',
      ],
      printNode: 'echo "${LSB_HOSTS%% *}"',
      signals: 'looked',
      reaches: 'all',
      suspendsForLocalJobs: true,
    },
    scriptFile: true,
    defersJobs: true,
    submit: (submission, script) => ({
      argv: ['bsub', ...submitArguments(submission, script, config, site)],
    }),
    readSubmitted,
    refuse: (submission, capacity) =>
      checkProduct(submission, site) ?? checkNodeLimits(submission, capacity, config.queue),
    accountJobs: {
      list: (user) => ['bjobs', '-UF', '-u', user],
      read: readJobIds,
      cancelProgram: 'bkill',
    },
    query: ({ users, jobs, onlyTag }) => ({
      argv: [
        'bjobs',
        '-UF',
        '-a',
        '-u',
        users.length === 1 ? (users[0] ?? 'all') : 'all',
        // mbatchd filters by name. With several IDs alone, it would send all jobs of the cluster.
        '-J',
        jobNameOf(onlyTag ?? '*'),
        ...(onlyTag === undefined ? jobs.map(({ jobId }) => jobId) : []),
      ],
    }),
    readRows: (result) => rowsOf(readJobs(result), config, site),
    async completeRows(shell, result, signal) {
      const jobs = await withTerminations(shell, await confirmedJobs(shell, result, signal), signal)
      history.isMissing = lacksHistory(shell)
      return rowsOf(jobs, config, site)
    },
    async queryAccounting(shell, missing, signal) {
      const ids = missing.map(({ jobId }) => jobId)
      return rowsOf(await pastJobs(shell, ids, signal), config, site)
    },
    cancel: (target) => [{ argv: ['bkill', ...operands(target)] }],
    readCancelled(result) {
      if (result.code === 0 || isSettled(result.stderr)) return
      throw failure('bkill', result)
    },
    control: controlCommands,
    holdSuspends: true,
    readControlled,
    async capacity(shell, signal) {
      site = await readConventions(shell, shell.environment, signal)
      if (site.product === 'volclava' && site.unitBytes === undefined) {
        const message =
          'cannot read the unit of memory in lsf.conf; set LSF_ENVDIR in scheduler.environment'
        throw new SchedulerFailure('malformed', message)
      }
      const seen = await readCapacity(shell, config, site, signal)
      const reason =
        'bhist shows no jobs, so killed tasks count as failed; make lsb.events readable here'
      return history.isMissing ? { ...seen, reasons: [...(seen.reasons ?? []), reason] } : seen
    },
  }
}

/** LSF notices an exit only at its next check, so the times come from the records of the tasks. */
function rowsOf(
  jobs: readonly LsfJob[],
  { memoryEnforced = false }: LsfConfig,
  site: Conventions,
): BatchRow[] {
  const isKnownIbm = site !== ibmDefaults && site.product === 'ibm'
  return jobs.flatMap((job) => {
    const tag = tagOfName(job.name)
    if (tag === undefined) return []
    const row = { ...rowOf(job, tag, clock.now(), memoryEnforced), startEpochMs: 0, endEpochMs: 0 }
    // [LSF-5] Without an exit code, the task's record decides.
    return !isKnownIbm && job.state === 'DONE' ? { ...row, exitCode: undefined } : row
  })
}

function checkProduct(
  { resources }: JobRequest,
  { product }: Conventions,
): SubmitRefusal | undefined {
  const chunks = chunksOf(resources)
  if (product === 'ibm' || (chunks.length === 1 && !chunks[0]!.gpusPerNode)) return undefined
  return { reason: 'refused', words: `${product} cannot allocate GPUs or nodes of different sizes` }
}

async function readCapacity(
  shell: BatchShell,
  config: LsfConfig,
  { product }: Conventions,
  signal: AbortSignal,
): Promise<Capacity> {
  const isIbm = product === 'ibm'
  // An LSF that lacks a field fails the command.
  const format =
    isIbm && config.gpus ? ['-o', 'host_name status max njobs ngpus ngpus_alloc'] : ['-w']
  // Without -X, a condensed host group is reported as a single host.
  const hostText = await shell.output(['bhosts', ...(isIbm ? ['-X'] : []), ...format], signal)
  const hosts = parseHosts(hostText)
  if (!hosts) throw unreadable('bhosts', hostText)
  const queueText = await shell.output(['bqueues', '-l'], signal)
  const queues = parseQueues(queueText)
  if (!queues) throw unreadable('bqueues', queueText)
  const memory = parseMemory(await shell.output(['lshosts', '-w'], signal))
  const names = config.licences ?? []
  const shared =
    names.length === 0 ? new Map<string, number>() : await sharedResources(shell, signal)
  const missing = names.filter((name) => !shared.has(name))
  const byDefault = queues.filter(({ isDefault }) => isDefault).map(({ name }) => name)
  const selected =
    config.queue ?? defaultQueue(byDefault.join(',') || undefined, config.extraArguments)
  const own = queues.filter(({ name }) => selected?.split(',').includes(name) ?? true)
  const groupNames = [...new Set(own.flatMap(hostGroupsOf))]
  const groups = await hostGroups(shell, groupNames, product, signal)
  const usable = [...new Set(own.flatMap((queue) => hostsOf(queue, hosts, groups)))]
  const sum = (of: (host: (typeof usable)[number]) => number): number =>
    usable.reduce((total, host) => total + of(host), 0)
  const reasons = queueReasons('LSF', selected, queues)
  const unknown = groupNames.filter((name) => !groups.has(name))
  if (unknown.length > 0) {
    reasons.push(`bmgroup does not list ${unknown.join(', ')}, so all hosts are offered`)
  }
  if (config.gpus && !isIbm) reasons.push(`${product} does not allocate GPUs, so none are offered`)
  if (missing.length > 0) {
    reasons.push(
      `LSF has no shared resource ${missing.join(', ')}; these licenses are counted as 0`,
    )
  }
  return {
    ...(reasons.length > 0 && { reasons }),
    coresTotal: sum(({ cores }) => cores),
    coresFree: sum(({ cores, coresBusy }) => Math.max(0, cores - coresBusy)),
    memoryBytesTotal: sum(({ name }) => memory.get(name) ?? 0),
    // Only lsload reports memory usage, and only as a snapshot, so estimate it from the
    // fraction of idle slots.
    memoryBytesFree: sum(({ name, cores, coresBusy }) =>
      Math.floor(((memory.get(name) ?? 0) * Math.max(0, cores - coresBusy)) / Math.max(1, cores)),
    ),
    nodesTotal: usable.length,
    ...(config.gpus === true && {
      gpusTotal: sum(({ gpus }) => gpus),
      gpusFree: sum(({ gpus, gpusBusy }) => Math.max(0, gpus - gpusBusy)),
    }),
    ...commonNode(usable.map(({ name, cores }) => ({ cores, memoryBytes: memory.get(name) ?? 0 }))),
    licences: names.map((name) => ({ name, count: shared.get(name) ?? 0 })),
    tasksQueued: queues.reduce((total, queue) => total + queue.slotsWaiting, 0),
    tasksRunning: queues.reduce((total, queue) => total + queue.slotsRunning, 0),
    queues: own
      .filter((queue) => queue.usable)
      .map((queue) => queueCapacity(queue, hostsOf(queue, hosts, groups), memory)),
  }
}

/**
 * Queries all shared resources, because the command fails on a name that LSF does not know. It also
 * fails if there are no shared resources.
 */
async function sharedResources(
  shell: BatchShell,
  signal: AbortSignal,
): Promise<ReadonlyMap<string, number>> {
  const result = await shell.run({ argv: ['bhosts', '-s'] }, signal)
  if (result.code !== 0 && isUnreachable(result.stderr)) throw failure('bhosts', result)
  return parseShared(result.stdout)
}

/** The caller reports missing groups, so a site where bmgroup cannot run still hosts jobs. */
async function hostGroups(
  shell: BatchShell,
  wanted: readonly string[],
  product: Conventions['product'],
  signal: AbortSignal,
): Promise<ReadonlyMap<string, readonly string[]>> {
  if (wanted.length === 0) return new Map()
  const argv = ['bmgroup', '-r', ...(product === 'openlava' ? [] : ['-w'])]
  return parseHostGroups(await shell.output(argv, signal).catch(() => ''))
}

function abilitiesOf(config: LsfConfig): Abilities {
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
    nodes: true,
    chunks: true,
    accounts: true,
    seenAt: false,
  }
}

export function submitArguments(
  submission: JobRequest,
  script: JobScript,
  config: LsfConfig,
  site = ibmDefaults,
): string[] {
  const isIbm = site.product === 'ibm'
  const { tag, tasks, resources, beginsEpochMs } = submission
  const queue = queueOf(submission, config.queue)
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
    // These override defaults of the site. After a rerun, the job script would report a lost task.
    ...(isIbm ? ['-cwd', '/', '-rn'] : []),
    ...resourceArguments(submission, config, site),
    '-W',
    String(Math.ceil(resources.walltimeSeconds / 60)),
    // bsub expects multiple queues to be separated by spaces.
    ...(queue === undefined ? [] : ['-q', queue.replaceAll(',', ' ')]),
    ...(beginsEpochMs === undefined
      ? []
      : ['-b', lsfTime(beginsEpochMs).slice(isIbm ? 0 : 'YYYY:'.length)]),
    ...withAccount(config.extraArguments, '-P', submission),
    // A single argument reaches the shell unchanged. Further ones may be quoted again.
    `/bin/sh ${quotedWord(script.path)}`,
  ]
}

function resourceArguments(
  { resources, route }: JobRequest,
  config: LsfConfig,
  site: Conventions,
): string[] {
  const chunks = chunksOf(resources)
  const slots = chunks.reduce((sum, chunk) => sum + chunk.nodes * chunk.coresPerNode, 0)
  const memoryOf = (bytes: number, cores: number): number =>
    Math.ceil(bytes / mebibyte / (config.memoryPerSlot || site.isPerTask ? cores : 1))
  const terms = [
    ...selectorValues(resources.nodeSelectors, 'select'),
    ...(route?.constraint === undefined ? [] : [route.constraint]),
    ...(resources.excludedNodes ?? []).map((node) => `hname!='${node}'`),
  ].map((one) => `(${one})`)
  const select = terms.length > 0 ? `select[${terms.join(' && ')}] ` : ''
  // The site's own list of hosts takes precedence.
  const hosts = config.extraArguments?.includes('-m')
    ? []
    : selectorValues(resources.nodeSelectors, 'hosts')
  const parts = chunks.map(({ nodes, coresPerNode, memoryBytesPerNode }, at) => {
    const span = nodes === 1 ? 'span[hosts=1]' : `span[ptile=${coresPerNode}]`
    const memory = memoryOf(memoryBytesPerNode, coresPerNode)
    const usage = [
      ...(memory > 0 ? [`mem=${reservedMemory(memory, site)}`] : []),
      ...((at === 0 && resources.licences) || []).map(({ name, count }) => `${name}=${count}`),
    ].join(':')
    const text = `${select}${usage && `rusage[${usage}] `}${span}`
    return chunks.length === 1 ? text : `${nodes * coresPerNode}*{${text}}`
  })
  const memoryBytesMax = Math.max(...chunks.map(({ memoryBytesPerNode }) => memoryBytesPerNode))
  const gpus = Math.max(...chunks.map(({ gpusPerNode }) => gpusPerNode))
  return [
    '-n',
    String(slots),
    '-R',
    parts.join('+'),
    ...(hosts.length > 0 ? ['-m', hosts.join(' ')] : []),
    ...(memoryBytesMax > 0 ? ['-M', memoryLimit(Math.ceil(memoryBytesMax / mebibyte), site)] : []),
    ...(gpus > 0 ? ['-gpu', `num=${gpus}`] : []),
  ]
}

function readSubmitted(result: RunResult): ReturnType<SchedulerDialect['readSubmitted']> {
  const jobId = parseSubmitted(result.stdout)
  if (result.code === 0 && jobId !== undefined) return ok({ jobId })
  const refusal = refusalOf(result.stderr)
  if (refusal) return refuse(refusal)
  if (result.code !== 0) throw failure('bsub', result)
  const message = `no job ID in the output of bsub: ${result.stdout.trim().slice(0, 200)}`
  throw new SchedulerFailure('malformed', message)
}

/** Formats the job operands: `12`, or `12[1-2,5]` with LSF's one-based indexes. */
function operands({ jobId, tasks, positions }: Target): string[] {
  if (positions === 'all' || tasks === 1) return [jobId]
  return [`${jobId}[${formatIndexes(positions.map((position) => position + 1))}]`]
}

function controlCommands(action: ControlAction, target: Target): BatchCommand[] {
  // On an entire array, LSF would both hold the pending jobs and suspend the running jobs, so list
  // every index explicitly.
  const { tasks, positions } = target
  const all = Array.from({ length: tasks }, (_, position) => position)
  const named = operands({ ...target, positions: positions === 'all' ? all : positions })
  switch (action.kind) {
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

function readControlled(_action: ControlAction, result: RunResult): ControlRefusal | undefined {
  if (result.code === 0 || isSettled(result.stderr)) return undefined
  const words = result.stderr.trim().replaceAll('\n', '; ')
  if (/permission|not allowed/i.test(words)) return { reason: 'refused', words }
  if (/has not started|has already started|not in|suspended/i.test(words)) {
    return { reason: 'state', words }
  }
  throw failure('the command', result)
}
