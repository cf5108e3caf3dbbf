// Determines which tasks gridnode answers for, and which the site's own scheduler does.
//
// The tasks of a native job are the scheduler's, except those that have left for other sites. The
// scheduler keeps those as held placeholders, which a command must neither show nor release.

import type { BatchRow } from '../../../protocol/api/batch.ts'
import {
  addRanges,
  commonRanges,
  emptyRanges,
  formatRanges,
  rangesHave,
  rangesSize,
  subtractRanges,
  type Ranges,
} from '../../../protocol/base/ranges.ts'
import { traitsOf } from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import type { Context } from '../../base/command.ts'
import type { CommandFailure } from '../../base/failure.ts'
import { userName } from '../../base/user-key.ts'
import { readId } from '../../batch/job-ids.ts'
import {
  findLines,
  hasEnded,
  type Found,
  type Line,
  type NarrowedContext,
} from '../../batch/rows.ts'
import { taskRanges } from '../../jobs/task-rows.ts'
import { runReal, type Call } from './call.ts'

/** The sides that answer for an id. */
export type Sorted = { readonly text: string; readonly job?: string } & (
  | { readonly kind: 'own' }
  | { readonly kind: 'real' }
  | {
      readonly kind: 'both'
      /** The job's number, which is the same on both sides. */
      readonly number: string
      readonly isArray: boolean
      readonly isWhole: boolean
      readonly away: Ranges
      /** The requested tasks that the scheduler has not finished. */
      readonly rest: Ranges
    }
)

/** The schedulers truncate a larger id, which would then select another job. */
const realIdMax = 2 ** 32 - 1

/** Returns the tasks that have left the scheduler's queue, or undefined unless the job is native. */
export function awayOf(
  { scheduler, context }: Call,
  { native, proxy }: BatchRow,
): Ranges | undefined {
  // A forwarded job remains a job of Slurm.
  if (proxy && traitsOf(scheduler).hasOverflow && !context.terminal.credentials) return emptyRanges
  // With a login, the site may be another cluster than the one whose commands are in PATH.
  if (native?.scheduler !== scheduler || context.terminal.credentials) return undefined
  // The scheduler has other indices for these tasks, so only gridnode answers for them.
  return native.isByPosition ? undefined : taskRanges(native.away)
}

/** Returns the part of a line that gridnode answers for. */
function ownPart(call: Call, line: Line): Line | undefined {
  const away = awayOf(call, line.row)
  if (!away) return line
  if (!line.row.array) return away.length > 0 ? line : undefined
  if (line.task !== undefined) return rangesHave(away, line.task) ? line : undefined
  const waiting = formatRanges(commonRanges(tasksOf(line), away))
  return waiting === '' ? undefined : { ...line, waiting }
}

export function narrowed(context: Context, narrow: NarrowedContext['narrow']): NarrowedContext {
  return { ...context, narrow }
}

/** Returns a context in which queries return only what gridnode answers for. */
export function ownContext(call: Call): NarrowedContext {
  // With a login, gridnode answers for all jobs of the site.
  const isBeside = !call.context.terminal.credentials
  return { ...narrowed(call.context, (line) => ownPart(call, line)), isBeside }
}

export async function sortIds(call: Call, ids: readonly string[]): Promise<readonly Sorted[]> {
  if (ids.length === 0) return []
  return sortFound(call, ids, await findLines(call.context, { ids, state: 'all' }))
}

export function sortFound(call: Call, ids: readonly string[], found: Found): readonly Sorted[] {
  const { lines, named } = found
  const byJob = Map.groupBy(lines, ({ row }) => row.job)
  return ids.map((text): Sorted => {
    const { job = '', tasks } = named.get(text) ?? {}
    const own = byJob.get(job) ?? []
    if (own.length === 0) {
      const isOwn = Number(readId(text)?.id) > realIdMax
      return { text, kind: isOwn ? 'own' : 'real' }
    }
    const { row, id } = own[0]!
    const all = awayOf(call, row)
    if (!all) return { text, kind: 'own' }
    const requested = (ranges: Ranges): Ranges =>
      tasks && row.array ? commonRanges(ranges, tasks) : ranges
    const away = requested(all)
    if (rangesSize(away) === 0) return { text, job, kind: 'real' }
    const open = own.filter((line) => row.array && !hasEnded(line)).flatMap(tasksOf)
    const rest = subtractRanges(requested(addRanges(emptyRanges, open)), away)
    return { text, job, kind: 'both', number: id, isArray: row.array, isWhole: !tasks, away, rest }
  })
}

/** Returns the unfinished lines that gridnode answers for. Without `user`, those of all users. */
export async function openLines(call: Call, user: string | undefined): Promise<readonly Line[]> {
  const { lines } = await findLines(ownContext(call), { state: 'open', user })
  return lines.filter((one) => !hasEnded(one))
}

/**
 * Handles arguments that gridnode does not support. The scheduler runs them, unless they name a job
 * of gridnode's.
 */
export async function withoutParsing(call: Call, error: CommandFailure): Promise<number> {
  const words = call.args.flatMap((word) => word.replace(/^-[A-Za-z](?=\d)/, '').split(/[=,\s]/))
  const ids = words.filter((word) => readId(word))
  const sorted = await sortIds(call, ids)
  if (sorted.some(({ kind }) => kind !== 'real')) throw error
  const { terminal } = call.context
  if (ids.length === 0 && (await openLines(call, userName(terminal))).length > 0) {
    const why = error.message.replace(`${call.name}: error: `, '')
    await terminal.err.write(`${call.name}: warning: gridnode's jobs are omitted: ${why}\n`)
  }
  return runReal(call)
}

export function tasksOf({ task, waiting }: Line): Ranges {
  return task === undefined ? taskRanges(waiting) : [[task, task]]
}
