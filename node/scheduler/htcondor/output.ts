// Reads the output of HTCondor: the JSON of condor_q, condor_history and condor_status. Pure, and
// tested with output in the form that its manual and sources show (test/fixtures/htcondor).

import type { BatchPhase, BatchRow } from '../batch/dialect.ts'
import { requireSuccess, unreadable } from '../batch/shell.ts'
import { commonNode, type Capacity, type QueueCapacity, type SubmitRefusal } from '../driver.ts'
import { largestNodes } from '../largest.ts'
import type { RunResult } from '../processes/exec.ts'

export type Ad = Readonly<Record<string, unknown>>

/** Our attribute in a job's ClassAd: the tranche. */
export const tagAttribute = 'GridnodeTranche'
/** How often the job may start. A requeue raises it. */
export const startsAttribute = 'GridnodeStarts'
/** The job was suspended by our own command, so the time counts as used. */
export const suspendedAttribute = 'GridnodeSuspended'

/** `-attributes` of condor_q and condor_history. */
export const jobAttributes = [
  'ClusterId',
  'ProcId',
  'JobStatus',
  'LastJobStatus',
  tagAttribute,
  'EnteredCurrentStatus',
  'JobCurrentStartDate',
  'CompletionDate',
  'ExitBySignal',
  'ExitCode',
  'ExitSignal',
  'RemoteHost',
  'RemoveReason',
  'HoldReason',
  'HoldReasonCode',
  'HoldReasonSubCode',
  'LastHoldReasonCode',
  'LastHoldReasonSubCode',
  'LastHoldReason',
  'RemoteUserCpu',
  'RemoteSysCpu',
  'ResidentSetSize',
  'CumulativeSuspensionTime',
  'CommittedSuspensionTime',
  suspendedAttribute,
].join(',')

export const slotAttributes =
  'Name,Machine,SlotType,State,Cpus,TotalSlotCpus,Memory,TotalSlotMemory,GPUs,TotalSlotGPUs'

/** No output is an empty list. Undefined for anything but a list of ClassAds. */
export function parseAds(text: string): Ad[] | undefined {
  if (text.trim() === '') return []
  let whole: unknown
  try {
    whole = JSON.parse(text)
  } catch {
    return undefined
  }
  if (!Array.isArray(whole)) return undefined
  const ads = whole as unknown[]
  const isAd = (value: unknown): value is Ad => typeof value === 'object' && value !== null
  return ads.every(isAd) ? ads : undefined
}

function numberAt(ad: Ad, name: string): number {
  const value = ad[name]
  return typeof value === 'number' && Number.isFinite(value) ? value : 0
}

function textAt(ad: Ad, name: string): string {
  const value = ad[name]
  return typeof value === 'string' ? value : ''
}

/** The rows of our jobs; undefined when one of ours cannot be read. */
export function parseJobs(text: string): BatchRow[] | undefined {
  const ads = parseAds(text)
  if (!ads) return undefined
  const rows: BatchRow[] = []
  for (const ad of ads) {
    const tag = textAt(ad, tagAttribute)
    if (!/^[0-9a-f]{16}$/.test(tag)) continue
    const cluster = numberAt(ad, 'ClusterId')
    const phase = phaseOf(ad)
    if (cluster < 1 || phase === undefined) return undefined
    rows.push({
      tag,
      jobId: String(cluster),
      positions: [numberAt(ad, 'ProcId')],
      phase,
      ...measures(ad, phase),
    })
  }
  return rows
}

function measures(
  ad: Ad,
  phase: BatchPhase,
): Omit<BatchRow, 'tag' | 'jobId' | 'positions' | 'phase'> {
  const ended = !['queued', 'held', 'stuck', 'running', 'suspended'].includes(phase)
  const cpuMs = Math.round((numberAt(ad, 'RemoteUserCpu') + numberAt(ad, 'RemoteSysCpu')) * 1_000)
  const memoryBytes = numberAt(ad, 'ResidentSetSize') * 1024
  const code =
    ad['ExitBySignal'] === true
      ? 128 + numberAt(ad, 'ExitSignal')
      : typeof ad['ExitCode'] === 'number'
        ? ad['ExitCode'] & 0xff
        : undefined
  const changed = numberAt(ad, 'CompletionDate') || numberAt(ad, 'EnteredCurrentStatus')
  return {
    startEpochMs: numberAt(ad, 'JobCurrentStartDate') * 1_000,
    endEpochMs: ended ? changed * 1_000 : 0,
    exitCode: phase === 'exited' ? code : undefined,
    reason: reasonOf(ad, phase),
    ...(ended && cpuMs > 0 ? { cpuMs } : {}),
    ...(ended && memoryBytes > 0 ? { memoryBytesPeak: memoryBytes } : {}),
    ...(ended && suspendedSeconds(ad) > 0 ? { suspendedMs: suspendedSeconds(ad) * 1_000 } : {}),
  }
}

/** HTCondor itself would name the whole expression of our periodic_remove. */
function reasonOf(ad: Ad, phase: BatchPhase): string {
  const removed = textAt(ad, 'RemoveReason')
  const held = textAt(ad, 'HoldReason') || textAt(ad, 'LastHoldReason')
  if (!isByPolicy(ad)) return removed || textAt(ad, 'HoldReason')
  if (phase === 'lost') return 'HTCondor would have started it a second time'
  return phase === 'memory' ? held : ''
}

/** For how long the site had suspended it, for example for the owner of the machine. */
function suspendedSeconds(ad: Ad): number {
  if (ad[suspendedAttribute] === true) return 0
  // The sum has that of earlier runs, too. Of a run that was removed there is no other.
  const isCompleted = numberAt(ad, 'CompletionDate') > 0
  return numberAt(ad, isCompleted ? 'CommittedSuspensionTime' : 'CumulativeSuspensionTime')
}

/** JobStatus, in the manual's appendix of job status codes. */
const statuses = {
  idle: 1,
  running: 2,
  removed: 3,
  completed: 4,
  held: 5,
  transferring: 6,
  suspended: 7,
} as const

/** HoldReasonCode: by condor_hold, submitted so, waiting for its input. */
const waitsWhile = [1, 15, 16]

/**
 * Whether a job is, or with `Last` was, held for using too much memory. Code 34 is the limit of its
 * control group. 21 is a policy of the machine, with 102 for HOLD_IF_MEMORY_EXCEEDED.
 */
function isOverMemory(ad: Ad, which: '' | 'Last' = ''): boolean {
  const code = numberAt(ad, `${which}HoldReasonCode`)
  return code === 34 || (code === 21 && numberAt(ad, `${which}HoldReasonSubCode`) === 102)
}

function phaseOf(ad: Ad): BatchPhase | undefined {
  switch (ad['JobStatus']) {
    case statuses.idle:
      return 'queued'
    case statuses.running:
    case statuses.transferring:
      return 'running'
    case statuses.suspended:
      return 'suspended'
    case statuses.completed:
      return 'exited'
    case statuses.held:
      if (waitsWhile.includes(numberAt(ad, 'HoldReasonCode'))) return 'held'
      return isOverMemory(ad) ? 'memory' : 'stuck'
    case statuses.removed:
      // While a machine is named, its processes are still being ended.
      return textAt(ad, 'RemoteHost') === '' ? whyRemoved(ad) : 'running'
    default:
      return undefined
  }
}

function isByPolicy(ad: Ad): boolean {
  return /PeriodicRemove/i.test(textAt(ad, 'RemoveReason'))
}

/** By our own periodic_remove (driver.ts), or by a person. */
function whyRemoved(ad: Ad): BatchPhase {
  // condor_rm of a whole cluster also removes those of its jobs that had ended.
  if (ad['LastJobStatus'] === statuses.completed) return 'exited'
  if (!isByPolicy(ad)) return 'cancelled'
  switch (ad['LastJobStatus']) {
    case statuses.running:
    case statuses.suspended:
    case statuses.transferring:
      return 'walltime'
    case statuses.held:
      return isOverMemory(ad) || isOverMemory(ad, 'Last') ? 'memory' : 'cancelled'
    case statuses.idle:
      return 'lost'
    default:
      return 'cancelled'
  }
}

/** `condor_submit -terse`: `12.0 - 12.3`. */
export function parseSubmitted(text: string): string | undefined {
  return /^(\d+)\.\d+ - \1\.\d+\s*$/m.exec(text)?.[1]
}

const mebibyte = 1024 * 1024
/** Stands for HTCondor's missing time limits: a year and a day. */
const endless = 366 * 86_400

/**
 * Reads the slots of `condor_status` and the schedulers of `condor_status -schedd`. A divisible
 * slot shows what is left of it. The slots that were made of it are part of its total.
 */
export function parseCapacity(
  slotText: string,
  scheddText: string,
  queueName: string,
): Capacity | undefined {
  const slots = parseAds(slotText)
  const schedds = parseAds(scheddText)
  if (!slots || !schedds) return undefined
  const machines = new Map<string, { cores: number; memory: number }>()
  let [coresTotal, coresFree, memoryTotal, memoryFree, gpusTotal, gpusFree] = [0, 0, 0, 0, 0, 0]
  for (const slot of slots) {
    const state = textAt(slot, 'State')
    const type = textAt(slot, 'SlotType')
    if (type === 'Dynamic' || state === 'Owner' || state === 'Drained') continue
    const divided = type === 'Partitionable'
    const cores = numberAt(slot, divided ? 'TotalSlotCpus' : 'Cpus')
    const memory = numberAt(slot, divided ? 'TotalSlotMemory' : 'Memory') * mebibyte
    const free = divided || state === 'Unclaimed'
    coresTotal += cores
    memoryTotal += memory
    coresFree += free ? numberAt(slot, 'Cpus') : 0
    gpusTotal += numberAt(slot, divided ? 'TotalSlotGPUs' : 'GPUs')
    gpusFree += free ? numberAt(slot, 'GPUs') : 0
    memoryFree += free ? numberAt(slot, 'Memory') * mebibyte : 0
    // One task takes one slot, so the largest slot is the most that a machine can give.
    const machine = textAt(slot, 'Machine')
    const known = machines.get(machine) ?? { cores: 0, memory: 0 }
    machines.set(machine, {
      cores: Math.max(known.cores, cores),
      memory: Math.max(known.memory, memory),
    })
  }
  const most = [...machines.values()]
  const nodes = most.map(({ cores, memory }) => ({ cores, memoryBytes: memory }))
  const queue: QueueCapacity = {
    name: queueName,
    coresTotal,
    coresFree,
    walltimeSecondsMax: endless,
    memoryBytesPerNodeMax: Math.max(0, ...most.map(({ memory }) => memory)),
    coresPerNodeMax: Math.max(0, ...most.map(({ cores }) => cores)),
    nodes: largestNodes(nodes),
  }
  return {
    coresTotal,
    coresFree,
    memoryBytesTotal: memoryTotal,
    memoryBytesFree: memoryFree,
    nodesTotal: machines.size,
    gpusTotal,
    gpusFree,
    ...commonNode(nodes),
    tasksQueued: schedds.reduce((sum, ad) => sum + numberAt(ad, 'TotalIdleJobs'), 0),
    tasksRunning: schedds.reduce((sum, ad) => sum + numberAt(ad, 'TotalRunningJobs'), 0),
    queues: [queue],
  }
}

/**
 * Reads the values of `condor_config_val -negotiator NAMES`, one a line in their order. A name
 * without a value has `Not defined` there.
 */
export function parseSettings(
  names: readonly string[],
  result: RunResult,
): ReadonlyMap<string, number> {
  const lines = requireSuccess('condor_config_val', result).trim().split('\n')
  if (lines.length !== names.length) throw unreadable('condor_config_val', result.stdout)
  const values = names.flatMap((name, at) => {
    const line = lines[at] ?? ''
    return /^not defined/i.test(line) ? [] : [[name, Number.parseInt(line, 10) || 0] as const]
  })
  return new Map(values)
}

/** How condor_submit begins its message if the schedd did not answer. */
const away =
  /^(failed to connect|can't (find|connect)|unable to |(cedar|secman|authenticate|daemon):\d)/im
const uncommitted = /^Failed to commit job submission into the queue\.\s*/m

/**
 * Why condor_submit refuses; undefined when that is not clear. A schedd that refuses to commit a
 * submission gives a reason. Without a reason its answer was lost.
 */
export function refusalOf(stderr: string): SubmitRefusal | undefined {
  const plain = stderr.replaceAll(/^ERROR: /gm, '').trim()
  const words = plain.replace(uncommitted, '').replaceAll(/\s*\n\s*/g, '; ')
  if (words === '' || away.test(plain)) return undefined
  if (/would exceed|MAX_JOBS/i.test(words)) return { reason: 'full', words }
  return { reason: 'refused', words }
}
