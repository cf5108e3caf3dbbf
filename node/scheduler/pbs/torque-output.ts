// Parses the output of Torque: the XML of qstat and pbsnodes, and the text of `qstat -Qf`. Pure.
// Tested against fixtures modeled on the Torque source code (test/fixtures/torque).
//
// The XML has no attributes and one level of nesting within a job. Times are in seconds since the
// Unix epoch.

import type { BatchPhase, BatchRow } from '../batch/dialect.ts'
import { epochMs, parseBytes, parseId, parseSeconds, type PbsJob, type PbsNode } from './output.ts'

/** Returns the content of each `<name>` child of `<Data>`, or undefined for any other document. */
export function parseData(text: string, name: string): string[] | undefined {
  const trimmed = text.trim()
  if (trimmed === '' || /^(<\?xml[^>]*\?>\s*)?<Data\s*\/>$/.test(trimmed)) return []
  const body = /^(?:<\?xml[^>]*\?>\s*)?<Data>([\s\S]*)<\/Data>$/.exec(trimmed)?.[1]
  if (body === undefined) return undefined
  const parts = body.split(`<${name}>`)
  if (parts.shift()?.trim() !== '') return undefined
  const found: string[] = []
  for (const part of parts) {
    const end = part.lastIndexOf(`</${name}>`)
    if (end < 0) return undefined
    found.push(part.slice(0, end))
  }
  return found
}

/** Returns the content of the first `<name>` in an element. */
export function valueAt(element: string, name: string): string | undefined {
  const from = element.indexOf(`<${name}>`)
  const to = element.indexOf(`</${name}>`, from)
  return from < 0 || to < 0 ? undefined : element.slice(from + name.length + 2, to)
}

/** Parses the rows of gridnode jobs. Returns undefined if any of them is malformed. */
export function torqueRows(text: string): BatchRow[] | undefined {
  const jobs = parseData(text, 'Job')
  if (!jobs) return undefined
  const rows: BatchRow[] = []
  for (const job of jobs) {
    // A subjob's name has its index appended.
    const tag = /^gn-([0-9a-f]{16})(?:-\d+)?$/.exec(valueAt(job, 'Job_Name') ?? '')?.[1]
    if (tag === undefined) continue
    const row = torqueRow(job, tag)
    if (row === undefined) return undefined
    if (row !== 'array') rows.push(row)
  }
  return rows
}

/** Returns 'array' for the entry of an array itself. Its subjobs carry the states. */
export function torqueRow(job: string, tag: string): BatchRow | 'array' | undefined {
  const id = parseId(valueAt(job, 'Job_Id') ?? '')
  const phase = phaseOf(job)
  if (!id || phase === undefined) return undefined
  if (id.array && id.index === undefined) return 'array'
  const positions = id.index === undefined ? undefined : [id.index]
  return { tag, jobId: id.number, positions, phase, ...measures(job) }
}

function measures(job: string): Omit<BatchRow, 'tag' | 'jobId' | 'positions' | 'phase'> {
  const used = valueAt(job, 'resources_used') ?? ''
  const cpuSeconds = parseSeconds(valueAt(used, 'cput') ?? '') ?? 0
  const memoryBytes = parseBytes(valueAt(used, 'mem') ?? '') ?? 0
  const status = valueAt(job, 'exit_status')
  const ended = valueAt(job, 'job_state') === 'C'
  return {
    startEpochMs: epochMs(valueAt(job, 'start_time')),
    endEpochMs: ended ? epochMs(valueAt(job, 'comp_time')) : 0,
    exitCode: status === undefined ? undefined : codeOf(Number(status)),
    reason: valueAt(job, 'comment') ?? '',
    ...(cpuSeconds > 0 ? { cpuMs: cpuSeconds * 1_000 } : {}),
    ...(memoryBytes > 0 ? { memoryBytesPeak: memoryBytes } : {}),
  }
}

function codeOf(status: number): number | undefined {
  if (status >= 256) return 128 + ((status - 256) & 0x7f)
  return status >= 0 ? status : undefined
}

function phaseOf(job: string): BatchPhase | undefined {
  switch (valueAt(job, 'job_state')) {
    case 'Q':
    case 'T':
    case 'W':
      return 'queued'
    case 'H':
      return 'held'
    case 'R':
    case 'E':
      return 'running'
    case 'S':
      return 'suspended'
    case 'C':
      return endOf(valueAt(job, 'exit_status'), valueAt(job, 'start_time') !== undefined)
    default:
      return undefined
  }
}

/** Exit status of a job that was terminated by SIGTERM, as after qdel. */
const deletedStatus = 271

/** Maps an exit status to a phase; see JOB_EXEC_… in pbs_job.h of Torque. */
function endOf(text: string | undefined, started: boolean): BatchPhase {
  const status = text === undefined ? undefined : Number(text)
  if (status === -11) return 'walltime'
  if (status === -10) return 'memory'
  if (status === deletedStatus || status === -12 || !started) return 'cancelled'
  if (status !== undefined && status < 0) return 'lost'
  return 'exited'
}

/** Parses the nodes of `pbsnodes -x`. Returns undefined for any other output. */
export function torqueNodes(text: string): PbsNode[] | undefined {
  const nodes = parseData(text, 'Node')
  return nodes?.map((node) => {
    const states = (valueAt(node, 'state') ?? '').split(',')
    const status = new Map(
      (valueAt(node, 'status') ?? '').split(',').map((part) => part.split('=') as [string, string]),
    )
    const jobs = (valueAt(node, 'jobs') ?? '')
      .split(',')
      .map((job) => job.trim())
      .filter((job) => job !== '')
    const memoryBytes = parseBytes(status.get('physmem') ?? '0') ?? 0
    // Both values include swap.
    const total = parseBytes(status.get('totmem') ?? '') ?? memoryBytes
    const available = parseBytes(status.get('availmem') ?? '') ?? total
    return {
      name: valueAt(node, 'name') ?? '',
      usable: states.every((state) => /^(free|job-exclusive|job-sharing|busy)$/.test(state)),
      cores: Number(valueAt(node, 'np') ?? 0),
      coresBusy: jobs.reduce((sum, job) => sum + slots(job), 0),
      memoryBytes,
      memoryBytesBusy: Math.min(memoryBytes, Math.max(0, total - available)),
      queue: undefined,
      gpus: Number(valueAt(node, 'gpus') ?? 0),
      gpusBusy: valueAt(node, 'gpu_status')?.match(/gpu_state=(?!Unallocated)/g)?.length ?? 0,
      jobs: jobs.filter((job) => job.includes('/')).map((job) => job.slice(job.indexOf('/') + 1)),
    }
  })
}

/**
 * Counts the slots in `0/12.host`, or `0-3/12.host` since version 5. The comma-separated parts of
 * `0-1,4/12.host` are passed individually.
 */
function slots(job: string): number {
  const match = /^(\d+)(?:-(\d+))?(?:\/|$)/.exec(job)
  return match ? Number(match[2] ?? match[1]) - Number(match[1]) + 1 : 0
}

/** Parses the output of `qstat -Qf`: `Queue: NAME`, followed by `name = value` lines. */
export function torqueQueues(text: string): PbsJob[] {
  return text
    .split(/^Queue: /m)
    .slice(1)
    .map((part) => {
      const [id = '', ...lines] = part.split('\n')
      const attributes = new Map<string, string | Map<string, string>>()
      const limits = new Map<string, string>()
      for (const line of lines) {
        const match = /^ {4}([\w.]+) = (.*)$/.exec(line)
        if (!match?.[1] || match[2] === undefined) continue
        const limit = /^resources_max\.(\w+)$/.exec(match[1])?.[1]
        if (limit === undefined) attributes.set(match[1], match[2])
        else limits.set(limit, match[2])
      }
      attributes.set('resources_max', limits)
      return { id: id.trim(), attributes }
    })
}
