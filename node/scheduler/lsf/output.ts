// Parses the output of LSF commands. Pure. Tested against fixtures modeled on the LSF command
// reference (test/fixtures/lsf).
//
// LSF prints timestamps without a year and often without seconds. They are used only where they are
// precise enough; the records of the job scripts are more accurate.

import { parseJson } from '../../system/decoding.ts'
import type { BatchPhase, BatchRow } from '../batch/dialect.ts'
import type { QueueCapacity } from '../capacity.ts'
import type { SubmitRefusal } from '../driver.ts'
import { largestNodes } from '../largest.ts'

/** Fields for `bjobs -o`. */
export const jobFields = [
  'jobid',
  'jobindex',
  'stat',
  'job_name',
  'exit_code',
  'exit_reason',
  'cpu_used',
  'max_mem',
  'pend_reason',
].join(' ')

export const hostFields = 'host_name status max njobs run'
/** Requested only where GPUs are configured: an LSF that lacks a field fails the command. */
export const hostGpuFields = 'ngpus ngpus_alloc'

type LsfRecord = Readonly<Record<string, string>>

/**
 * Parses the RECORDS of `-json` output, which may be preceded by messages about waiting. Returns
 * undefined for any other output.
 */
export function parseRecords(text: string): LsfRecord[] | undefined {
  const from = text.indexOf('{')
  const parsed = parseJson(text.slice(from))
  if (typeof parsed !== 'object' || parsed === null || !('RECORDS' in parsed)) return undefined
  const { RECORDS: records } = parsed
  if (!Array.isArray(records)) return undefined
  const found: LsfRecord[] = []
  for (const record of records as unknown[]) {
    if (typeof record !== 'object' || record === null) return undefined
    found.push(
      Object.fromEntries(Object.entries(record).map(([name, value]) => [name, String(value)])),
    )
  }
  return found
}

/** Parses the rows of gridnode jobs. Returns undefined if any of them is malformed. */
export function parseJobs(text: string): BatchRow[] | undefined {
  const records = parseRecords(text)
  if (!records) return undefined
  const rows: BatchRow[] = []
  for (const record of records) {
    const tag = /^gn-([0-9a-f]{16})(?:\[[\d,:-]+\])?$/.exec(record['JOB_NAME'] ?? '')?.[1]
    if (tag === undefined) continue
    const row = jobRow(record, tag)
    if (!row) return undefined
    rows.push(row)
  }
  return rows
}

export function jobRow(record: LsfRecord, tag: string): BatchRow | undefined {
  // Some versions print `12[3]`; others have a separate field for the index.
  const id = /^(\d+)(?:\[(\d+)\])?$/.exec(record['JOBID'] ?? '')
  const index = Number(id?.[2] ?? record['JOBINDEX'] ?? 0)
  const phase = phaseOf(record)
  if (!id?.[1] || !Number.isSafeInteger(index) || phase === undefined) return undefined
  return {
    tag,
    jobId: id[1],
    positions: index === 0 ? undefined : [index - 1],
    phase,
    startEpochMs: 0,
    endEpochMs: 0,
    ...measures(record, phase),
    ...preemptionOf(record['EXIT_REASON'] ?? ''),
  }
}

function measures(
  record: LsfRecord,
  phase: BatchPhase,
): Pick<BatchRow, 'exitCode' | 'reason' | 'cpuMs' | 'memoryBytesPeak'> {
  const state = record['STAT']
  const code = record['EXIT_CODE'] ?? ''
  const cpuMs = parseSeconds(record['CPU_USED'] ?? '')
  const memoryBytesPeak = parseBytes(record['MAX_MEM'] ?? '')
  const isPending = phase === 'queued' || phase === 'held'
  return {
    exitCode: /^\d{1,3}$/.test(code) ? Number(code) : state === 'DONE' ? 0 : undefined,
    reason: (isPending ? record['PEND_REASON'] : record['EXIT_REASON']) ?? '',
    ...(cpuMs > 0 ? { cpuMs } : {}),
    ...(memoryBytesPeak > 0 ? { memoryBytesPeak } : {}),
  }
}

/** Maps the JOB STATUS values of bjobs(1) to a phase. */
function phaseOf(record: LsfRecord): BatchPhase | undefined {
  switch (record['STAT']) {
    case 'PEND':
    case 'WAIT':
    case 'PROV':
      return 'queued'
    case 'PSUSP':
      return 'held'
    // UNKWN and ZOMBI: the execution host is not responding, but the job may still be running.
    case 'RUN':
    case 'UNKWN':
    case 'ZOMBI':
      return 'running'
    case 'USUSP':
    case 'SSUSP':
      return 'suspended'
    case 'DONE':
      return 'exited'
    case 'EXIT':
      return endOf(record['EXIT_REASON'] ?? '', record['EXIT_CODE'] ?? '')
    default:
      return undefined
  }
}

/**
 * Maps the termination reasons of bacct(1), bhist(1) and bjobs(1) to a phase. Jobs that LSF or its
 * administrator terminated for site reasons are reported as lost, so that they are placed again:
 * preemption, load, closed run windows, queue limits, and reclaimed or crashed hosts.
 */
export function endOf(reason: string, exitCode: string): BatchPhase {
  const name = /\bTERM_\w+/.exec(reason)?.[0]
  switch (name) {
    case undefined:
      // A job that was killed while pending has neither a reason nor an exit code.
      return exitCode === '' ? 'cancelled' : 'exited'
    case 'TERM_RUNLIMIT':
      return 'walltime'
    case 'TERM_MEMLIMIT':
      return 'memory'
    case 'TERM_UNKNOWN':
    case 'TERM_EXTERNAL_SIGNAL':
    case 'TERM_OTHER':
      return 'exited'
    case 'TERM_OWNER':
    case 'TERM_FORCE_OWNER':
    case 'TERM_BUCKET_KILL':
      return 'cancelled'
    default:
      return 'lost'
  }
}

function preemptionOf(reason: string): Pick<BatchRow, 'preempted'> {
  return /\bTERM_PREEMPT\b/.test(reason) ? { preempted: true } : {}
}

/** Converts `0.1 second(s)`, or `00:01:30` with -hms, to milliseconds. */
export function parseSeconds(text: string): number {
  const plain = /^([\d.]+) *sec/.exec(text)
  if (plain) return Math.round(Number(plain[1]) * 1_000) || 0
  const clock = /^(\d+):(\d+):(\d+)$/.exec(text)
  if (!clock) return 0
  return (Number(clock[1]) * 3_600 + Number(clock[2]) * 60 + Number(clock[3])) * 1_000
}

const units: Readonly<Record<string, number>> = {
  '': 1,
  k: 2 ** 10,
  m: 2 ** 20,
  g: 2 ** 30,
  t: 2 ** 40,
}

/** Converts `3 Mbytes`, `5.2 Gbytes`, `64G` or `2048M` to bytes. Returns 0 for other input. */
export function parseBytes(text: string): number {
  const match = /^([\d.]+) *([KMGT]?)(?:B|bytes)?$/i.exec(text.trim())
  return match ? Math.round(Number(match[1]) * (units[(match[2] ?? '').toLowerCase()] ?? 1)) : 0
}

/** Parses `Job <12> is submitted to …`, which may be preceded by site-specific messages. */
export function parseSubmitted(text: string): string | undefined {
  return /^Job <(\d+)> is submitted to/m.exec(text)?.[1]
}

/**
 * Parses the blocks of `bacct -l -UF`. An exit without a reason has no exit code, so the records of
 * the job scripts are required.
 */
export function parseAccounting(text: string): BatchRow[] {
  return accountingBlocks(text).flatMap((block) => {
    const tag = /Job Name <gn-([0-9a-f]{16})(?:\[\d+\])?>/.exec(block)?.[1]
    return (tag !== undefined && accountingRow(block, tag)) || []
  })
}

export function accountingBlocks(text: string): string[] {
  return text.split(/^Job </m).slice(1)
}

export function accountingRow(block: string, tag: string): BatchRow | undefined {
  const id = /^(\d+)(?:\[(\d+)\])?>/.exec(block)
  const end = /: Completed <(done|exit)>(?:; ([^\n]*?))?[.;]?$/m.exec(block)
  if (!id?.[1] || !end) return undefined
  const reason = end[2] ?? ''
  const hasStarted = /: (?:\[\d+\] )?(?:dispatched|started) /i.test(block)
  return {
    tag,
    jobId: id[1],
    positions: id[2] === undefined ? undefined : [Number(id[2]) - 1],
    phase: end[1] === 'done' ? 'exited' : endOf(reason, hasStarted ? '1' : ''),
    startEpochMs: 0,
    endEpochMs: 0,
    exitCode: end[1] === 'done' ? 0 : undefined,
    reason,
    ...preemptionOf(reason),
  }
}

interface LsfHost {
  readonly name: string
  readonly usable: boolean
  readonly cores: number
  readonly coresBusy: number
  readonly gpus: number
  readonly gpusBusy: number
}

/** Parses `bhosts -json`. Returns undefined for any other output. */
export function parseHosts(text: string): LsfHost[] | undefined {
  return parseRecords(text)?.map((record) => ({
    name: record['HOST_NAME'] ?? '',
    usable: /^(ok|closed_Full|closed_Busy|closed_Excl)$/.test(record['STATUS'] ?? ''),
    cores: Number(record['MAX']) || 0,
    coresBusy: Number(record['NJOBS']) || 0,
    gpus: Number(record['NGPUS']) || 0,
    gpusBusy: Number(record['NGPUS_ALLOC']) || 0,
  }))
}

/** Parses `lshosts -w` into the memory size of each host. */
export function parseMemory(text: string): Map<string, number> {
  const found = new Map<string, number>()
  const [head = '', ...lines] = text.split('\n')
  const column = head.trim().split(/\s+/).indexOf('maxmem')
  for (const line of lines) {
    const fields = line.trim().split(/\s+/)
    if (column >= 0 && fields.length > column) {
      found.set(fields[0] ?? '', parseBytes(fields[column] ?? ''))
    }
  }
  return found
}

/** Parses `bhosts -s` into the amount of each shared resource, summed over all locations. */
export function parseShared(text: string): Map<string, number> {
  const found = new Map<string, number>()
  for (const line of text.split('\n').slice(1)) {
    const match = /^(\S+) +([\d.]+) /.exec(line)
    if (match?.[1]) found.set(match[1], (found.get(match[1]) ?? 0) + Math.floor(Number(match[2])))
  }
  return found
}

interface LsfQueue {
  readonly name: string
  /** LSF selects among the default queues for a job that specifies no queue. */
  readonly isDefault: boolean
  readonly usable: boolean
  readonly walltimeSecondsMax: number
  readonly coresMax: number
  readonly memoryBytesMax: number
  /** The entries of HOSTS: `all`, `node1`, `group/`, each of which `~` excludes. */
  readonly hosts: readonly string[]
  readonly slotsWaiting: number
  readonly slotsRunning: number
}

/** No limit is represented as 366 days. */
const unlimitedSeconds = 366 * 86_400

/** Parses `bqueues -l`. Returns undefined if the output contains no queue. */
export function parseQueues(text: string): LsfQueue[] | undefined {
  const parts = text.split(/^QUEUE: /m).slice(1)
  if (parts.length === 0) return undefined
  return parts.map((part) => {
    const lines = part.split('\n')
    const at = lines.findIndex((line) => /^PRIO\s+NICE\s+STATUS/.test(line))
    const names = (lines[at] ?? '').trim().split(/\s+/)
    const values = (lines[at + 1] ?? '').trim().split(/\s+/)
    const value = (name: string): string => values[names.indexOf(name)] ?? ''
    const limits = limitsOf(part)
    const minutes = Number.parseFloat(limits.get('RUNLIMIT') ?? '')
    const hosts = /^HOSTS: +(.*)/m.exec(part)?.[1] ?? 'all'
    return {
      name: lines[0]?.trim() ?? '',
      usable: value('STATUS').startsWith('Open:Active'),
      isDefault: /This is (the default queue|one of the default queues)\.$/m.test(part),
      walltimeSecondsMax: Number.isNaN(minutes) ? unlimitedSeconds : Math.floor(minutes * 60),
      // PROCLIMIT is the name before LSF 9.1.3.
      coresMax: Number(limits.get('TASKLIMIT') ?? limits.get('PROCLIMIT')) || Infinity,
      memoryBytesMax: parseBytes(limits.get('MEMLIMIT') ?? '') || Infinity,
      // `+2` is a preference, and `!` marks a candidate for the first host of a job.
      hosts: hosts
        .replaceAll(/\+\d*|!/g, '')
        .trim()
        .split(/\s+/),
      slotsWaiting: Number(value('PEND')) || 0,
      slotsRunning: Number(value('RUN')) || 0,
    }
  })
}

/** Returns a queue's maximum limits, which are printed as rows of names above rows of values. */
function limitsOf(queue: string): Map<string, string> {
  const maximum = queue.replace(/^DEFAULT LIMITS:[^]*?(^MAXIMUM LIMITS:|^USERS:)/m, '')
  const limits = new Map<string, string>()
  for (const [, heading = '', row = ''] of maximum.matchAll(/^((?: *[A-Z]+LIMIT\b)+) *\n(.*)/gm)) {
    const names = heading.trim().split(/ +/)
    const values = row.match(/[\d.]+(?: min(?: of \S+)?| [KMGT]\b)?/g) ?? []
    // TASKLIMIT has a row of its own, with up to three values: minimum, default and maximum.
    names.forEach((name, at) => limits.set(name, values.at(at - names.length) ?? ''))
  }
  return limits
}

/** Parses `bmgroup -r -w` into the hosts of each group. */
export function parseHostGroups(text: string): Map<string, string[]> {
  const rows = text.split('\n').map((line) => line.replace(/\(.*/, '').trim().split(/\s+/))
  return new Map(
    rows.slice(1).map(([name = '', ...hosts]) => [`${name.replaceAll('/', '')}/`, hosts]),
  )
}

/** The host groups that a queue names, each with its slash. */
export function hostGroupsOf({ hosts }: LsfQueue): string[] {
  return hosts.filter((entry) => entry.endsWith('/')).map((entry) => entry.replace(/^~/, ''))
}

/** Returns the usable hosts of a queue. A group that is not in `groups` restricts nothing. */
export function hostsOf(
  queue: LsfQueue,
  hosts: readonly LsfHost[],
  groups: ReadonlyMap<string, readonly string[]>,
): LsfHost[] {
  const expand = (entry: string, unknown: readonly string[]): readonly string[] =>
    entry.endsWith('/') ? (groups.get(entry) ?? unknown) : [entry]
  const included = new Set(
    queue.hosts.flatMap((entry) => (entry.startsWith('~') ? [] : expand(entry, ['all']))),
  )
  const excluded = new Set(
    queue.hosts.flatMap((entry) => (entry.startsWith('~') ? expand(entry.slice(1), []) : [])),
  )
  const isForAll = included.has('all') || included.has('others')
  return hosts.filter(
    ({ name, usable }) => usable && (isForAll || included.has(name)) && !excluded.has(name),
  )
}

/** @param usable the result of `hostsOf` */
export function queueCapacity(
  queue: LsfQueue,
  usable: readonly LsfHost[],
  memory: ReadonlyMap<string, number>,
): QueueCapacity {
  const maxOf = (of: (host: LsfHost) => number): number => Math.max(0, ...usable.map(of))
  return {
    name: queue.name,
    walltimeSecondsMax: queue.walltimeSecondsMax,
    coresTotal: usable.reduce((sum, host) => sum + host.cores, 0),
    coresFree: usable.reduce((sum, host) => sum + Math.max(0, host.cores - host.coresBusy), 0),
    memoryBytesPerNodeMax: Math.min(
      queue.memoryBytesMax,
      maxOf(({ name }) => memory.get(name) ?? 0),
    ),
    coresPerNodeMax: Math.min(
      queue.coresMax,
      maxOf(({ cores }) => cores),
    ),
    nodes: largestNodes(
      usable.map(({ name, cores }) => ({ cores, memoryBytes: memory.get(name) ?? 0 })),
    ),
  }
}

const unreachableText = new RegExp(
  [
    'lsf is down',
    'lim is down',
    'not responding',
    'cannot connect',
    'connection refused',
    'please wait',
    'library call',
    'timed? ?out',
    'internal error',
    'communication',
    'try later',
  ].join('|'),
  'i',
)

/** Returns whether the message indicates that LSF was down or that the outcome is unknown. */
export function isUnreachable(message: string): boolean {
  return unreachableText.test(message)
}

/**
 * Classifies a bsub error. Returns undefined if LSF may have accepted the job without responding.
 */
export function refusalOf(stderr: string): SubmitRefusal | undefined {
  const words = stderr.trim().replaceAll('\n', '; ')
  const isRejection = /not submitted|illegal option|bad (argument|syntax)/i.test(words)
  if (!isRejection || isUnreachable(words)) return undefined
  if (/no such queue/i.test(words)) return { reason: 'queueUnknown', words }
  if (/too many processors|hard limit|cannot exceed/i.test(words)) {
    return { reason: 'tooLarge', words }
  }
  if (/job limit|threshold|no job id/i.test(words)) return { reason: 'full', words }
  return { reason: 'refused', words }
}

/** Returns whether all errors concern jobs that have already finished. */
export function isOver(stderr: string): boolean {
  const lines = stderr.split('\n').filter((line) => line.trim() !== '')
  return (
    lines.length > 0 &&
    lines.every((line) => /already finished|no matching job|is not found/i.test(line))
  )
}
