// Parses the JSON output of condor_q, condor_history and condor_status. Pure. Tested against
// fixtures modeled on the HTCondor manual and source code (test/fixtures/htcondor).

import { mebibyte } from '../../../protocol/base/units.ts'
import { parseJson } from '../../system/decoding.ts'
import type { BatchPhase, BatchRow } from '../batch/dialect.ts'
import { requireSuccess, unreadable } from '../batch/shell.ts'
import { commonNode, type Capacity, type QueueCapacity } from '../capacity.ts'
import type { SubmitRefusal } from '../driver.ts'
import { largestNodes } from '../largest.ts'
import type { RunResult } from '../processes/exec.ts'

export type Ad = Readonly<Record<string, unknown>>

/** Custom ClassAd attribute that contains the job's tranche tag. */
export const tagAttribute = 'GridnodeTranche'
/** Maximum number of starts of the job. A requeue raises it. */
export const startsAttribute = 'GridnodeStarts'
/** Set if the driver suspended the job, in which case the suspended time is charged. */
export const suspendedAttribute = 'GridnodeSuspended'

/** Argument of `-attributes` for condor_q and condor_history. */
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

/**
 * Parses a list of ClassAds. Empty output is an empty list. Returns undefined for any other input.
 */
export function parseAds(text: string): Ad[] | undefined {
  if (text.trim() === '') return []
  const parsed = parseJson(text)
  if (!Array.isArray(parsed)) return undefined
  const ads = parsed as unknown[]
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

/** Parses the rows of gridnode jobs. Returns undefined if any of them is malformed. */
export function parseJobs(text: string): BatchRow[] | undefined {
  const ads = parseAds(text)
  if (!ads) return undefined
  const rows: BatchRow[] = []
  for (const ad of ads) {
    const tag = textAt(ad, tagAttribute)
    if (!/^[0-9a-f]{16}$/.test(tag)) continue
    const cluster = numberAt(ad, 'ClusterId')
    const progress = progressOf(ad)
    if (cluster < 1 || !progress) return undefined
    rows.push({ tag, jobId: String(cluster), positions: [numberAt(ad, 'ProcId')], ...progress })
  }
  return rows
}

/** Returns undefined if the job's status is unknown. */
export function progressOf(ad: Ad): Omit<BatchRow, 'tag' | 'jobId' | 'positions'> | undefined {
  const phase = phaseOf(ad)
  if (phase === undefined) return undefined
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
    phase,
    startEpochMs: numberAt(ad, 'JobCurrentStartDate') * 1_000,
    endEpochMs: ended ? changed * 1_000 : 0,
    exitCode: phase === 'exited' ? code : undefined,
    reason: reasonOf(ad, phase),
    ...(cpuMs > 0 ? { cpuMs } : {}),
    ...(memoryBytes > 0 ? { memoryBytesPeak: memoryBytes } : {}),
    ...(ended && suspendedSeconds(ad) > 0 ? { suspendedMs: suspendedSeconds(ad) * 1_000 } : {}),
  }
}

/**
 * Returns the hold or removal reason. HTCondor's own reason would quote the entire periodic_remove
 * expression.
 */
function reasonOf(ad: Ad, phase: BatchPhase): string {
  const removed = textAt(ad, 'RemoveReason')
  const held = textAt(ad, 'HoldReason') || textAt(ad, 'LastHoldReason')
  if (!isByPolicy(ad)) return removed || textAt(ad, 'HoldReason')
  if (phase === 'lost') return 'HTCondor would have restarted the task'
  return phase === 'memory' ? held : ''
}

/**
 * Returns the time for which the site suspended the job, for example in favor of the machine's
 * owner.
 */
function suspendedSeconds(ad: Ad): number {
  if (ad[suspendedAttribute] === true) return 0
  // The cumulative value includes earlier runs, but it is the only value available for a removed
  // job.
  const isCompleted = numberAt(ad, 'CompletionDate') > 0
  return numberAt(ad, isCompleted ? 'CommittedSuspensionTime' : 'CumulativeSuspensionTime')
}

/** JobStatus values, from the manual's appendix of job status codes. */
const statuses = {
  idle: 1,
  running: 2,
  removed: 3,
  completed: 4,
  held: 5,
  transferring: 6,
  suspended: 7,
} as const

/** HoldReasonCode values of ordinary job holds: condor_hold, submitted on hold, spooling input. */
const ordinaryHoldCodes = [1, 15, 16]

/**
 * Returns whether a job is (or, with `Last`, was) held for exceeding its memory limit. Code 34 is
 * the cgroup limit. Code 21 is a machine policy, with subcode 102 for HOLD_IF_MEMORY_EXCEEDED.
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
      if (ordinaryHoldCodes.includes(numberAt(ad, 'HoldReasonCode'))) return 'held'
      return isOverMemory(ad) ? 'memory' : 'stuck'
    case statuses.removed:
      // While RemoteHost is set, the job's processes are still being terminated.
      return textAt(ad, 'RemoteHost') === '' ? removedPhase(ad) : 'running'
    default:
      return undefined
  }
}

function isByPolicy(ad: Ad): boolean {
  return /PeriodicRemove/i.test(textAt(ad, 'RemoveReason'))
}

/**
 * Returns the phase of a job that was removed by the driver's periodic_remove (driver.ts) or by a
 * user.
 */
function removedPhase(ad: Ad): BatchPhase {
  // condor_rm on an entire cluster also removes its completed jobs.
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

/** Parses the output of `condor_submit -terse`: `12.0 - 12.3`. */
export function parseSubmitted(text: string): string | undefined {
  return /^(\d+)\.\d+ - \1\.\d+\s*$/m.exec(text)?.[1]
}

/** HTCondor has no time limits, which is represented as 366 days. */
const unlimitedSeconds = 366 * 86_400

/**
 * Parses the slots of `condor_status` and the schedds of `condor_status -schedd`. A partitionable
 * slot reports its remaining resources. Its dynamic slots are included in its total.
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
    // A task occupies one slot, so the largest slot determines a machine's maximum task size.
    const machine = textAt(slot, 'Machine')
    const known = machines.get(machine) ?? { cores: 0, memory: 0 }
    machines.set(machine, {
      cores: Math.max(known.cores, cores),
      memory: Math.max(known.memory, memory),
    })
  }
  const sizes = [...machines.values()]
  const nodes = sizes.map(({ cores, memory }) => ({ cores, memoryBytes: memory }))
  const queue: QueueCapacity = {
    name: queueName,
    coresTotal,
    coresFree,
    walltimeSecondsMax: unlimitedSeconds,
    memoryBytesPerNodeMax: Math.max(0, ...sizes.map(({ memory }) => memory)),
    coresPerNodeMax: Math.max(0, ...sizes.map(({ cores }) => cores)),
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
 * Parses the output of `condor_config_val -negotiator NAMES`: one value per line, in argument
 * order, or `Not defined`.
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

/** Matches the start of condor_submit's message when the schedd did not respond. */
const unreachableText =
  /^(failed to connect|can't (find|connect)|unable to |(cedar|secman|authenticate|daemon):\d)/im
const uncommitted = /^Failed to commit job submission into the queue\.\s*/m

/**
 * Classifies a condor_submit error. Returns undefined if the outcome is ambiguous. A schedd that
 * rejects a commit states a reason, so a missing reason means that its response was lost.
 */
export function refusalOf(stderr: string): SubmitRefusal | undefined {
  const plain = stderr.replaceAll(/^ERROR: /gm, '').trim()
  const words = plain.replace(uncommitted, '').replaceAll(/\s*\n\s*/g, '; ')
  if (words === '' || unreachableText.test(plain)) return undefined
  if (/would exceed|MAX_JOBS/i.test(words)) return { reason: 'full', words }
  return { reason: 'refused', words }
}
