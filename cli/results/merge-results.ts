// Merges the changes that a task made in its copy of the directory into the local directory. This
// is a three-way comparison by content: as sent to the task, as the task left it, and as it is now.
//
// Invariants: a local change is never overwritten or deleted. No file appears before all have been
// downloaded, and deletions come last. Whatever is not applied is reported. The merge can be
// interrupted at any point and repeated.

import type { ResultTree, TreeListing } from '../../protocol/api/batch.ts'
import { revalidate } from '../base/shared-files.ts'
import { applyDeletions, planDeletions, whyNothingIsDeleted } from './apply-deletions.ts'
import { applyAttributes, applySteps } from './apply-steps.ts'
import { openDownloads } from './download-results.ts'
import { adoptCopies } from './early/final-names.ts'
import { hasRemovedJournal } from './files-in-use.ts'
import { reasonLines, type Merge, type MergeTask } from './merge-state.ts'
import { planConflictCopy, planMerge, type Step } from './plan-merge.ts'
import { openRecords } from './records.ts'
import { localPath, statusOf } from './result-paths.ts'
import { selectChanges } from './select-changes.ts'
import {
  entriesOf,
  fileOf,
  openLocalTree,
  sentEntries,
  versionOf,
  type SentFile,
} from './tree-entries.ts'
import { openUndoLog } from './undo-log.ts'

export interface MergeOutcome {
  readonly notes: readonly string[]
  readonly conflicts: readonly string[]
  /** The numbers of local files and links that `gridnode job restore` can restore. */
  readonly deleted: number
  readonly replaced: number
  /** The number of results that exist only at the home site. */
  readonly unapplied: number
}

/** @param results the task's results, without the standard streams */
export async function mergeResults(
  task: MergeTask,
  sent: TreeListing,
  results: ResultTree,
  delivered: readonly SentFile[] = [],
): Promise<MergeOutcome> {
  const versions = { sent: sentEntries(sent, results), returned: entriesOf(results) }
  const early = await adoptCopies({ ...task, ...versions })
  const created = new Set([...early.keys()].filter((path) => !versions.sent.has(path)))
  const given = new Map([...versions.sent, ...early])
  for (const file of delivered) {
    given.set(file.path, { kind: 'file', file })
    created.delete(file.path)
  }
  const added = [...created, ...delivered.map(({ path }) => path)]
  const merge: Merge = {
    ...task,
    tree: withDeleted(
      results,
      added.filter((path) => !versions.returned.has(path)),
    ),
    sent: given,
    returned: versions.returned,
    records: openRecords(task.context.terminal),
    local: openLocalTree(task.share),
    undo: openUndoLog(task, created),
    wholeDirectories: new Map(),
    notes: [],
    conflicts: [],
    unapplied: new Map(),
  }
  revalidate(changedPaths(merge).map((path) => localPath(merge.share, path)))
  const changes = await selectChanges(merge)
  const files = changes.flatMap(({ after }) => fileOf(after) ?? [])
  using downloads = openDownloads(merge, files)
  await downloads.add(files)

  const steps = await besideKeptJournals(merge, await planMerge(merge, changes, downloads))
  const { now = [], deferred = [] } = Object.groupBy(steps, ({ action }) =>
    action === 'defer' ? 'deferred' : 'now',
  )
  const deletions = await planDeletions(merge, new Set(deferred.map(({ path }) => path)))
  await applyAttributes(merge)
  await applySteps(merge, now, downloads)
  await applyDeletions(merge, deletions)
  await applySteps(merge, await inPlaceOfDirectories(merge, deferred), downloads)

  const unapplied = reasonLines(merge, merge.unapplied).map(
    (line) => `not copied back ${line}; download them with 'gridnode fetch ${merge.job}'`,
  )
  return {
    ...merge.undo.counts(),
    notes: [...unapplied, ...merge.notes],
    conflicts: [...new Set(merge.conflicts)],
    unapplied: merge.unapplied.size,
  }
}

/** The host reports only the deletion of inputs. Other files are missing only if they were deleted. */
function withDeleted(tree: ResultTree, missing: readonly string[]): ResultTree {
  const { changes } = tree
  if (!changes?.complete) return tree
  return { ...tree, changes: { ...changes, deleted: [...changes.deleted, ...missing] } }
}

function changedPaths({ sent, returned, tree }: Merge): string[] {
  const changed = [...returned.keys()].filter(
    (path) => versionOf(sent.get(path)) !== versionOf(returned.get(path)),
  )
  return [...changed, ...(tree.changes?.deleted.filter((path) => sent.has(path)) ?? [])]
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
