// Parses the output of Grid Engine commands. Pure. Tested against captured output of version 8.1.9.

import type { BatchPhase, BatchRow } from '../batch/dialect.ts'
import { parseIndexes } from '../batch/indexes.ts'
import { tagOfName } from '../batch/job-script.ts'
import { queueReasons } from '../batch/queue-reasons.ts'
import { failureOf } from '../batch/shell.ts'
import { parseUtcTime } from '../batch/utc-time.ts'
import { commonNode, type Capacity, type QueueCapacity } from '../capacity.ts'
import type { SubmitRefusal } from '../driver.ts'
import { largestNodes } from '../largest.ts'

/** Argument of `qstat -F` for `parseQueues`. */
export const queueResources = 'h_rt,mem_total,mem_free'

/** Returns the tag of a job's rows, or undefined to skip the job. */
type TagOf = (name: string, owner: string) => string | undefined

/** Parses the gridnode jobs in `qstat -xml`. Returns undefined for malformed output. */
export function parseJobs(text: string, tagOf: TagOf = tagOfName): BatchRow[] | undefined {
  if (!isComplete(text)) return undefined
  const rows: BatchRow[] = []
  for (const block of blocks(text, 'job_list')) {
    const tag = tagOf(field(block, 'JB_name') ?? '', field(block, 'JB_owner') ?? '')
    if (tag === undefined) continue
    const jobId = field(block, 'JB_job_number') ?? ''
    const phase = phaseOf(field(block, 'state') ?? '')
    const tasks = field(block, 'tasks')
    const indexes = tasks === undefined ? undefined : parseIndexes(tasks)
    if (!/^\d{1,15}$/.test(jobId) || phase === undefined || indexes === null) return undefined
    rows.push({
      tag,
      jobId,
      phase,
      reason: '',
      endEpochMs: 0,
      exitCode: undefined,
      // Array task IDs start at 1.
      positions: indexes?.map((index) => index - 1),
      startEpochMs: parseUtcTime(field(block, 'JAT_start_time')),
    })
  }
  return rows
}

/** Parses the IDs of all jobs in `qstat -xml`. Returns undefined for malformed output. */
export function parseJobIds(text: string): string[] | undefined {
  if (!isComplete(text)) return undefined
  return [...text.matchAll(/<JB_job_number>(\d{1,15})</g)].map(([, id]) => id!)
}

/**
 * Maps the state letters of qstat(1) to a phase: d deletion, E error, h hold, r running, R
 * restarted, s S suspended, t transferring, T threshold, w waiting. Returns undefined for an
 * unknown letter.
 */
export function phaseOf(state: string): BatchPhase | undefined {
  if (!/^[dEhrRsStTwqPN]+$/.test(state)) return undefined
  if (state.includes('E')) return 'stuck'
  if (/[sSTN]/.test(state)) return 'suspended'
  if (/[rt]/.test(state)) return 'running'
  if (state.includes('h')) return 'held'
  return /[wq]/.test(state) ? 'queued' : undefined
}

/**
 * Parses the output of `qsub -terse`: `12`, or `12.1-8:1` for an array. Other messages may precede
 * it.
 */
export function parseSubmitted(text: string): string | undefined {
  return /^(\d{1,15})(?:\.\d+-\d+:\d+)?$/.exec(text.trim().split('\n').at(-1) ?? '')?.[1]
}

/** Parses the gridnode jobs in `qacct -j`. The last row of each task takes precedence. */
export function parseAccounting(text: string, tagOf: TagOf = tagOfName): BatchRow[] {
  const rows: BatchRow[] = []
  for (const part of text.split(/^=+$/m)) {
    const values = new Map(
      [...part.matchAll(/^(\w+) +(.*)$/gm)].map(([, name = '', value = '']) => [
        name,
        value.trim(),
      ]),
    )
    const tag = tagOf(values.get('jobname') ?? '', values.get('owner') ?? '')
    const jobId = values.get('jobnumber') ?? ''
    if (tag === undefined || !/^\d{1,15}$/.test(jobId)) continue
    const failed = Number.parseInt(values.get('failed') ?? '0', 10)
    const exitCode = Number.parseInt(values.get('exit_status') ?? '', 10)
    // 25: requeued by an operator or by the job itself. Another row will follow.
    if (failed === 25 || !Number.isInteger(exitCode) || exitCode < 0) continue
    const index = /^\d{1,8}$/.exec(values.get('taskid') ?? '')?.[0]
    const reason = /^\d+ *: *(.+)$/.exec(values.get('failed') ?? '')?.[1] ?? ''
    const memoryBytesPeak = parseResident(values.get('ru_maxrss') ?? '')
    const startEpochMs = parseUtcTime(values.get('start_time'))
    const endEpochMs = parseUtcTime(values.get('end_time'))
    const phase = phaseOfEnd(failed, exitCode)
    const overMemory = phase === 'walltime' && isOverMemory(values, endEpochMs - startEpochMs)
    rows.push({
      tag,
      jobId,
      positions: index === undefined ? undefined : [Number(index) - 1],
      exitCode: exitCode & 0xff,
      startEpochMs,
      endEpochMs,
      ...(overMemory ? { phase: 'memory', reason: '' } : { phase, reason }),
      cpuMs: Math.round(Math.min(Number.parseFloat(values.get('cpu') ?? '') || 0, 1e12) * 1_000),
      ...(memoryBytesPeak === undefined ? {} : { memoryBytesPeak }),
    })
  }
  return rows
}

/** Parses `qstat -j` into the error reason of each job, keyed by job ID. */
export function parseReasons(text: string): Map<string, string> {
  const reasons = new Map<string, string>()
  for (const part of text.split(/^=+$/m)) {
    const jobId = /^job_number: +(\d{1,15})$/m.exec(part)?.[1]
    const reason = /^error reason +\d*: +(.+)$/m.exec(part)?.[1]
    if (jobId !== undefined && reason !== undefined) reasons.set(jobId, reason.trim())
  }
  return reasons
}

/**
 * Returns whether a job was killed before its time limit while using all of its requested memory.
 * `h_vmem` is per slot.
 */
function isOverMemory(values: ReadonlyMap<string, string>, lastedMs: number): boolean {
  const requested = (name: string): string =>
    new RegExp(`[ ,]${name}=([^ ,]+)`).exec(values.get('category') ?? '')?.[1] ?? ''
  const limit = parseSize(requested('h_vmem'))
  const peak = parseSize(values.get('maxvmem') ?? '')
  return (
    limit !== undefined &&
    peak !== undefined &&
    peak >= limit &&
    lastedMs < Number(requested('h_rt')) * 1_000
  )
}

/**
 * Maps the codes of sge_status(5) to a phase. 37 and 44: the master or the node enforced h_rt or
 * h_vmem; `isOverMemory` distinguishes the two. 100: the job died from a signal. The script never
 * does so on its own, so it was killed externally, which is how Grid Engine deletes jobs. Below 26:
 * the job never started.
 */
function phaseOfEnd(failed: number, exitCode: number): BatchPhase {
  if (failed === 0) return 'exited'
  if (failed === 37 || failed === 44) return 'walltime'
  if (failed === 100) return exitCode > 128 ? 'cancelled' : 'exited'
  return 'lost'
}

/**
 * Parses `ru_maxrss`, which is in kilobytes. Version 8.1.9 formats it as if it were bytes
 * (`4.762KB` for a shell); other versions print the plain number.
 */
export function parseResident(text: string): number | undefined {
  const kilobytes = parseSize(text)
  return kilobytes === undefined || kilobytes === 0 ? undefined : Math.round(kilobytes * 1024)
}

/**
 * Converts a size such as `23.541G`, `4.762KB` or `512` to bytes. Returns undefined for other
 * input, such as `-`.
 */
export function parseSize(text: string): number | undefined {
  const match = /^(\d{1,12}(?:\.\d{1,9})?)([KMGTPkmgtp]?)B?$/.exec(text.trim())
  if (!match) return undefined
  const power = ' KMGTP'.indexOf((match[2] ?? '').toUpperCase() || ' ')
  const unit = /[kmgtp]/.test(match[2] ?? '') ? 1000 : 1024
  return Math.min(Math.round(Number(match[1]) * unit ** power), Number.MAX_SAFE_INTEGER)
}

/** Converts `24:00:00`, `3600` or `INFINITY` to seconds. No limit is represented as 366 days. */
export function parseLimit(text: string): number | undefined {
  if (/^(infinity|none)$/i.test(text.trim())) return 366 * 86_400
  const match = /^(?:(\d{0,6}):(\d{0,6}):)?(\d{1,9})(?:\.\d+)?$/.exec(text.trim())
  if (!match) return undefined
  return Number(match[1] ?? 0) * 3_600 + Number(match[2] ?? 0) * 60 + Number(match[3])
}

interface HostUsage {
  cores: number
  used: number
  memoryBytes: number
  memoryBytesFree: number
}

/**
 * Parses `qstat -f -F … -u '*' -xml`, which has one element per queue instance. The queues of a
 * host share its cores, so its core count is the slot count of its largest queue. `only` restricts
 * the result to the given comma-separated queues.
 */
export function parseQueues(text: string, only?: string): Capacity | undefined {
  if (!isComplete(text)) return undefined
  const hosts = new Map<string, HostUsage>()
  const selected = only?.split(',')
  const all = new Map<string, boolean>()
  const queues = new Map<string, { -readonly [K in keyof QueueCapacity]: QueueCapacity[K] }>()
  for (const element of blocks(text, 'Queue-List')) {
    // The fields of the queue precede those of its jobs.
    const [block = ''] = element.split('<job_list')
    const [name = '', host = ''] = (field(block, 'name') ?? '').split('@')
    const slots = count(field(block, 'slots_total'))
    const used = count(field(block, 'slots_used'))
    const reserved = count(field(block, 'slots_resv') ?? '0')
    const walltimeSecondsMax = parseLimit(resource(block, 'h_rt') ?? 'INFINITY')
    if (
      name === '' ||
      slots === undefined ||
      used === undefined ||
      reserved === undefined ||
      walltimeSecondsMax === undefined
    )
      return undefined
    // a: load alarm, temporarily not accepting jobs. c, d, D, E, o, s, S, u: unavailable for
    // longer.
    const state = field(block, 'state') ?? ''
    const total = /[cdDEosSu]/.test(state) ? 0 : slots
    all.set(name, all.get(name) === true || total > 0)
    if (selected?.includes(name) === false) continue
    const free = total === 0 || /[aAC]/.test(state) ? 0 : Math.max(0, total - used - reserved)
    const memoryBytes = total === 0 ? 0 : (parseSize(resource(block, 'mem_total') ?? '') ?? 0)
    const seen = hosts.getOrInsert(host, { cores: 0, used: 0, memoryBytes, memoryBytesFree: 0 })
    seen.cores = Math.max(seen.cores, total)
    seen.memoryBytes = Math.max(seen.memoryBytes, memoryBytes)
    seen.used += total - free
    seen.memoryBytesFree = total === 0 ? 0 : (parseSize(resource(block, 'mem_free') ?? '') ?? 0)
    const queue = queues.getOrInsert(name, {
      name,
      coresTotal: 0,
      coresFree: 0,
      walltimeSecondsMax,
      memoryBytesPerNodeMax: 0,
      coresPerNodeMax: 0,
      nodes: [],
    })
    queue.coresTotal += total
    queue.coresFree += free
    queue.walltimeSecondsMax = Math.max(queue.walltimeSecondsMax, walltimeSecondsMax)
    queue.memoryBytesPerNodeMax = Math.max(queue.memoryBytesPerNodeMax, memoryBytes)
    queue.coresPerNodeMax = Math.max(queue.coresPerNodeMax, total)
    queue.nodes = largestNodes([...(queue.nodes ?? []), { cores: total, memoryBytes }])
  }
  const reasons = queueReasons(
    'Grid Engine',
    only,
    [...all].map(([name, usable]) => ({ name, usable })),
  )
  return {
    ...totals([...hosts.values()]),
    ...parseCounts(text),
    queues: [...queues.values()],
    ...(reasons.length > 0 && { reasons }),
  }
}

function totals(
  hosts: readonly HostUsage[],
): Omit<Capacity, 'queues' | 'tasksQueued' | 'tasksRunning'> {
  const sum = (of: (host: HostUsage) => number): number =>
    hosts.reduce((total, host) => total + of(host), 0)
  return {
    coresTotal: sum((host) => host.cores),
    coresFree: sum((host) => Math.max(0, host.cores - host.used)),
    memoryBytesTotal: sum((host) => host.memoryBytes),
    memoryBytesFree: sum((host) => Math.min(host.memoryBytes, host.memoryBytesFree)),
    nodesTotal: Math.max(1, hosts.filter((host) => host.cores > 0).length),
    ...commonNode(hosts),
  }
}

/** Counts the tasks of all users. A dependency appears as a hold. */
function parseCounts(text: string): { tasksQueued: number; tasksRunning: number } {
  let [tasksQueued, tasksRunning] = [0, 0]
  for (const block of blocks(text, 'job_list')) {
    const phase = phaseOf(field(block, 'state') ?? '')
    const tasks = field(block, 'tasks')
    const taskCount = tasks === undefined ? 1 : (parseIndexes(tasks)?.length ?? 1)
    if (phase === 'running' || phase === 'suspended') tasksRunning += taskCount
    else if (phase === 'queued') tasksQueued += taskCount
  }
  return { tasksQueued, tasksRunning }
}

/** Classifies a qsub error. Returns undefined if the job may not have reached the scheduler. */
export function refusalOf(output: string): SubmitRefusal | undefined {
  const words = output
    .trim()
    .replace(/^Unable to run job: /m, '')
    .replace(/\s*Exiting\.\s*$/, '')
    .replaceAll(/\s*\n\s*/g, '; ')
  if (isUnreachable(output)) return undefined
  if (!/unable to run job|denied|rejected|unknown|qsub: |error: /i.test(output)) return undefined
  if (/unknown queue|queue .* does not exist|no such queue/i.test(words)) {
    return { reason: 'queueUnknown', words }
  }
  if (/no suitable queues|more than \d+ tasks|array|parallel environment/i.test(words)) {
    return { reason: 'tooLarge', words }
  }
  if (/only \d+ (jobs|active)|maximum|limit/i.test(words)) return { reason: 'full', words }
  return { reason: 'refused', words }
}

export function isUnreachable(output: string): boolean {
  return (
    failureOf(output) === 'unreachable' ||
    /commlib|qmaster|gdi request|got send error|got read error|timeout/i.test(output)
  )
}

/** Checks for the closing element, to detect truncated output. */
export function isComplete(text: string): boolean {
  return /^\s*<\?xml/.test(text) && text.trimEnd().endsWith('</job_info>')
}

/**
 * A full XML parser needs ten times the CPU time, which would block the daemon for seconds at each poll
 * of a long queue.
 */
export function blocks(text: string, element: string): string[] {
  return text
    .split(new RegExp(`<${element}(?: [^>]*)?>`))
    .slice(1)
    .map((part) => part.slice(0, Math.max(0, part.indexOf(`</${element}>`))))
}

export function field(block: string, element: string): string | undefined {
  const start = block.indexOf(`<${element}>`)
  const end = block.indexOf(`</${element}>`, start)
  if (start < 0 || end < 0) return undefined
  return plain(block.slice(start + element.length + 2, end))
}

export function resource(block: string, name: string): string | undefined {
  const match = new RegExp(`<resource name="${RegExp.escape(name)}"[^>]*>([^<]*)<`).exec(block)
  return match ? plain(match[1] ?? '') : undefined
}

function plain(text: string): string {
  return text
    .trim()
    .replaceAll('&lt;', '<')
    .replaceAll('&gt;', '>')
    .replaceAll('&quot;', '"')
    .replaceAll('&apos;', "'")
    .replaceAll('&amp;', '&')
}

function count(text: string | undefined): number | undefined {
  return /^\d{1,9}$/.test(text ?? '') ? Number(text) : undefined
}
