// [MISS-10] Keeps the recorder from using up a job's time limit, and reports where it is expensive.
//
// Invariant: the cost is a claim of the host, so it extends a limit only by a bounded factor.

import type { TaskLookups } from '../../../../protocol/api/batch.ts'
import type { TaskRow } from '../../../../protocol/api/jobs.ts'
import { limits } from '../../../../protocol/base/limits.ts'
import { formatDuration, minuteMs } from '../../../../protocol/base/units.ts'
import { notableCostMs } from '../../../../protocol/rules/jobs/data/spoiled-runs.ts'
import type { Context } from '../../../base/command.ts'
import { openTable } from '../../../base/state-table.ts'
import type { JobRecord } from '../../records.ts'
import { rememberedMsMax, scriptsMax } from './memory.ts'

interface Run {
  readonly record: Pick<JobRecord, 'snapshot'>
  readonly row: { readonly taskRows: readonly TaskRow[] }
  readonly task: number
}

interface Remembered {
  readonly epochMs: number
  /** What the recorder takes of a whole run. */
  readonly costMs: number
}

interface Slowdown {
  /** A clause that follows "it". */
  readonly text: string
  /** Without the recorder, the task might have finished within its limit. */
  readonly hasTimedOut: boolean
}

const tableName = 'recorder-costs'
const expensiveMsMin = minuteMs
/** The cost varies with the host and the arguments. */
const margin = 2
const addedFactorMax = 4
const advice =
  "to run without the recorder, declare other inputs with '#GRID --share PATH' and submit with GRIDNODE_SHARE=. GRIDNODE_BATCH_CHECK=off"

/** Remembers the cost of a finished run. Returns undefined if there is nothing new to report. */
export function noteCost(
  context: Context,
  { record, row, task }: Run,
  { entries, isTimedOut }: TaskLookups,
): Slowdown | undefined {
  const { key, addedSeconds = 0 } = record.snapshot ?? {}
  const { startedEpochMs = 0, endedEpochMs = 0 } = row.taskRows.find((one) => one.task === task)!
  const ranMs = endedEpochMs - startedEpochMs
  const claimed = entries.findLast(({ kind }) => kind === 'cost')?.path.slice(1)
  const tookMs = Math.min(ranMs, Number(claimed) || 0)
  const notableMs = notableCostMs(ranMs)
  const hasTimedOut = isTimedOut === true && tookMs - addedSeconds * 1_000 >= notableMs
  if (key === undefined || !(hasTimedOut || tookMs >= Math.max(notableMs, expensiveMsMin)))
    return undefined
  const known = knownCostMs(context, key)
  // The work that was left would have been slowed down as much.
  const wholeMs = hasTimedOut ? (tookMs * ranMs) / Math.max(1, ranMs - tookMs) : tookMs
  if (wholeMs > known) {
    const remembered = { epochMs: context.terminal.nowEpochMs(), costMs: wholeMs }
    openTable<Remembered>(context, tableName, scriptsMax).put(key, remembered)
  }
  if (known > 0 && !hasTimedOut) return undefined
  const lost = `lost ${formatDuration(Math.round(tookMs / 1_000))} to the recorder of its file accesses`
  return {
    text: `${lost}${hasTimedOut ? ', and reached its time limit' : ''}; ${advice}`,
    hasTimedOut,
  }
}

/**
 * Returns the time to add to the limit that a job states.
 *
 * @param ceilings the limits of sites and queues, of which none may reject the job because of this
 */
export function addedSecondsFor(
  context: Context,
  key: string,
  { walltimeSeconds: stated }: { readonly walltimeSeconds?: number | undefined },
  ceilings: readonly number[] = [],
): number {
  if (!stated) return 0
  const wanted = 60 * Math.ceil((margin * knownCostMs(context, key)) / minuteMs)
  const gaps = [...ceilings, limits.walltimeSeconds].map((one) => one - stated)
  return Math.min(wanted, addedFactorMax * stated, ...gaps.filter((gap) => gap >= 0))
}

function knownCostMs(context: Context, key: string): number {
  const known = openTable<Remembered>(context, tableName).get(key)
  return known && context.terminal.nowEpochMs() - known.epochMs <= rememberedMsMax
    ? known.costMs
    : 0
}
