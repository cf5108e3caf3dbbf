// Formats the text of the Submit page: a script's resource request, its expected start and its
// cost.

import { formatBytes, formatDuration, formatPermille } from '../../../../protocol/base/units.ts'
import type { Dialect } from '../../../../protocol/rules/jobs/job.ts'
import type { DraftPrice, DraftPrices, DraftResponse } from '../../../http/api/drafts.ts'
import { grouped, hundredths, plural } from '../shared/format.ts'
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

/** Describes the expected start, such as `now` or `4 of 12 now, 1.5x as fast`. */
export function startText({ slots, queued, speedPermille }: DraftPrice, tasks: number): string {
  const start =
    slots >= tasks
      ? 'now'
      : slots > 0
        ? `${grouped(slots)} of ${grouped(tasks)} now`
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
  const { tasks, highest } = prices
  const job = tasks === 1 ? '1 job' : `1 job of ${grouped(tasks)} tasks`
  return `Submit ${job}, at most ${hundredths(planned ?? highest)} cr at current prices`
}

/** Describes the upload, such as `1,204 files, 3.1 GiB; 2.9 GiB already uploaded`. */
export function uploadText(
  files: number,
  bytes: number,
  { readBytes, hereBytes, isOver }: UploadCheck,
): string {
  const all = `${plural(files, 'file')}, ${formatBytes(bytes)}`
  if (bytes === 0) return all
  if (!isOver) return `${all}; scanned ${Math.floor((readBytes / bytes) * 100)} %`
  return hereBytes === 0
    ? `${all} to upload`
    : hereBytes >= bytes
      ? `${all}, all already uploaded`
      : `${all}; ${formatBytes(hereBytes)} already uploaded`
}
