// Lists the jobs of gridnode and of the site's own scheduler together, each once.
//
// Invariants: if gridnode has nothing to add or to hide, the scheduler's command runs unchanged. A
// listing takes one request, which omits the jobs that only the scheduler answers for.

import { type BatchRow } from '../../../protocol/api/batch.ts'
import { shownId } from '../../../protocol/base/decimal-id.ts'
import {
  formatRanges,
  rangesSize,
  subtractRanges,
  type Ranges,
} from '../../../protocol/base/ranges.ts'
import { hasCode } from '../../base/failure.ts'
import { readTasks } from '../../batch/job-ids.ts'
import { findLines, type NarrowedContext } from '../../batch/rows.ts'
import { askReal, capturing, print, runReal, type Call, type Output } from './call.ts'
import type { Entry, Layout } from './layouts.ts'
import { awayOf, ownContext, sortFound } from './ownership.ts'

export interface Listing {
  /** The ids that the arguments name. */
  readonly ids: readonly string[]
  /** Returns the arguments for a subset of `ids`. */
  argsFor(ids: readonly string[]): readonly string[]
  /** Replaces `argsFor` for gridnode's command. */
  ownArgsFor?(ids: readonly string[]): readonly string[]
  readonly layout: Layout
  /** For a format that may not identify the jobs: other arguments, and the layout of their output. */
  readonly keyed?: { argsFor(ids: readonly string[]): readonly string[]; readonly layout: Layout }
  /** Matches the messages with which a command reports that it has no job to show. */
  readonly noJobs?: RegExp
}

/** The entries of the scheduler that gridnode's lines replace. */
interface Hidden {
  /** The placeholders, by job number. */
  readonly away: Map<string, { readonly tasks: Ranges; readonly row: BatchRow }>
  /** The names and numbers under which the daemon runs tasks in the scheduler. */
  readonly names: Set<string>
  readonly numbers: Set<string>
}

export async function list(call: Call, listing: Listing): Promise<number> {
  const { ids, argsFor, ownArgsFor = argsFor, layout, keyed = listing, noJobs } = listing
  const found = ids.length > 0 && (await findLines(call.context, { ids, state: 'all' }))
  const sorted = found ? sortFound(call, ids, found) : []
  const known = found ? { found: { ...found, ids: new Set(ids) } } : {}
  const ownIds = sorted.filter(({ kind }) => kind !== 'real').map(({ text }) => text)
  const realIds = sorted
    .filter((one) => one.kind === 'real' || (one.kind === 'both' && one.isArray))
    .map(({ text }) => text)
  if (ids.length > 0 && ownIds.length === 0) return runReal(call)
  if (ids.length > 0 && realIds.length === 0)
    return call.own({ ...call.context, ...known }, ownArgsFor(ids))

  const hidden: Hidden = { away: new Map(), names: new Set(), numbers: new Set() }
  const onRecent = (rows: readonly BatchRow[]): void => {
    for (const row of rows) addPlaceholders(call, hidden, row)
  }
  const context = { ...ownContext(call), ...known, onRecent }
  const own = await runOwn(call, context, ownArgsFor(ownIds), hidden)
  const ownTable = layout(own.out)
  const withoutNoJobs = (text: string): string =>
    noJobs ? text.replace(new RegExp(`^.*(?:${noJobs.source}).*\\n?`, 'gm'), '') : text
  await print(call, { err: withoutNoJobs(own.err) })
  if (ownTable.entries.length + hidden.away.size + hidden.names.size === 0) {
    return runReal(call, ids.length === 0 ? call.args : argsFor(realIds), own.code)
  }

  const real = await askReal(call, call.name, keyed.argsFor(realIds))
  const realTable = keyed.layout(real.out)
  for (const { name = '', number } of realTable.entries) {
    if (number !== undefined && isDaemonName(hidden, name)) hidden.numbers.add(number)
  }
  const shown = (entry: Entry): string => shownText(hidden, entry)
  // The summary of an array that is partly in the scheduler comes from the scheduler.
  const summaries = new Set(
    realTable.entries.filter((one) => !one.tasks && shown(one) !== '').map(({ number }) => number),
  )
  const more = ownTable.entries.filter(
    ({ number, tasks }) => number === undefined || tasks || !summaries.has(number),
  )
  const isEmpty = realTable.entries.length === 0 && more.length > 0
  const err = isEmpty ? withoutNoJobs(real.err) : real.err
  const isReplaced = isEmpty && (real.out.trim() === '' || withoutNoJobs(real.out) !== real.out)
  await print(call, { out: isReplaced ? own.out : realTable.render(shown, more), err })
  return (err === '' && real.err !== '' ? 0 : real.code) || own.code
}

async function runOwn(
  call: Call,
  own: NarrowedContext,
  args: readonly string[],
  hidden: Hidden,
): Promise<Output> {
  const streams = { out: '', err: '' }
  const context: NarrowedContext = {
    ...capturing(own, streams),
    narrow(line) {
      addPlaceholders(call, hidden, line.row)
      for (const { name, id } of line.row.schedulerJobs ?? []) {
        hidden.names.add(name)
        if (id !== undefined) hidden.numbers.add(/^\d*/.exec(id)![0])
      }
      return own.narrow(line)
    },
  }
  try {
    return { code: await call.own(context, args), ...streams }
  } catch (error) {
    // The scheduler may have the job.
    if (hasCode(error, 'not_found')) return { code: 0, ...streams }
    await print(call, { err: streams.err })
    throw error
  }
}

function addPlaceholders(call: Call, hidden: Hidden, row: BatchRow): void {
  const id = shownId(row)
  if (hidden.away.has(id)) return
  if (row.native?.isByPosition && !call.context.terminal.credentials) hidden.numbers.add(id)
  const tasks = awayOf(call, row)
  if (tasks && tasks.length > 0) hidden.away.set(id, { tasks, row })
}

/** A table truncates a name at its end, or in LSF at its start, and may mark that with `*`. */
function isDaemonName({ names }: Hidden, name: string): boolean {
  const [, start, end] = /^(gn-[0-9a-f]{6,16})|^\*([0-9a-f]{6,16})/.exec(name) ?? []
  if (start === undefined && end === undefined) return false
  if (start !== undefined && names.has(start)) return true
  return [...names].some((one) => (start ? one.startsWith(start) : one.endsWith(end!)))
}

/** Slurm shows this index for the record of an array whose last pending tasks were cancelled. */
const noSlurmTask = '4294967294'

function shownText(hidden: Hidden, { text, number = '', tasks }: Entry): string {
  if (hidden.numbers.has(number)) return ''
  const away = hidden.away.get(number)
  if (!away) return text
  if (!away.row.array || tasks === noSlurmTask) return ''
  const listed = tasks ? readTasks(tasks) : undefined
  if (!tasks || !listed) return rangesSize(away.tasks) < away.row.tasks.total ? text : ''
  const rest = subtractRanges(listed, away.tasks)
  if (rest.length === 0) return ''
  if (rangesSize(rest) === rangesSize(listed)) return text
  const stated = new RegExp(`(?<![\\d:/-])${tasks.replace(/%\d+$/, '')}(?![\\d:/-])`, 'g')
  const step = tasks.endsWith(':1') ? ':1' : ''
  const ranges = rest.map((range) => formatRanges([range]) + (range[0] < range[1] ? step : ''))
  return text.replace(stated, ranges.join(','))
}
