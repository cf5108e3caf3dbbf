// Describes what a job used of its request, for the command line, the console and mail.

import { amountText, grouped } from '../../base/amount-text.ts'
import { formatBytes, formatDuration, mebibyte, plural } from '../../base/units.ts'
import type { LiveMetrics, MeasuredResource } from '../../rules/jobs/metrics/task-metrics.ts'
import {
  newUsageTally,
  type Measure,
  type UsageSummary,
} from '../../rules/jobs/usage/usage-summary.ts'
import type { JobDetail, JobUsage } from '../jobs.ts'

export const chargingRule =
  'Allocated cores, memory and GPUs are charged for the elapsed time, whether or not they are busy.'

type SizedJob = Pick<JobDetail, 'cores' | 'memoryMib' | 'walltimeSeconds' | 'gpus' | 'usage'>
type UsageOfJob = SizedJob & Pick<JobDetail, 'spent' | 'held' | 'tasks'>

export interface UsedValue {
  /** Such as `133 MiB (4%)`. */
  readonly text: string
  /** Of the request. It may exceed 100. */
  readonly percent: number
}

export interface UsageRow {
  readonly measure: Measure
  readonly label: string
  readonly requested: string
  /** Absent if no task was measured. */
  readonly used?: { readonly median: UsedValue; readonly max: UsedValue }
}

export interface UsageSection {
  /** Such as `3 running tasks`; '' for a finished job with one task. */
  readonly title: string
  /** Whether there are several tasks, so that the median may differ from the maximum. */
  readonly hasMedian: boolean
  readonly rows: readonly UsageRow[]
  /** Sentences about missing and incomplete measurements. */
  readonly notes: readonly string[]
}

/** Adds the usage of the running tasks, given the latest samples from their hosts. */
export function withRunning(
  job: JobDetail,
  samples: readonly LiveMetrics[],
  nowEpochMs: number,
): JobDetail {
  if (job.tasks.running === 0) return job
  const [sampled, timed] = [newUsageTally(), newUsageTally()]
  for (const sample of samples) sampled.add(sample, sample.elapsedMs)
  for (const { state, startedEpochMs } of job.taskRows) {
    if ((state === 'running' || state === 'suspended') && startedEpochMs !== undefined)
      timed.add({}, Math.max(0, nowEpochMs - startedEpochMs))
  }
  // Start times are more current than samples and need no host, but the rows may lack some tasks.
  const times = timed.summary()
  const running = {
    ...sampled.summary(),
    ...(times.tasks >= samples.length && times),
    tasks: job.tasks.running,
  }
  return { ...job, usage: { ...job.usage, running } }
}

export function usageSections(job: UsageOfJob): readonly UsageSection[] {
  return (['finished', 'running'] as const).flatMap((state) => {
    const summary = job.usage?.[state]
    if (!summary) return []
    const counted = `${grouped(summary.tasks)} ${state} ${summary.tasks === 1 ? 'task' : 'tasks'}`
    const rows = usageRows(job, summary)
    return {
      title: job.tasks.total > 1 ? counted : state === 'running' ? 'so far' : '',
      hasMedian: summary.tasks > 1,
      rows,
      notes: coverageNotes(summary, rows),
    }
  })
}

export function usageRows(
  job: SizedJob,
  summary: UsageSummary = { tasks: 0 },
): readonly UsageRow[] {
  const { cores, gpus = 0 } = job
  const row = (measure: Measure, limit: number, format: (value: number) => string): UsageRow => {
    const [label, kind] = measureLabels[measure]
    const isPartial = kind && summary.partial?.includes(kind)
    const valueOf = (value: number): UsedValue => {
      const percent = Math.round((100 * value) / limit)
      const text = `${format(value)} (${percentText(percent)})`
      // A partial value is a lower bound, so it cannot be shown as less than something.
      return { percent, text: isPartial ? `>= ${text.replace(/<[\d.]+/g, '0')}` : text }
    }
    const known = summary[measure]
    const used = known && { median: valueOf(known.median), max: valueOf(known.max) }
    return { measure, label, requested: format(limit), ...(used && { used }) }
  }
  const { gpuMemoryBytesTotal: gpuBytes } = summary
  return [
    row('millicores', cores * 1_000, (value) => hundredthsText(Math.round(value / 10), 'core')),
    row('memoryBytes', job.memoryMib * mebibyte, formatBytes),
    ...(gpus > 0 ? [row('gpuPercent', 100, (value) => hundredthsText(value * gpus, 'GPU'))] : []),
    ...(gpus > 0 && gpuBytes ? [row('gpuMemoryBytes', gpuBytes, formatBytes)] : []),
    row('elapsedMs', job.walltimeSeconds * 1_000, (ms) =>
      ms < 1_000 ? '<1s' : formatDuration(Math.floor(ms / 1_000)),
    ),
  ]
}

/** Returns the sentences that explain the advice or its absence. */
export function adviceText(job: UsageOfJob): string {
  const { usage } = job
  if (!usage?.verdict) return ''
  const idle = [
    isIdle(job, 'gpu') &&
      'The GPUs were mostly idle: check that the program uses them, or request fewer or none.',
    // The advice has no number of cores for a job on several nodes.
    isIdle(job, 'cpu') &&
      !usage.advice?.cores &&
      'The cores were mostly idle: request fewer cores or nodes.',
  ].filter(Boolean)
  return [...(usage.advice || idle.length === 0 ? [verdictText(job, usage)] : []), ...idle].join(
    ' ',
  )
}

/**
 * Returns one line for a job that exceeded a limit or left most of its request unused, and
 * otherwise ''.
 */
export function adviceLine(job: SizedJob): string {
  const { verdict, advice, finished } = job.usage ?? {}
  const next = `next time: ${advice?.options}`
  if (verdict === 'killed') return next
  const rows = usageRows(job, finished)
  const used = (measure: Measure, name = ''): string => {
    const { used: value, requested } = rows.find((row) => row.measure === measure)!
    return `used ${percentText(value?.max.percent ?? 0)} of ${requested}${name}`
  }
  if (verdict === 'over_memory') return `${used('memoryBytes', ' of memory')}; ${next}`
  if (isIdle(job, 'gpu')) return `${used('gpuPercent')}; idle GPUs are charged like busy ones`
  if (advice?.cores) return `${used('millicores')}; ${next}`
  if (isIdle(job, 'cpu')) return `${used('millicores')}; request fewer cores or nodes`
  // The default request of a small job is not worth a message.
  const unusedMib = job.memoryMib - (advice?.memoryMib ?? job.memoryMib)
  return unusedMib >= 1_024 && 2 * unusedMib >= job.memoryMib
    ? `${used('memoryBytes', ' of memory')}; ${next}`
    : ''
}

/** Formats allocated time, such as `1.25 core-hours`. Less than 0.01 hours is given in seconds. */
function resourceTimeText(seconds: number, resource: string): string {
  return seconds < 36
    ? plural(seconds, `${resource}-second`)
    : hundredthsText(Math.round(seconds / 36), `${resource}-hour`)
}

const measureLabels: Readonly<Record<Measure, readonly [string, MeasuredResource?]>> = {
  millicores: ['CPU', 'cpu'],
  memoryBytes: ['memory', 'memory'],
  gpuPercent: ['GPU', 'gpu'],
  gpuMemoryBytes: ['GPU memory', 'gpu'],
  elapsedMs: ['time'],
}

function coverageNotes(summary: UsageSummary, rows: readonly UsageRow[]): string[] {
  const counts = rows.flatMap(({ measure, label }) => {
    const { tasks } = summary[measure] ?? summary
    return tasks < summary.tasks ? `${label} in ${grouped(tasks)}` : []
  })
  return [
    ...(counts.length > 0
      ? [`Measured ${counts.join(', ')} of the ${grouped(summary.tasks)} tasks.`]
      : []),
    ...(summary.partial
      ? ['Values with >= cover only part of a task, such as its first node.']
      : []),
  ]
}

function verdictText(job: UsageOfJob, usage: JobUsage): string {
  const { verdict, outOfMemory, timedOut, advice, finished } = usage
  const who = (tasks: number): string => (job.tasks.total > 1 ? plural(tasks, 'task') : 'The job')
  switch (verdict) {
    case 'killed':
      return [
        outOfMemory && `${who(outOfMemory)} ran out of memory.`,
        timedOut && `${who(timedOut)} reached the time limit.`,
        'The actual need is unknown and may be higher still.',
      ]
        .filter(Boolean)
        .join(' ')
    case 'near_limit':
      return 'The job came close to its time limit. Unused walltime is not charged.'
    case 'over_memory':
      return 'The peak memory exceeded the request, so another run may be killed.'
    case 'oversized': {
      const isBrief = (finished?.elapsedMs?.max ?? 0) < 30_000
      const hasLessMemory = (advice?.memoryMib ?? job.memoryMib) < job.memoryMib
      const caveat = ' In a run this short, sampling can miss the memory peak.'
      return savingsText(job) + (isBrief && hasLessMemory ? caveat : '')
    }
    case 'fits':
      return job.tasks.total > 1 ? 'The request fits the largest task.' : 'The request fits.'
    case 'incomplete':
      return 'No advice: failed, cancelled or resumed runs do not show what a full run needs.'
    case 'too_short':
      return 'No advice: runs of under 3 seconds cannot be measured reliably.'
    case 'unmeasured':
      return 'No advice on cores and memory: they were not measured for each task and node.'
    default:
      return ''
  }
}

function savingsText({ usage, spent, held }: UsageOfJob): string {
  const savings = usage?.advice?.savings
  if (!savings)
    return 'A shorter walltime costs the same, but reserves less credit and may start sooner.'
  const { amount, coreSeconds, gibSeconds } = savings
  const resources = [
    ...(coreSeconds > 0 ? [resourceTimeText(coreSeconds, 'core')] : []),
    ...(gibSeconds > 0 || coreSeconds === 0 ? [resourceTimeText(gibSeconds, 'GiB')] : []),
  ].join(' and ')
  // The total is not final while credit is reserved.
  const total = held === '0' ? ` of ${amountText(spent)}` : ''
  const saved = amount === '0' ? resources : `${amountText(amount)}${total}`
  return `With the same run time, this would have saved ${saved}.`
}

/** Returns whether no task of a complete run kept more than a quarter of the resource busy. */
function isIdle({ cores, gpus = 0, usage = {} }: SizedJob, resource: 'cpu' | 'gpu'): boolean {
  const { verdict = '', finished } = usage
  const isComplete = ['oversized', 'fits', 'near_limit', 'unmeasured'].includes(verdict)
  if (!isComplete || !finished || finished.partial?.includes(resource)) return false
  // The cores of a GPU job mostly wait for its GPUs.
  const [used, quarter] =
    resource === 'cpu'
      ? [cores > 1 && gpus === 0 && finished.millicores, cores * 250]
      : [gpus > 0 && finished.gpuPercent, 25]
  return used ? used.max <= quarter && 10 * used.tasks >= 9 * finished.tasks : false
}

function percentText(percent: number): string {
  return percent === 0 ? '<1%' : `${percent}%`
}

function hundredthsText(hundredths: number, unit: string): string {
  if (hundredths === 0) return `<0.01 ${unit}s`
  const fraction = hundredths % 100 === 0 ? '' : `.${String(hundredths % 100).padStart(2, '0')}`
  return `${grouped(Math.floor(hundredths / 100))}${fraction} ${unit}${hundredths === 100 ? '' : 's'}`
}
