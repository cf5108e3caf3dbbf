// Visits running tasks in turn, and makes early copies of the files that they change.
//
// Invariants: one task is visited at a time, and the pauses grow with what a visit has cost. A
// failure here loses nothing, because the results return when the task ends.

import { codeOf } from '../../../node/system/failure.ts'
import type { BatchRow } from '../../../protocol/api/batch.ts'
import { jobLabel } from '../../../protocol/api/shown-state.ts'
import { shownId } from '../../../protocol/base/decimal-id.ts'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import type { Context } from '../../base/command.ts'
import { hasCode } from '../../base/failure.ts'
import { printable } from '../../base/output.ts'
import type { Terminal } from '../../base/terminal.ts'
import { requestFromTask } from '../../jobs/job-home.ts'
import { attempt, resolveLinks } from '../../submit/local-paths.ts'
import { examine, readEarlyState, type EarlyFile } from '../../submit/share/early-copies.ts'
import { openPathRules } from '../../submit/share/path-rules.ts'
import { protectionOf } from '../../submit/share/share.ts'
import { earliest, type Follower } from '../follow-streams.ts'
import { openOutputNames } from '../output-names.ts'
import type { JobRecord, Records } from '../records.ts'
import { localPath } from '../result-paths.ts'
import { sentEntries, type Entries } from '../tree-entries.ts'
import { outputFilesOf, writeNotice } from '../write-streams.ts'
import { removeProvisional, watchedDirectory } from './provisional-files.ts'
import { visitTask, type Survey, type Visit } from './task-files.ts'
import { keyOf, writeCopies } from './write-copies.ts'

interface Followed {
  readonly record: JobRecord
  /** The job with only this task. */
  readonly row: BatchRow
  /** Shared by the tasks of a job. */
  readonly sent: () => Entries
  readonly survey: Survey
  /** The paths that the owner knows to be too large. */
  readonly reported: Set<string>
  dueEpochMs: number
  pauseMs: number
}

const tasksPerJobMax = 16
const tasksMax = 64
const pauseMsMin = 5_000
/** The pause grows to the first limit while a task changes files, and otherwise to the second. */
const [activeMsMax, idleMsMax] = [30_000, 120_000]
/** The pauses that a visit adds: for all tasks, and for the visited one. */
const [msPerRequest, msPerListedEntry, bytesPerMs] = [250, 20, 100]

/** Returns the part of a job's record that enables early copies, unless the user has turned them off. */
export function earlyCopiesOf({ env }: Pick<Terminal, 'env'>): Pick<JobRecord, 'earlyNames'> {
  const value = env['GRIDNODE_BATCH_EARLY']?.toLowerCase()
  return value === 'off' ? {} : { earlyNames: value === 'final' ? value : 'provisional' }
}

export function openFileFollower(context: Context, records: Records): Follower {
  const { terminal } = context
  let followed = new Map<string, Followed>()
  let nextEpochMs = 0
  return {
    track(rows) {
      const all = new Map<string, Followed>()
      const added = new Map<string, Followed>()
      for (const row of rows) {
        const tasks = row.taskRows.filter(
          ({ state, tranche, inPlace }) => state === 'running' && tranche && !inPlace,
        )
        const record = tasks.length > 0 ? records.get(row.job) : undefined
        if (!record?.earlyNames || record.whole) continue
        let entries: Entries | undefined
        const sent = () => (entries ??= sentEntries(records.listing(row.job), { links: [] }))
        const nameOf = ({ task, tranche }: (typeof tasks)[number]) => `${tranche} ${task}`
        const known = tasks.filter((one) => followed.has(nameOf(one)))
        for (const one of known) all.set(nameOf(one), followed.get(nameOf(one))!)
        const others = tasks.filter((one) => !followed.has(nameOf(one)))
        for (const one of others.slice(0, tasksPerJobMax - known.length)) {
          added.set(nameOf(one), {
            record,
            row: { ...row, taskRows: [one] },
            sent: known[0] ? followed.get(nameOf(known[0]))!.sent : sent,
            survey: { files: new Map(), queue: [] },
            reported: new Set(),
            dueEpochMs: terminal.nowEpochMs() + pauseMsMin,
            pauseMs: pauseMsMin,
          })
        }
      }
      followed = new Map([...all, ...added].slice(0, tasksMax))
    },
    dueEpochMs: () => Math.max(nextEpochMs, earliest(followed.values())),
    async poll(signal) {
      const [task] = [...followed.values()].toSorted((a, b) => a.dueEpochMs - b.dueEpochMs)
      if (!task || terminal.nowEpochMs() < Math.max(task.dueEpochMs, nextEpochMs)) return
      const cost = { requests: 0, ms: 0 }
      let isActive = false
      try {
        isActive = await visit({ context, records, signal }, task, cost)
      } catch (error) {
        // Failures of the daemon, the network and the file system have a code; bugs do not.
        if ((error as { code?: unknown }).code === undefined) throw error
        // What was read has not been written.
        for (const seen of task.survey.files.values()) delete seen.outcome
        if (['ENOSPC', 'EDQUOT'].includes(codeOf(error))) return giveUp(terminal, records, task)
      }
      const now = terminal.nowEpochMs()
      const pauseMsMax = isActive || task.survey.queue.length > 0 ? activeMsMax : idleMsMax
      task.dueEpochMs = now + Math.max(Math.min(pauseMsMax, task.pauseMs), cost.ms)
      task.pauseMs = Math.min(pauseMsMax, task.pauseMs * 1.25)
      nextEpochMs = now + cost.requests * msPerRequest
    },
  }
}

/** Copy-back needs space in the same directory for its records. */
function giveUp(terminal: Terminal, records: Records, followed: Followed): void {
  const { record, row } = followed
  followed.dueEpochMs = Infinity
  const key = { job: record.job, task: row.taskRows[0]!.task, isProvisional: true }
  const state = readEarlyState(terminal, key)
  if (state) removeProvisional(terminal, state)
  const text =
    `gridnode: job ${shownId(row)}: its files are not copied before it ends, because the disk is ` +
    `full; read them with 'gridnode job peek ${jobLabel(row)}'\n`
  attempt(() => records.addNotes(record.job, text))
}

interface Source {
  readonly context: Context
  readonly records: Records
  readonly signal: AbortSignal | undefined
}

/** Returns whether a file has changed. */
async function visit(
  { context, records, signal }: Source,
  followed: Followed,
  cost: { requests: number; ms: number },
): Promise<boolean> {
  const { terminal } = context
  const { record, row, survey, reported } = followed
  const { task, tranche = '', startedEpochMs = 0 } = row.taskRows[0]!
  const run = { record, row, task, tranche, sent: followed.sent() }
  const copies = (): readonly EarlyFile[] => {
    const state = readEarlyState(terminal, keyOf(run))
    return state?.tranche === tranche ? state.files : []
  }
  const found = await visitTask({
    run,
    survey,
    copies: copies().map((one) => (one.pending ? examine(one).file : one)),
    nowEpochMs: terminal.nowEpochMs(),
    startedEpochMs,
    isExcluded: exclusionsOf(context, records, followed),
    async peek(path, offset) {
      if (signal?.aborted) return undefined
      cost.requests++
      const request = { verb: 'peek', args: { task, path, offset } } as const
      return requestFromTask(context, { site: '', job: record.job }, request).catch(
        (error: unknown) => {
          if (!hasCode(error, 'conflict')) throw error
          return undefined
        },
      )
    },
  })
  cost.ms = found.listedEntries * msPerListedEntry + found.readBytes / bytesPerMs
  for (const path of found.outgrown.filter((one) => !reported.has(one))) {
    reported.add(path)
    const text =
      `gridnode: job ${shownId(row)}: ${printable(localPath(record, path))} is too large to be ` +
      `updated before the task ends; read it with 'gridnode job peek ${jobLabel(row)}'\n`
    records.addNotes(record.job, text)
  }
  if (found.updates.length + found.deleted.length === 0) return false
  const isFirst = copies().length === 0
  const isWritten = await writeCopies(context, records, run, found)
  if (isFirst && copies().length > 0 && keyOf(run).isProvisional) {
    const directory = printable(watchedDirectory(terminal, record, row.array ? task : undefined))
    await writeNotice(records, run, `until this job ends, its changed files are in ${directory}`)
  }
  const written = new Set(copies().flatMap((one) => (one.written ? one.path : [])))
  for (const { path } of found.updates) {
    if (!isWritten) delete survey.files.get(path)!.outcome
    else if (!written.has(path)) survey.files.get(path)!.outcome = 'withheld'
  }
  return true
}

function exclusionsOf(
  { terminal }: Context,
  records: Records,
  { record, row }: Followed,
): Visit['isExcluded'] {
  const taskRow = row.taskRows[0]!
  const { task } = taskRow
  const rules = openPathRules(record.top ?? record.root, terminal)
  const isOutputPath = openOutputNames(records)
  const outputs = outputFilesOf({ record, row, task }).map(
    ({ target }) => resolveLinks(target).real,
  )
  return (path, kind) => {
    const location = localPath(record, path)
    if (rules.isIgnored(location, kind === 'directory') || rules.privacyOf(location)) return true
    if (kind === 'directory') {
      const isAbove = record.writable?.some((one) => isInside(one, location))
      return !isAbove && protectionOf(record, rules, location) === 'outside'
    }
    if (protectionOf(record, rules, location)) return true
    return outputs.includes(location) || isOutputPath(location, row, taskRow)
  }
}
