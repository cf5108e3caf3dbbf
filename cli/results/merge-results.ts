// Merges the changes that a task made in its copy of the directory into the local directory. This
// is a three-way comparison by content: as sent to the task, as the task left it, and as it is now.
//
// Invariants: a local change is never lost. No file appears before all have been
// downloaded, and deletions come last. Whatever is not applied is reported. The merge can be
// interrupted at any point and repeated.

import type { ResultTree, TreeListing } from '../../protocol/api/batch.ts'
import { revalidate } from '../base/shared-files.ts'
import {
  applyDeletions,
  keptDeletionLines,
  planDeletions,
  whyNothingIsDeleted,
} from './apply-deletions.ts'
import { applySteps, noteInexactResults, planAttributes } from './apply-steps.ts'
import { planOwnDirectory } from './directory-mode.ts'
import { planDirectoryTimes } from './directory-times.ts'
import { openDownloads, type ResultFile } from './download-results.ts'
import { adoptCopies } from './early/final-names.ts'
import { hasRemovedJournal } from './files-in-use.ts'
import { holdChangedFiles, movedFiles, restoreLinks } from './linked-results.ts'
import {
  changedPaths,
  reasonLines,
  type Merge,
  type MergeOutcome,
  type MergeTask,
} from './merge-state.ts'
import { openNewEntries } from './new-entries.ts'
import { planConflictCopy, planMerge, type Step } from './plan-merge.ts'
import { openRecords } from './records.ts'
import { localPath, statusOf } from './result-paths.ts'
import { selectChanges } from './select-changes.ts'
import { syncResults } from './sync-results.ts'
import {
  entriesOf,
  fileOf,
  isWithheld,
  openLocalTree,
  sentEntries,
  type SentFile,
} from './tree-entries.ts'
import { openUndoLog } from './undo-log.ts'

/** A merge that has not changed any file yet. */
export interface PlannedMerge extends Disposable {
  readonly merge: Merge
  readonly steps: readonly Step[]
  /** As in the outcome, if the plan already shows it. */
  readonly shortfall: string | undefined
  /** The task's output files must be complete, because a result may be joined to one. */
  apply(): Promise<MergeOutcome>
}

export async function mergeResults(...args: Parameters<typeof planResults>): Promise<MergeOutcome> {
  using planned = await planResults(...args)
  return await planned.apply()
}

export function openMerge(task: MergeTask, sent: TreeListing, results: ResultTree): Merge {
  const given = sentEntries(sent, results)
  const written = new Set(
    results.lookups?.entries.flatMap(({ kind, path }) => (kind === 'written' ? path : [])),
  )
  // [SUPPLY-8] A host that returns an untouched stub must not empty the user's file.
  const isUntouchedStub = ({ path, sizeBytes, modifiedEpochUs: time }: ResultFile): boolean =>
    sizeBytes === 0 &&
    isWithheld(given.get(path)) &&
    !written.has(localPath(task.share, path)) &&
    (!time || time === fileOf(given.get(path))!.modifiedEpochUs)
  const tree = { ...results, files: results.files.filter((file) => !isUntouchedStub(file)) }
  return {
    ...task,
    tree,
    sent: given,
    returned: entriesOf(tree),
    records: openRecords(task.context.terminal),
    local: openLocalTree(task.share, task.record.snapshot?.epochMs),
    undo: openUndoLog(task),
    wholeDirectories: new Map(),
    notes: [],
    remarks: [],
    refused: new Set(),
    conflicts: [],
    unapplied: new Map(),
  }
}

/** @param results the task's results, without the standard streams */
export async function planResults(
  task: MergeTask,
  sent: TreeListing,
  results: ResultTree,
  delivered: readonly SentFile[] = [],
): Promise<PlannedMerge> {
  const opened = openMerge(task, sent, results)
  const early = await adoptCopies(opened)
  const created = new Set([...early.keys()].filter((path) => !opened.sent.has(path)))
  const given = new Map([...opened.sent, ...early])
  for (const file of delivered) {
    given.set(file.path, { kind: 'file', file })
    created.delete(file.path)
  }
  const added = [...created, ...delivered.map(({ path }) => path)]
  const merge: Merge = {
    ...opened,
    tree: withDeleted(
      opened.tree,
      added.filter((path) => !opened.returned.has(path)),
    ),
    sent: given,
    undo: openUndoLog(task, created),
  }
  revalidate(changedPaths(merge).map((path) => localPath(merge.share, path)))
  const directoryTimes = planDirectoryTimes(merge, results.given ?? sent)
  const changes = await selectChanges(merge)
  const files = changes.flatMap(({ after }) => fileOf(after) ?? [])
  using resources = new DisposableStack()
  const downloads = resources.use(openDownloads(merge, files, directoryTimes))
  await downloads.add(files)

  const { joined = [], others = [] } = Object.groupBy(changes, ({ path }) =>
    task.outputFiles.includes(localPath(merge.share, path)) ? 'joined' : 'others',
  )
  const steps = await besideKeptJournals(merge, await planMerge(merge, others, downloads))
  const { now = [], deferred = [] } = Object.groupBy(steps, ({ action }) =>
    action === 'defer' ? 'deferred' : 'now',
  )
  const deletions = await planDeletions(merge, new Set(deferred.map(({ path }) => path)))
  noteInexactResults(merge, steps)
  const newEntries = openNewEntries(merge, downloads, created)
  await newEntries.check(steps)
  const applyAttributes = await planAttributes(merge)
  const applyOwnMode = planOwnDirectory(merge)
  const held = resources.move()
  return {
    merge,
    steps,
    shortfall: shortfallOf(merge) ?? keptDeletionLines(merge, deletions)[0],
    async apply() {
      const all = [...now, ...(await planMerge(merge, joined, downloads))]
      directoryTimes.omitChanged()
      await applyAttributes()
      applyOwnMode()
      const moved = await movedFiles(merge, all, deletions)
      const restoreInodes = await holdChangedFiles(merge, all, { downloads, newEntries })
      await applySteps(merge, all, { downloads, newEntries }, moved)
      await syncResults(merge, all)
      await applyDeletions(merge, deletions)
      const last = await inPlaceOfDirectories(merge, deferred)
      await applySteps(merge, last, { downloads, newEntries })
      await syncResults(merge, last)
      newEntries.restoreAttributes()
      await restoreInodes()
      await restoreLinks(merge, moved)
      // Removing the downloads changes their directories.
      held.dispose()
      await directoryTimes.apply(all)
      return outcomeOf(merge)
    },
    [Symbol.dispose]: () => held.dispose(),
  }
}

function unappliedLines(merge: Merge): string[] {
  return reasonLines(merge, merge.unapplied).map((line) => `not copied back ${line}`)
}

function shortfallOf(merge: Merge): string | undefined {
  const [path] = merge.unapplied.keys()
  const other = path && `not copied back: ${path}`
  return unappliedLines(merge)[0] ?? merge.conflicts[0] ?? merge.notes[0] ?? other
}

function outcomeOf(merge: Merge): MergeOutcome {
  const unapplied = unappliedLines(merge).map(
    (line) => `${line}; download them with 'gridnode fetch ${merge.job}'`,
  )
  const shortfall = shortfallOf(merge)
  return {
    ...merge.undo.counts(),
    notes: [...unapplied, ...merge.notes, ...new Set(merge.remarks)],
    conflicts: [...new Set(merge.conflicts)],
    unapplied: merge.unapplied.size,
    ...(shortfall !== undefined && { shortfall }),
  }
}

/** The host reports only the deletion of inputs. Other files are missing only if they were deleted. */
function withDeleted(tree: ResultTree, missing: readonly string[]): ResultTree {
  const { changes } = tree
  if (!changes?.complete) return tree
  return { ...tree, changes: { ...changes, deleted: [...changes.deleted, ...missing] } }
}

/** SQLite would apply a journal that is not deleted to the task's database, and corrupt it. */
async function besideKeptJournals(
  merge: Merge,
  planned: readonly Step[],
): Promise<readonly Step[]> {
  if (whyNothingIsDeleted(merge) === undefined) return planned
  const steps: Step[] = []
  for (const one of planned) {
    const step =
      (one.action === 'write' || (one.action === 'append' && one.isExtension)) &&
      hasRemovedJournal(merge, one.path)
        ? await planConflictCopy(merge, one, 'has a journal that was not deleted')
        : one
    if (step) steps.push(step)
  }
  return steps
}

async function inPlaceOfDirectories(merge: Merge, deferred: readonly Step[]): Promise<Step[]> {
  const steps: Step[] = []
  for (const one of deferred) {
    const step = statusOf(localPath(merge.share, one.path))
      ? await planConflictCopy(merge, one, 'is a directory that was not deleted')
      : one
    if (step) steps.push(step)
  }
  return steps
}
