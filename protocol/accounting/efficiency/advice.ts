// Recommends the resources to request for the next run of a job. The command line, the console and
// mail all show this advice.
//
// Invariant: a smaller request covers the largest value of any task, including failed ones, and is
// recommended only if nearly all tasks succeeded and were measured in full.

import { divUp, mebibyte } from '../../base/units.ts'
import type { JobDocument } from '../../rules/jobs/job.ts'
import type { UsageProfile } from '../../rules/jobs/usage/usage-summary.ts'

export const usageVerdicts = [
  /** Tasks were killed at a limit. */
  'killed',
  /** A task used nearly all of its walltime. */
  'near_limit',
  /** A task used more memory than requested, and its host tolerated that. */
  'over_memory',
  'oversized',
  'fits',
  /** The remaining verdicts state why there is no advice. */
  'unfinished',
  'incomplete',
  'too_short',
  'unmeasured',
] as const

export interface Advice {
  readonly verdict: (typeof usageVerdicts)[number]
  /** Memory is per node. It accompanies `cores`, because a script may request it per core. */
  readonly change?: {
    readonly cores?: number
    readonly memoryMib?: number
    readonly walltimeSeconds?: number
  }
}

type Request = Pick<JobDocument, 'cores' | 'gpus' | 'memory_mib' | 'walltime_seconds' | 'chunks'>

/** Schedulers record whole seconds, and hosts sample memory, so shorter runs prove nothing. */
const elapsedMsMin = 3_000
const walltimeSecondsMax = 366 * 86_400
const memoryMibMax = 2 ** 32

export function adviceFor(
  request: Request,
  profile: UsageProfile,
  job: { readonly tasks: number; readonly cancelled: number; readonly isFinished: boolean },
): Advice {
  const { finished, complete, outOfMemory, timedOut } = profile
  if (outOfMemory + timedOut > 0) return { verdict: 'killed', change: afterKill(request, profile) }
  const largestBytes = finished.memoryBytes?.max ?? 0
  if (!request.chunks && largestBytes > request.memory_mib * mebibyte) {
    return { verdict: 'over_memory', change: { memoryMib: enoughMemoryMib(largestBytes) } }
  }
  if (!job.isFinished) return { verdict: 'unfinished' }
  // Cancelled tasks tend to be the longest ones, so even a few of them hide the maximum.
  if (!isNearlyAll(complete.tasks, job.tasks) || job.cancelled > 0) return { verdict: 'incomplete' }
  const longestMs = finished.elapsedMs?.max ?? 0
  if (longestMs < elapsedMsMin) return { verdict: 'too_short' }

  const maxOf = (kind: 'cpu' | 'memory'): number | undefined =>
    isNearlyAll(complete[kind], complete.tasks) && !finished.partial?.includes(kind)
      ? finished[kind === 'cpu' ? 'millicores' : 'memoryBytes']?.max
      : undefined
  const [millicores, peakBytes] = [maxOf('cpu'), maxOf('memory')]
  // Totals do not show how the load is distributed over several nodes.
  const size = request.chunks ? {} : smallerSize(request, { millicores, peakBytes })

  // Twice the time covers a slower site, or parallel phases that take longer on fewer cores.
  const walltimeSeconds = roundedWalltime(divUp(longestMs, 500))
  const limit = request.walltime_seconds
  const isShorter = 2 * walltimeSeconds <= limit
  const isLonger = walltimeSeconds > limit && longestMs > limit * (size.cores ? 500 : 900)
  const change = { ...size, ...((isShorter || isLonger) && { walltimeSeconds }) }
  if (size.memoryMib || isShorter) return { verdict: 'oversized', change }
  if (isLonger) return { verdict: 'near_limit', change }
  const isKnown = millicores !== undefined && peakBytes !== undefined && !request.chunks
  return { verdict: isKnown ? 'fits' : 'unmeasured' }
}

/** Returns the request for a task that ran out of memory: doubled until it covers the peak. */
export function moreMemoryMib(peakBytes: number, requestedMib: number): number {
  let enough = requestedMib * 2
  while (enough < withHeadroomMib(peakBytes)) enough *= 2
  return Math.min(enough, memoryMibMax)
}

/** Returns the request for a task that timed out: doubled, in whole minutes. */
export function moreWalltimeSeconds(requestedSeconds: number): number {
  return Math.min(roundUp(2 * requestedSeconds, 60), walltimeSecondsMax)
}

type Change = NonNullable<Advice['change']>

function afterKill(request: Request, { finished, outOfMemory, timedOut }: UsageProfile): Change {
  const memoryMib = request.chunks
    ? moreMemoryMib(0, Math.max(...request.chunks.map((chunk) => chunk.memory_mib)))
    : moreMemoryMib(finished.memoryBytes?.max ?? 0, request.memory_mib)
  return {
    ...(outOfMemory > 0 && { memoryMib }),
    ...(timedOut > 0 && { walltimeSeconds: moreWalltimeSeconds(request.walltime_seconds) }),
  }
}

/** Recommends a change only if it saves half of the cores or a quarter of the memory. */
function smallerSize(
  request: Request,
  { millicores, peakBytes }: Readonly<Record<'millicores' | 'peakBytes', number | undefined>>,
): Change {
  const cores = millicores === undefined ? request.cores : enoughCores(millicores, request)
  const memoryMib = peakBytes === undefined ? request.memory_mib : enoughMemoryMib(peakBytes)
  return {
    ...(2 * cores <= request.cores && { cores, memoryMib: request.memory_mib }),
    ...(4 * memoryMib <= 3 * request.memory_mib && { memoryMib }),
  }
}

function enoughCores(millicores: number, { gpus = 0 }: Request): number {
  // A GPU that waits for its input costs far more than a spare core.
  if (gpus > 0) return gpus * Math.max(1, divUp(2 * millicores, 1_000 * gpus))
  // Helper processes lift a serial program slightly above one core.
  return Math.max(1, divUp(millicores - 100, 1_000))
}

function enoughMemoryMib(peakBytes: number): number {
  const mib = Math.max(1, withHeadroomMib(peakBytes))
  return Math.min(roundUp(mib, mib > 4_096 ? 1_024 : 256), memoryMibMax)
}

function withHeadroomMib(peakBytes: number): number {
  return Math.ceil((peakBytes * 5) / (4 * mebibyte))
}

function roundedWalltime(seconds: number): number {
  return Math.min(roundUp(seconds, seconds > 7_200 ? 3_600 : 300), walltimeSecondsMax)
}

function roundUp(value: number, step: number): number {
  return divUp(value, step) * step
}

function isNearlyAll(count: number, total: number): boolean {
  return 10 * count >= 9 * total
}
