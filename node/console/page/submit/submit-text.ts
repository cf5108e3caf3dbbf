// Formats the text of the Submit page: a script's resource request, its expected start and its
// cost.

import type { DraftPrice, DraftPrices, DraftResponse } from '../../../../protocol/api/drafts.ts'
import type { PlanRow } from '../../../../protocol/api/quotes.ts'
import { formatBytes, formatDuration, formatPermille } from '../../../../protocol/base/units.ts'
import type { Dialect } from '../../../../protocol/rules/jobs/job.ts'
import { clockText, grouped, hundredths, plural } from '../shared/format.ts'
import type { UploadCheck } from './upload-check.ts'

const dialects: Readonly<Record<Dialect, string>> = {
  slurm: 'a Slurm script',
  pbs: 'a PBS script',
  torque: 'a Torque script',
  lsf: 'an LSF script',
  grid_engine: 'a Grid Engine script',
}

/**
 * Summarizes a draft, such as `Parsed as a Slurm script: 8 tasks, each with 4 cores, 16 GiB for at
 * most 2h.`
 */
export function draftSummary({ dialect, job, prices }: DraftResponse): string {
  if (!job) return ''
  const {
    cores,
    memory_mib: memory,
    gpus = 0,
    walltime_seconds: walltime,
  } = job.document as {
    readonly [name: string]: number | undefined
  }
  const each = [
    plural(cores ?? 1, 'core'),
    formatBytes((memory ?? 0) * 2 ** 20),
    ...(gpus > 0 ? [plural(gpus, 'GPU')] : []),
  ].join(', ')
  const tasks = prices?.tasks ?? 1
  const size = `${tasks === 1 ? '1 task with' : `${plural(tasks, 'task')}, each with`} ${
    each
  } for at most ${formatDuration(walltime ?? 0)}`
  return dialect ? `Parsed as ${dialects[dialect]}: ${size}.` : `The job requests ${size}.`
}

/** Describes the expected start, such as `now` or `4 tasks now, 8 later, 1.5x as fast`. */
export function startText({ slots, queued, speedPermille }: DraftPrice, tasks: number): string {
  const start =
    slots >= tasks
      ? 'now'
      : slots > 0
        ? `${plural(slots, 'task')} now, ${grouped(tasks - slots)} later`
        : queued > 0
          ? `after ${plural(queued, 'queued task')}`
          : 'when cores are free'
  return speedPermille === 1_000 ? start : `${start}, ${formatPermille(speedPermille)}x as fast`
}

/**
 * Returns a label such as `Submit 1 job, at most 6.42 cr at current prices`. Only the budget is a
 * firm limit.
 */
export function submitLabel(prices: DraftPrices | undefined, planned?: string): string {
  if (!prices) return 'Submit'
  if (prices.obstacle) return 'Submit anyway'
  const { tasks, highest } = prices
  const job = tasks === 1 ? '1 job' : `1 job of ${grouped(tasks)} tasks`
  return `Submit ${job}, at most ${hundredths(planned ?? highest)} cr at current prices`
}

/** Formats a future time with its distance, such as `16:20 (in 2h5m)`. */
export function timeAndDistance(epochMs: number, nowEpochMs: number): string {
  const minutes = Math.max(1, Math.round((epochMs - nowEpochMs) / 60_000))
  return `${clockText(epochMs)} (in\u00a0${formatDuration(minutes * 60)})`
}

/** Returns `Cheapest` and `Fastest` as they apply to a plan. A tie goes to the plan that is better in the other respect. */
export function planMarks(plan: PlanRow, all: readonly PlanRow[]): readonly string[] {
  const byCost = (a: PlanRow, b: PlanRow): number => Number(BigInt(a.atMost) - BigInt(b.atMost))
  const byTime = (a: PlanRow, b: PlanRow): number => a.doneEpochMs - b.doneEpochMs
  const [cheapest] = all.toSorted((a, b) => byCost(a, b) || byTime(a, b))
  const [fastest] = all
    .filter((one) => !one.isDoneUnknown)
    .toSorted((a, b) => byTime(a, b) || byCost(a, b))
  return [...(plan === cheapest ? ['Cheapest'] : []), ...(plan === fastest ? ['Fastest'] : [])]
}

/** Compares a cost with its alternative, such as `2.00 cr (50 % less)`. */
export function otherCostText(cost: string, other: string | undefined): string {
  if (other === undefined) return '–'
  const percent = Math.round((Number(other) / Number(cost) - 1) * 100)
  const text = `${hundredths(other)} cr`
  return percent === 0 || !Number.isFinite(percent)
    ? text
    : `${text} (${Math.abs(percent)} % ${percent < 0 ? 'less' : 'more'})`
}

/** Describes the upload, such as `1,204 files, 3.1 GiB; 2.9 GiB already uploaded`. */
export function uploadText(
  files: number,
  bytes: number,
  { readBytes, hereBytes, isOver, refusal }: UploadCheck,
): string {
  const all = `${plural(files, 'file')}, ${formatBytes(bytes)}`
  if (bytes === 0) return all
  if (refusal) return `${all}: ${refusal}`
  if (!isOver) return `${all}; scanned ${Math.floor((readBytes / bytes) * 100)} %`
  return hereBytes === 0
    ? `${all} to upload`
    : hereBytes >= bytes
      ? `${all}, all already uploaded`
      : `${all}; ${formatBytes(hereBytes)} already uploaded`
}
