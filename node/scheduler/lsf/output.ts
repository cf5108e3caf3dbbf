// Parses what LSF's commands print about hosts and queues, and their messages. Pure.

import type { QueueCapacity } from '../capacity.ts'
import type { SubmitRefusal } from '../driver.ts'
import { largestNodes } from '../largest.ts'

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

interface LsfHost {
  readonly name: string
  readonly usable: boolean
  readonly cores: number
  readonly coresBusy: number
  readonly gpus: number
  readonly gpusBusy: number
}

/** Parses the rows below the heading that starts with HOST_NAME. */
function hostTable(text: string): Record<string, string | undefined>[] | undefined {
  const rows = text
    .trim()
    .split('\n')
    .map((line) => line.trim().split(/\s+/))
  const at = rows.findIndex(([first]) => first === 'HOST_NAME')
  const names = rows[at]
  return (
    names &&
    rows
      .slice(at + 1)
      .map((row) => Object.fromEntries(names.map((name, column) => [name, row[column]])))
  )
}

/** Parses `bhosts -w` or `bhosts -o`. Returns undefined for any other output. */
export function parseHosts(text: string): LsfHost[] | undefined {
  return hostTable(text)?.map((record) => ({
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
  return new Map(
    hostTable(text)?.map((host) => [host['HOST_NAME'] ?? '', parseBytes(host['maxmem'] ?? '')]),
  )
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
    const limits = limitsOf(part.replace(/^DEFAULT LIMITS:[^]*?(^MAXIMUM LIMITS:|^USERS:)/m, ''))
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

/** Returns the limits of a queue or job, which are printed as rows of names above rows of values. */
export function limitsOf(text: string): Map<string, string> {
  const limits = new Map<string, string>()
  for (const [, heading = '', row = ''] of text.matchAll(/^((?: *[A-Z]+LIMIT\b)+) *\n(.*)/gm)) {
    const names = heading.trim().split(/ +/)
    const values = row.match(/[\d.:]+(?: min(?: of \S+)?| [KMGT]\b)?/g) ?? []
    // TASKLIMIT is the last in its row, with up to three values: minimum, default and maximum.
    names.forEach((name, at) =>
      limits.set(name, values.at(/^(TASK|PROC)LIMIT/.test(name) ? -1 : at) ?? ''),
    )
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
  const isRejection =
    /not submitted|illegal option|option cannot have|invalid syntax|bad (argument|syntax)/i.test(
      words,
    )
  if (!isRejection || isUnreachable(words)) return undefined
  if (/no such queue/i.test(words)) return { reason: 'queueUnknown', words }
  if (/too many processors|hard limit|cannot exceed/i.test(words)) {
    return { reason: 'tooLarge', words }
  }
  if (/job limit|threshold|no job id/i.test(words)) return { reason: 'full', words }
  return { reason: 'refused', words }
}

/** Returns whether all errors concern jobs that have finished, or whose signal LSF has queued. */
export function isSettled(stderr: string): boolean {
  const lines = stderr.split('\n').filter((line) => line.trim() !== '')
  return (
    lines.length > 0 &&
    lines.every((line) =>
      /already finished|no matching job|is not found|operation is in progress/i.test(line),
    )
  )
}
