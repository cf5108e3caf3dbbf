// Parses the output of OpenPBS and PBS Pro, and the value formats that they share with Torque.
// Pure. Tested against fixtures modeled on the OpenPBS source code (test/fixtures/openpbs).
//
// The commands run with TZ=UTC and LC_ALL=C, because qstat prints timestamps without a time zone.

import { isRecord, parseJson } from '../../system/decoding.ts'
import type { BatchPhase, BatchRow } from '../batch/dialect.ts'
import { parseIndexes as parseIndexList } from '../batch/indexes.ts'
import { tagOfName } from '../batch/job-script.ts'
import { parseUtcTime } from '../batch/utc-time.ts'
import type { QueueCapacity } from '../capacity.ts'
import type { SubmitRefusal } from '../driver.ts'
import { largestNodes } from '../largest.ts'

/** A job, subjob or array, as reported by `qstat -f`. */
export interface PbsJob {
  /** Includes brackets and the server name: `12.host`, `12[].host`, `12[3].host`. */
  readonly id: string
  readonly attributes: Attributes
}

export type Attributes = ReadonlyMap<string, string | ReadonlyMap<string, string>>

/**
 * Parses the JSON output of qstat or pbsnodes. Returns an empty list if `section` is absent, and
 * undefined for any other output.
 */
export function parsePbsJson(text: string, section: string): PbsJob[] | undefined {
  const document = parseJson(text) ?? parseJson(repairJson(text))
  if (!isRecord(document) || !('pbs_version' in document)) return undefined
  const found = document[section] ?? {}
  if (!isRecord(found)) return undefined
  const jobs: PbsJob[] = []
  for (const [id, value] of Object.entries(found)) {
    if (!isRecord(value)) return undefined
    const attributes = new Map<string, string | Map<string, string>>()
    for (const [name, one] of Object.entries(value)) {
      attributes.set(name, isRecord(one) ? flat(one) : textOf(one))
    }
    jobs.push({ id, attributes })
  }
  return jobs
}

/**
 * Repairs the invalid JSON of versions before 22.05. Version 18.1 does not escape quotes and
 * backslashes in strings, such as a node's comment. Version 20.0 prints any number-like value, such
 * as 07, without quotes. Each value is on its own line.
 */
function repairJson(text: string): string {
  const lines = text.split('\n').map((line) => {
    const [, before, value, comma] = /^(\s*(?:"[^"]*":\s*)?)"(.*)"(,?)$/.exec(line) ?? []
    if (value === undefined || parseJson(`"${value}"`) !== undefined) return line
    return `${before}${JSON.stringify(value)}${comma}`
  })
  return lines
    .join('\n')
    .replaceAll(/"(?:[^"\\]|\\.)*"|[^\s"{}[\]:,]+/g, (token) =>
      token.startsWith('"') || parseJson(token) !== undefined ? token : JSON.stringify(token),
    )
}

function flat(record: Record<string, unknown>): Map<string, string> {
  return new Map(Object.entries(record).map(([name, value]) => [name, textOf(value)]))
}

/** Converts a value to a string. Lists, such as a node's `jobs`, are joined with commas. */
function textOf(value: unknown): string {
  if (Array.isArray(value)) return value.map(textOf).join(',')
  return typeof value === 'string' ? value : JSON.stringify(value ?? '')
}

export function textAt(attributes: Attributes, name: string): string | undefined {
  const value = attributes.get(name)
  return typeof value === 'string' ? value : undefined
}

export function resourceAt(attributes: Attributes, list: string, name: string): string | undefined {
  const value = attributes.get(list)
  return typeof value === 'object' ? value.get(name) : undefined
}

interface PbsId {
  readonly number: string
  /** Array index. Undefined for a non-array job and for the array itself. */
  readonly index: number | undefined
  readonly array: boolean
}

export function parseId(id: string): PbsId | undefined {
  const match = /^(\d+)(?:(\[)(\d+)?\])?(?:\.|$)/.exec(id)
  if (!match?.[1]) return undefined
  const index = match[3] === undefined ? undefined : Number(match[3])
  return { number: match[1], index, array: match[2] !== undefined }
}

/**
 * Returns the rows of gridnode jobs, or undefined if a state is unknown. Some versions do not list
 * pending subjobs individually; the array's entry then lists their indexes.
 */
export function pbsRows(jobs: readonly PbsJob[], tagOf = tagOfName): BatchRow[] | undefined {
  const rows: BatchRow[] = []
  for (const { id, attributes } of jobs) {
    const tag = tagOf(textAt(attributes, 'Job_Name') ?? '')
    if (tag === undefined) continue
    const named = parseId(id)
    const state = textAt(attributes, 'job_state')
    if (!named || state === undefined) return undefined
    const isArrayParent = named.array && named.index === undefined
    const phase = isArrayParent
      ? arrayPhase(state, attributes)
      : named.array && !isOwn(state, attributes)
        ? 'none'
        : phaseOf(state, attributes)
    if (phase === undefined) return undefined
    // The array has finished or moved to another server. Its subjobs carry the states.
    if (phase === 'none') continue
    const positions = isArrayParent
      ? parseIndexes(textAt(attributes, 'array_indices_remaining') ?? '-')
      : named.index === undefined
        ? undefined
        : [named.index]
    if (positions === null) return undefined
    if (positions?.length === 0) continue
    rows.push({ tag, jobId: named.number, positions, phase, ...measures(attributes, phase) })
  }
  return rows
}

function measures(
  attributes: Attributes,
  phase: BatchPhase,
): Omit<BatchRow, 'tag' | 'jobId' | 'positions' | 'phase'> {
  const cpuSeconds = parseSeconds(resourceAt(attributes, 'resources_used', 'cput') ?? '') ?? 0
  const memoryBytes = parseBytes(resourceAt(attributes, 'resources_used', 'mem') ?? '') ?? 0
  const isPending = phase === 'queued' || phase === 'held' || phase === 'stuck'
  const ended = !isPending && phase !== 'running' && phase !== 'suspended'
  const status = textAt(attributes, 'Exit_status')
  return {
    // For a pending subjob, this would be the start time of its array.
    startEpochMs: isPending ? 0 : parseUtcTime(textAt(attributes, 'stime')),
    endEpochMs: ended
      ? parseUtcTime(textAt(attributes, 'obittime')) ||
        epochMs(textAt(attributes, 'history_timestamp')) ||
        parseUtcTime(textAt(attributes, 'mtime'))
      : 0,
    exitCode: status === undefined ? undefined : exitOf(Number(status)).exitCode,
    reason: /^-[12]$/.test(status ?? '') ? notStarted : (textAt(attributes, 'comment') ?? ''),
    ...(cpuSeconds > 0 ? { cpuMs: cpuSeconds * 1_000 } : {}),
    ...(memoryBytes > 0 ? { memoryBytesPeak: memoryBytes } : {}),
  }
}

/** The server's comment says only that the job has failed. */
const notStarted =
  "PBS could not start the job; check the account's home directory and the log of pbs_mom"

function arrayPhase(state: string, attributes: Attributes): BatchPhase | 'none' | undefined {
  switch (state) {
    case 'Q':
    case 'B':
    case 'T':
    case 'W':
      return 'queued'
    case 'H':
      return holdOf(attributes)
    case 'F':
    case 'M':
    case 'E':
      return 'none'
    default:
      return undefined
  }
}

/** Maps the job_state letters of pbs_job_attributes(7B) to a phase. */
function phaseOf(state: string, attributes: Attributes): BatchPhase | 'none' | undefined {
  switch (state) {
    case 'Q':
    case 'T':
    case 'W':
      return 'queued'
    case 'H':
      return holdOf(attributes)
    case 'R':
    case 'E':
      return 'running'
    case 'S':
    case 'U':
      return 'suspended'
    case 'M':
      return 'none'
    case 'F':
    case 'X':
      return endOf(attributes)
    default:
      return undefined
  }
}

/** After 21 failed starts the server sets a system hold. A dependency is a system hold too. */
function holdOf(attributes: Attributes): BatchPhase {
  const hasFailed = /too many failed attempts/.test(textAt(attributes, 'comment') ?? '')
  return hasFailed && textAt(attributes, 'Hold_Types')?.includes('s') ? 'stuck' : 'held'
}

/**
 * Returns whether the exit status belongs to the subjob itself. A subjob that never ran is reported
 * as `Subjob finished` with the Exit_status of its array, as is every finished subjob without
 * history. That status does not indicate the subjob's outcome.
 */
function isOwn(state: string, attributes: Attributes): boolean {
  return (state !== 'X' && state !== 'F') || attributes.has('run_count')
}

const substates = { terminated: '91', failed: '93' } as const

/**
 * Returns the final phase. `substate` indicates who terminated the job. Exit_status may be absent
 * if the job never ran.
 */
function endOf(attributes: Attributes): BatchPhase {
  const status = textAt(attributes, 'Exit_status')
  const comment = textAt(attributes, 'comment') ?? ''
  const substate = textAt(attributes, 'substate')
  const { phase } = status === undefined ? { phase: undefined } : exitOf(Number(status))
  if (phase !== undefined && phase !== 'exited') return phase
  const terminated = substate === substates.terminated || /terminated/.test(comment)
  if (terminated) return 'cancelled'
  if (status === undefined && substate === substates.failed) return 'lost'
  return 'exited'
}

/**
 * Interprets Exit_status: 0 to 255 is the script's exit code, 256 and above is a signal, and
 * negative values are server reasons (JOB_EXEC_… in job.h of OpenPBS).
 */
export function exitOf(status: number): {
  readonly phase: BatchPhase
  readonly exitCode: number | undefined
} {
  if (status >= 256) return { phase: 'exited', exitCode: 128 + ((status - 256) & 0x7f) }
  if (status >= 0) return { phase: 'exited', exitCode: status }
  if (status === -29) return { phase: 'walltime', exitCode: undefined }
  if (status === -27 || status === -26) return { phase: 'memory', exitCode: undefined }
  return { phase: 'lost', exitCode: undefined }
}

/** Parses `0-3,7`, `1-7:2`, or `-` for none. Returns null for other input. */
export function parseIndexes(text: string): number[] | null {
  return text === '-' || text === '' ? [] : parseIndexList(text.replace(/\s*,\s*/g, ','))
}

/** Converts `3661`, `61:01` or `1:01:01` to seconds. */
export function parseSeconds(text: string): number | undefined {
  const match = /^(?:(?:(\d{1,9}):)?(\d{1,9}):)?(\d{1,9})(?:\.\d+)?$/.exec(text.trim())
  if (!match) return undefined
  return Number(match[1] ?? 0) * 3_600 + Number(match[2] ?? 0) * 60 + Number(match[3])
}

const units: Readonly<Record<string, number>> = {
  '': 1,
  k: 2 ** 10,
  m: 2 ** 20,
  g: 2 ** 30,
  t: 2 ** 40,
  p: 2 ** 50,
}

/** Converts `3084kb`, `64mb` or `1024` to bytes. A PBS word (`w`) is eight bytes. */
export function parseBytes(text: string): number | undefined {
  const match = /^(\d{1,15})([kmgtp]?)([bw]?)$/i.exec(text.trim())
  if (!match) return undefined
  const bytes = Number(match[1]) * (units[(match[2] ?? '').toLowerCase()] ?? 1)
  return match[3]?.toLowerCase() === 'w' ? bytes * 8 : bytes
}

/** Resources of one host. */
export interface PbsNode {
  readonly name: string
  readonly usable: boolean
  readonly cores: number
  readonly coresBusy: number
  readonly memoryBytes: number
  readonly memoryBytesBusy: number
  readonly gpus: number
  readonly gpusBusy: number
  /** Queue that the node is reserved for. Undefined if any queue may use it. */
  readonly queue: string | undefined
  readonly jobs: readonly string[]
}

export interface PbsQueue {
  readonly name: string
  readonly usable: boolean
  readonly walltimeSecondsMax: number
  readonly coresMax: number
  readonly memoryBytesMax: number
  readonly queued: number
  /** Destinations of a routing queue. Undefined for an execution queue. */
  readonly routes: readonly string[] | undefined
  /** The queue accepts jobs only from a routing queue. */
  readonly fromRouteOnly: boolean
}

/** No limit is represented as 366 days. */
const unlimitedSeconds = 366 * 86_400

/** Converts execution and routing queues from their qstat attributes. */
export function pbsQueues(queues: readonly PbsJob[]): PbsQueue[] {
  return queues.map(({ id, attributes }) => {
    const maxOf = (name: string): string | undefined =>
      resourceAt(attributes, 'resources_max', name)
    const isTrue = (name: string): boolean => /^true$/i.test(textAt(attributes, name) ?? 'true')
    const counts = textAt(attributes, 'state_count') ?? ''
    const count = (name: string): number =>
      Number(new RegExp(`${name}:(\\d+)`).exec(counts)?.[1] ?? 0)
    const isRoute = /^r/i.test(textAt(attributes, 'queue_type') ?? 'Execution')
    // A queue on another server has the form QUEUE@SERVER.
    const routes = (textAt(attributes, 'route_destinations') ?? '')
      .split(',')
      .map((name) => name.trim())
      .filter((name) => name !== '')
    return {
      name: id,
      usable: isTrue('enabled') && isTrue('started'),
      routes: isRoute ? routes : undefined,
      fromRouteOnly: /^true$/i.test(textAt(attributes, 'from_route_only') ?? ''),
      walltimeSecondsMax: parseSeconds(maxOf('walltime') ?? '') ?? unlimitedSeconds,
      coresMax: Number(maxOf('ncpus') ?? Infinity),
      memoryBytesMax: parseBytes(maxOf('mem') ?? '') ?? Infinity,
      // A dependent job is `Held`, and one before its begin time is `Waiting`.
      queued: count('Queued'),
    }
  })
}

const routesMax = 8

/**
 * Returns the execution queues for a queue: the queue itself, or the final destinations of a
 * routing queue.
 */
export function executionQueues(
  queue: PbsQueue,
  queues: readonly PbsQueue[],
  steps = routesMax,
): readonly PbsQueue[] {
  if (queue.routes === undefined) return [queue]
  if (steps === 0) return []
  return queue.routes.flatMap((route) => {
    const next = queues.find(({ name, usable }) => usable && name === route)
    return next ? executionQueues(next, queues, steps - 1) : []
  })
}

/**
 * Computes the resources available to a queue: the nodes of its execution queues, and the nodes
 * that are not assigned to any queue.
 */
export function queueCapacity(
  queue: PbsQueue,
  nodes: readonly PbsNode[],
  queues: readonly PbsQueue[] = [],
): QueueCapacity {
  const running = executionQueues(queue, queues)
  const names = running.map(({ name }) => name)
  const own =
    running.length === 0
      ? []
      : nodes.filter(
          (node) => node.usable && (node.queue === undefined || names.includes(node.queue)),
        )
  const limit = (of: (one: PbsQueue) => number): number =>
    Math.min(of(queue), Math.max(0, ...running.map(of)))
  const maxOf = (of: (node: PbsNode) => number): number => Math.max(0, ...own.map(of))
  const sum = (of: (node: PbsNode) => number): number =>
    own.reduce((total, node) => total + of(node), 0)
  return {
    name: queue.name,
    walltimeSecondsMax: limit((one) => one.walltimeSecondsMax),
    coresTotal: sum((node) => node.cores),
    coresFree: sum((node) => Math.max(0, node.cores - node.coresBusy)),
    memoryBytesPerNodeMax: Math.min(
      limit((one) => one.memoryBytesMax),
      maxOf((node) => node.memoryBytes),
    ),
    coresPerNodeMax: Math.min(
      limit((one) => one.coresMax),
      maxOf((node) => node.cores),
    ),
    nodes: largestNodes(own),
  }
}

/**
 * Matches qsub's own messages for a server that was down or whose response was lost. They match
 * only at the start of a line, because sites define custom rejection messages.
 */
const unreachableText = new RegExp(
  `^(submit error \\()?(${[
    'cannot connect to',
    'unable to communicate',
    'connection refused',
    'connection timed out',
    'communication failure',
    'protocol error',
    '(premature )?end of file',
    'no free connections',
    'request not allowed: server shutting down',
    'system error',
    'socket_connect',
    'could not contact',
    'time(d )?out',
  ].join('|')})`,
  'im',
)

/** Classifies a qsub error. Returns undefined if the server may not have received the job. */
export function pbsRefusal(stderr: string): SubmitRefusal | undefined {
  const output = stderr.replaceAll(/^qsub: +/gm, '').trim()
  const words = output.replaceAll('\n', '; ')
  if (words === '' || unreachableText.test(output)) return undefined
  if (/unknown queue|no default queue/i.test(words)) return { reason: 'queueUnknown', words }
  const large = /resource limit|exceeds queue|size limit|exceeds allowable|out of range/i
  if (large.test(words)) return { reason: 'tooLarge', words }
  if (/maximum number of jobs|would exceed|limit/i.test(words)) return { reason: 'full', words }
  return { reason: 'refused', words }
}

export function epochMs(text: string | undefined): number {
  return /^\d{1,12}$/.test(text ?? '') ? Number(text) * 1_000 : 0
}

/** Returns whether all errors concern jobs that have already finished. */
export function isOver(stderr: string): boolean {
  const lines = stderr.split('\n').filter((line) => line.trim() !== '')
  const over =
    /unknown job id|has finished|finished array subjob|nonexistent job|invalid for state/i
  return lines.length > 0 && lines.every((line) => over.test(line))
}
