// [COMMIT-1] Copies back one finished task: its output streams, and its changes to files if its run is valid.

import { basename } from 'node:path'
import type { ResultTree, TreeListing } from '../../protocol/api/batch.ts'
import { jobLabel } from '../../protocol/api/shown-state.ts'
import { uploadedText, uploadWarnings } from '../../protocol/rules/jobs/data/upload-text.ts'
import { pathErrorOf } from '../../protocol/rules/jobs/manifest.ts'
import { streamNames } from '../../protocol/rules/jobs/results.ts'
import { isRootPath } from '../../protocol/rules/jobs/roots.ts'
import {
  overflowText,
  rescueLines,
  unreturnedLines,
} from '../../protocol/rules/jobs/unreturned-text.ts'
import type { Context } from '../base/command.ts'
import { failure } from '../base/failure.ts'
import { resolveLinks, withKnownLinks } from '../submit/local-paths.ts'
import { fetchedShortfalls } from './check/fetched-jobs.ts'
import { markAsRead } from './check/misses/access-times.ts'
import { noteCost } from './check/misses/recorder-cost.ts'
import { failureFor, runsAgain, storedVerdict } from './check/validation/abort-run.ts'
import { openReview } from './check/validation/review-run.ts'
import type { Verdict } from './check/validation/verdict.ts'
import { deliveredFiles, runOf } from './delivered-files.ts'
import { linkNotes, withActualTargets } from './link-targets.ts'
import { planResults } from './merge-results.ts'
import { changedPaths, type MergeTask, type Task, type TaskOutcome } from './merge-state.ts'
import { endRecordName, type JobRecord } from './records.ts'
import { statusOf } from './result-paths.ts'
import { outputFilesOf, whyUnwritable, writeStreams, type BatchTask } from './write-streams.ts'

/** Returns the outcome of a task that changes no local file. */
export function unchanged(notes: readonly string[], unapplied = 0): TaskOutcome {
  return { deleted: 0, replaced: 0, unapplied, notes, conflicts: [] }
}

/** Returns the outcome of a task of which some results are not in place. */
export function withShortfall(outcome: TaskOutcome, shortfall = outcome.notes[0]!): TaskOutcome {
  return { ...outcome, fails: failureFor(unappliedVerdict(shortfall)) }
}

function unappliedVerdict(shortfall: string): Verdict {
  return { code: 'unapplied', text: `left results that cannot be put in place: ${shortfall}` }
}

/** Returns undefined if the run is discarded, and the task runs again. */
export async function copyTaskBack(context: Context, one: Task): Promise<TaskOutcome | undefined> {
  const { record, row, task } = one
  const failed = row.taskRows.find((other) => other.task === task && other.state === 'failed')
  const tree = await one.tree()
  if (!tree) {
    if (row.isPurged)
      return withShortfall(unchanged(['its results were purged before they were copied back']))
    return unchanged(
      failed ? [`the task failed without results: ${failed.detail ?? 'unknown cause'}`] : [],
    )
  }
  const sent = tree.given ?? one.sent
  const changes = withoutStreams(tree, sent, record.root)
  if (!record.returnsOnlyRoots && !statusOf(record.root)) {
    const note =
      `nothing was copied back, because ${record.root} no longer exists; download the results ` +
      `with 'gridnode fetch ${jobLabel(row)}'`
    return withShortfall(unchanged([note], tree.files.length))
  }
  const unwritten = unwrittenNotes(one)
  if (!one.isUncommitted) await writeStreams(context, one, tree)
  const results = returnedResults(record, changes)
  const { uploads } = tree
  const review =
    record.returnsOnlyRoots && !record.snapshot
      ? undefined
      : withKnownLinks(() => openReview(context, one, tree))
  const shortfalls = [
    ...unreturnedNotes(tree, { job: row.job, task }),
    ...unwritten,
    ...(review?.strays ?? []),
    ...(record.notes ?? []),
    ...(record.returnsOnlyRoots
      ? fetchedShortfalls(record, tree.lookups?.entries ?? [], one.rules.home)
      : []),
    ...(review ? linkNotes(record, sent, results) : []),
  ]
  const slowdown = tree.lookups && noteCost(context, one, tree.lookups)
  const notes = [
    ...shortfalls,
    ...(slowdown ? [`it ${slowdown.text}`] : []),
    ...(failed ? (record.omissions ?? []) : []),
    ...(uploads?.files ? [uploadedText(uploads)] : []),
    ...(uploads ? uploadWarnings({ uploads, tasks: { total: 1 } }) : []),
  ]
  if (sent.links?.length && !results.links && !tree.changes && !record.directories?.length) {
    notes.push('the host has not preserved symbolic links or file times')
  }
  const delivered = deliveredFiles(context.terminal, runOf(row, task))
  const { uses, supersedes } = review ?? {}
  using plans = new DisposableStack()
  const plan = async () =>
    plans.use(
      await planResults(
        { ...mergeTaskOf(context, one), uses, supersedes },
        sent,
        results,
        delivered,
      ),
    )
  let planned = await plan()

  const invalid =
    storedVerdict(context, one) ?? (await review?.verdictOn(planned.merge, planned.steps))
  const lacking = record.snapshot?.hasHome && (shortfalls[0] ?? planned.shortfall)
  const verdict = invalid ?? (lacking ? unappliedVerdict(lacking) : undefined)
  if (one.isUncommitted) {
    if (review && !review.isBegun) {
      // The next run may start at once, and no later merge would remove the downloads.
      if (verdict) planned[Symbol.dispose]()
      if (await runsAgain(context, one, { tree, review, verdict })) return undefined
      if (verdict && !invalid) planned = await plan()
    }
    await writeStreams(context, one, tree)
  }
  if (invalid) {
    review?.end(planned.merge, false)
    const note = `its changes to files were not ${review?.isBegun ? 'all ' : ''}applied, because it ${invalid.text}`
    const advice = `to apply them anyway, run 'gridnode job apply ${jobLabel(row)}'`
    const count = changedPaths(planned.merge).length
    return {
      ...unchanged([note, ...(count > 0 ? [advice] : []), ...notes], count),
      fails: failureFor(invalid),
    }
  }
  review?.begin()
  markAsRead(tree.lookups?.entries ?? [], record, context.terminal.nowEpochMs())
  const merged = await planned.apply()
  review?.end(planned.merge, true)
  const outcome = { ...merged, notes: [...notes, ...merged.notes] }
  const shortfall = shortfalls[0] ?? merged.shortfall
  return shortfall === undefined ? outcome : withShortfall(outcome, shortfall)
}

/** A retry would fail too, and would keep the job's placeholder and its dependents waiting. */
function unwrittenNotes(one: BatchTask): string[] {
  const advice = `'gridnode logs ${jobLabel(one.row)}' shows it`
  return outputFilesOf(one).flatMap((file) => {
    const code = whyUnwritable(file)
    return code ? `its output cannot be written to ${file.target} (${code}); ${advice}` : []
  })
}

/** Returns what a merge applies of a tree. @throws `bad_path` */
export function withoutStreams(tree: ResultTree, sent: TreeListing, root: string): ResultTree {
  for (const { path } of [...tree.files, ...(tree.links ?? [])]) requirePath(path)
  for (const path of tree.directories) requirePath(path)
  const files = tree.files.filter(
    ({ path }) => !streamNames.includes(path) && !basename(path).startsWith(endRecordName),
  )
  const links = tree.links && withActualTargets(tree.links, { root, given: sent.links })
  return { ...tree, files, ...(links && { links }) }
}

export function mergeTaskOf(
  context: Context,
  one: BatchTask & Pick<Task, 'rules' | 'crowded' | 'receivesOutput'>,
): MergeTask {
  const { rules, record, row, task, crowded, receivesOutput } = one
  const source = { context, share: record, rules, job: row.job, task, isArray: row.array }
  const outputFiles = outputFilesOf(one).map(({ target }) => resolveLinks(target).real)
  return { ...source, number: row.number, record, outputFiles, crowded, receivesOutput }
}

export function unreturnedNotes(
  { unreturned }: ResultTree,
  id: { readonly job: string; readonly task: number },
): string[] {
  if (!unreturned) return []
  const overflow = unreturned.overflow ? [overflowText(unreturned.overflow)] : []
  return [...overflow, ...unreturnedLines(unreturned), ...rescueLines(unreturned, id)]
}

/** The results in the directory of a job of `gridnode submit` wait for `fetch`. */
export function returnedResults({ returnsOnlyRoots }: JobRecord, tree: ResultTree): ResultTree {
  if (!returnsOnlyRoots) return tree
  const { changes } = tree
  return {
    ...tree,
    files: tree.files.filter(({ path }) => isRootPath(path)),
    directories: tree.directories.filter(isRootPath),
    links: tree.links?.filter(({ path }) => isRootPath(path)) ?? [],
    ...(changes && { changes: { ...changes, deleted: changes.deleted.filter(isRootPath) } }),
  }
}

function requirePath(path: string): void {
  const problem = pathErrorOf(path)
  if (problem)
    throw failure('bad_path', `the daemon returned an invalid result path '${path}' (${problem})`)
}
