// Parses the block that `bjobs -UF` and `bhist -l` print for each job or array element. Pure.
//
// A block has a header, events that start with a timestamp, and sections such as the limits. The
// commands run in UTC, and usually print no year.

import type { BatchPhase, BatchRow } from '../batch/dialect.ts'
import { parseUtcTime } from '../batch/utc-time.ts'
import { limitsOf, parseBytes } from './output.ts'

export interface LsfJob {
  readonly id: string
  /** 0 unless the job is an array element. */
  readonly index: number
  /** Without the index. */
  readonly name: string
  readonly user: string
  /** As in bjobs. From bhist, an unfinished job is `RUN` or `PEND`. */
  readonly state: string
  readonly submitEpochMs: number
  readonly startEpochMs: number
  readonly endEpochMs: number
  readonly exitCode: number | undefined
  /** `TERM_…: text`, or empty if there is none. Undefined if only bhist can show it. */
  readonly termination: string | undefined
  readonly pendingReason: string
  readonly cpuMs: number
  readonly memoryBytesPeak: number
  readonly slots: number
  readonly limits: ReadonlyMap<string, string>
  /** Merged with that of the queue. Undefined if it is not shown. */
  readonly requirement: string | undefined
  readonly dependency: string
}

/** [LSF-2] A requeued job is pending after the next scheduling cycle, by default within a minute. */
export const requeueMsMax = 120_000

const eventLine = /^\w{3} (\w{3} +\d\d? \d\d:\d\d:\d\d)(?: (\d{4}))?: +(?:\[\d+\] )?(.*)/gm

/** Returns the jobs in the order of the output, and ignores any other text. */
export function parseJobs(text: string, nowEpochMs: number): LsfJob[] {
  // bhist continues long lines after the width of a timestamp, and may drop a space at the break.
  const blocks = text.replaceAll(/\n(?: {26}| {21})/g, '').split(/^Job (?:Id )?</m)
  return blocks.slice(1).flatMap((block) => parseBlock(block, nowEpochMs) ?? [])
}

function parseBlock(block: string, nowEpochMs: number): LsfJob | undefined {
  const [header, id, index = 0, name = '', user = ''] =
    /^([1-9]\d{0,9})(?:\[(\d{1,9})\])?>, (?:Job Name <([^]*?)>, ?)?User ?<([^>\n]{0,256})>/.exec(
      block,
    ) ?? []
  if (header === undefined || id === undefined) return undefined
  const events = [...block.matchAll(eventLine)].map(([, time = '', year, text = '']) => ({
    text,
    epochMs: timeOf(time, year, nowEpochMs),
  }))
  const submission = events.find(({ text }) => text.startsWith('Submitted'))?.text ?? ''
  // Only the last run of a requeued job counts.
  const run = events.slice(events.findLastIndex(({ text }) => /^pending:/i.test(text)) + 1)
  const last = (pattern: RegExp) => run.findLast(({ text }) => pattern.test(text))
  const start = last(/^(started|dispatched|the batch job command is started) /i)
  const ended = last(/^(Done successfully|Exited)/) ?? last(/^Completed </)
  const end = ended && (!start || run.indexOf(ended) > run.indexOf(start)) ? ended : undefined
  const isDone = /^(Done|Completed <done)/.test(end?.text ?? '')
  const shown = /, Status <(\w{1,16})>/.exec(block.slice(header.length))?.[1]
  const [, code, signal] =
    /^Exited (?:with exit code (\d{1,3})|by signal (\d\d?))\b/.exec(end?.text ?? '') ?? []
  const completed = last(/^Completed </)?.text.replace(/^Completed <\w+>[;. ]*/, '')
  const requested = shown === undefined ? requestedEnd(run, user) : undefined
  const cpu = /CPU time used is (\d{1,12}(?:\.\d+)?)/
  return {
    id,
    index: Number(index),
    name: name.replace(/\[.*/s, ''),
    user,
    state: shown ?? (end ? (isDone ? 'DONE' : 'EXIT') : start ? 'RUN' : 'PEND'),
    submitEpochMs: events[0]?.epochMs ?? 0,
    startEpochMs: start?.epochMs ?? 0,
    endEpochMs: end?.epochMs ?? 0,
    exitCode: isDone ? 0 : code ? Number(code) : signal ? 128 + Number(signal) : undefined,
    termination: completed?.replace(/[.;]$/, '') ?? requested,
    pendingReason:
      /^ ?PENDING REASONS:\n((?:.+\n)*)/m.exec(block)?.[1]?.replaceAll(/\s+/g, ' ').trim() ?? '',
    cpuMs: Math.round(Number(cpu.exec(last(cpu)?.text ?? '')?.[1] ?? 0) * 1_000),
    memoryBytesPeak: parseBytes(/^ ?MAX MEM: ([^;\n]*)/m.exec(block)?.[1] ?? ''),
    slots: Number(
      /, (\d{1,9})(?:-\d+)? (?:Task\(s\)|Processors Requested)/.exec(submission)?.[1] ?? 1,
    ),
    limits: limitsOf(block),
    requirement: /^ ?Combined:(?! -$)(.*)/m.exec(block)?.[1]?.trim(),
    dependency: /, Dependency Condition <(.*?)(?:>(?:, [A-Z]|;$)|$)/.exec(submission)?.[1] ?? '',
  }
}

/** Names the reason as IBM's product would, from the signals in a job's history. */
function requestedEnd(run: readonly { readonly text: string }[], owner: string): string {
  const request = /^Signal <(KILL|DELETE|FORCE|REQUEUE)\w*> requested[^<]*<([^>]*)>/
  const [, signal, user] = run.map(({ text }) => request.exec(text)).findLast(Boolean) ?? []
  if (signal === undefined) return ''
  const actor = user === owner ? 'OWNER' : 'ADMIN'
  return `TERM_${signal === 'REQUEUE' ? 'REQUEUE_' : ''}${actor}: job killed by ${user}`
}

/** Parses `Nov 20 18:01:33`. Returns 0 if it is invalid. */
function timeOf(time: string, year: string | undefined, nowEpochMs: number): number {
  const thisYear = new Date(nowEpochMs).getUTCFullYear()
  const years = year === undefined ? [thisYear + 1, thisYear, thisYear - 1] : [year]
  const times = years.map((one) => parseUtcTime(`${time} ${one}`))
  return times.find((one) => one > 0 && one < nowEpochMs + 86_400_000) ?? 0
}

/** Formats `12` or `12[3]`. */
export function operandOf({ id, index }: Pick<LsfJob, 'id' | 'index'>): string {
  return index === 0 ? id : `${id}[${index}]`
}

export function rowOf(
  job: LsfJob,
  tag: string,
  nowEpochMs: number,
  mayEnforceMemory = true,
): BatchRow {
  const { startEpochMs, endEpochMs, exitCode, cpuMs, memoryBytesPeak } = job
  const termination =
    job.state === 'EXIT' ? job.termination || exceededLimit(job, mayEnforceMemory) : ''
  return {
    tag,
    jobId: job.id,
    positions: job.index === 0 ? undefined : [job.index - 1],
    phase:
      job.state === 'EXIT'
        ? endOf(termination, job, nowEpochMs)
        : (phases.get(job.state) ?? 'running'),
    startEpochMs,
    endEpochMs,
    exitCode: job.state === 'DONE' ? 0 : exitCode,
    reason: termination || job.pendingReason,
    ...(cpuMs > 0 && { cpuMs }),
    ...(memoryBytesPeak > 0 && { memoryBytesPeak }),
    ...(termination.startsWith('TERM_PREEMPT') && { preempted: true }),
  }
}

/** In any other state, such as UNKWN or ZOMBI, the job may still be running. */
const phases = new Map<string, BatchPhase>([
  ['PEND', 'queued'],
  ['WAIT', 'queued'],
  ['PROV', 'queued'],
  ['PSUSP', 'held'],
  ['USUSP', 'suspended'],
  ['SSUSP', 'suspended'],
  ['DONE', 'exited'],
])

/** [LSF-3] LSF enforces limits with SIGINT, SIGKILL, SIGUSR2 and SIGTERM. */
function exceededLimit(job: LsfJob, mayEnforceMemory: boolean): string {
  if (job.startEpochMs === 0 || ![130, 137, 140, 143].includes(job.exitCode ?? 0)) return ''
  const limitMs = Number.parseFloat(job.limits.get('RUNLIMIT') ?? '') * 60_000
  if (job.endEpochMs - job.startEpochMs >= limitMs) return 'TERM_RUNLIMIT: killed at its run limit'
  const isAbove = job.memoryBytesPeak >= (parseBytes(job.limits.get('MEMLIMIT') ?? '') || Infinity)
  return isAbove && mayEnforceMemory ? 'TERM_MEMLIMIT: killed above its memory limit' : ''
}

/** A job that LSF or its administrator terminated for the site's reasons is lost, and placed again. */
function endOf(termination: string, job: LsfJob, nowEpochMs: number): BatchPhase {
  switch (/\bTERM_\w+/.exec(termination)?.[0]) {
    case undefined:
      return job.startEpochMs === 0 && job.exitCode === undefined ? 'cancelled' : 'exited'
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
      return termination.startsWith('TERM_REQUEUE_') && nowEpochMs < job.endEpochMs + requeueMsMax
        ? 'running'
        : 'lost'
  }
}
