// Deletes the local entries that a task has deleted.
//
// Invariants: a deletion needs the host's report, because absence from the results proves nothing.
// It also needs all other changes in place, because it may be one half of a move. An entry is in the
// undo log before it is deleted, and every entry that is kept is reported.

import { readdirSync, rmdirSync, unlinkSync } from 'node:fs'
import { dirname } from 'node:path'
import { streamNames } from '../../protocol/rules/jobs/results.ts'
import { attempt } from '../submit/local-paths.ts'
import { isInUse } from './files-in-use.ts'
import { requireRemovable } from './foreign-files.ts'
import { protectionAt, reasonLines, tryPath, type Merge } from './merge-state.ts'
import { parentsOf, treeParentsOf } from './result-paths.ts'
import { isAsSent, requireUnchanged } from './tree-entries.ts'
import { displacedEntry } from './undo-log.ts'

export interface Deletions {
  /** The entries that are still as they were sent, children first. */
  readonly paths: readonly string[]
  /** The entries that are not deleted, with the reason. */
  readonly kept: Map<string, string>
}

const otherFilesText = 'because the directory has other files'

/** @param replaced the directories whose place a file or link of the task takes */
export async function planDeletions(
  merge: Merge,
  replaced: ReadonlySet<string>,
): Promise<Deletions> {
  const { share, sent, returned, tree, record } = merge
  const reported = new Set(tree.changes?.deleted)
  const isGone = (path: string): boolean =>
    replaced.has(path) ||
    // An incomplete tree may still list an input that the task has deleted.
    (reported.has(path) && (!returned.has(path) || !tree.changes?.complete)) ||
    (!returned.has(path) &&
      ((!tree.changes && !record.hasPartialResults) ||
        treeParentsOf(share, path).some((one) => replaced.has(one))))
  const paths: string[] = []
  const kept = new Map<string, string>()
  for (const [path, entry] of sent) {
    if (streamNames.includes(path) || !isGone(path)) continue
    await tryPath(kept, path, async () => {
      const local = merge.local(path)
      if (!local || merge.outputFiles.includes(local.location)) return
      if (local.location === parentsOf(share, path)[0]) return
      if (protectionAt(merge, path)) {
        const isReported = entry.kind !== 'directory' && reported.has(path)
        if (isReported) kept.set(path, 'because the job may not change that path')
      } else if (!(await isAsSent(local, entry))) {
        kept.set(path, 'because of a change by another task or program')
      } else if (await isInUse(merge, path)) kept.set(path, 'because another program uses it')
      else {
        requireRemovable(local)
        paths.push(path)
      }
    })
  }
  return { paths: paths.toSorted((a, b) => b.length - a.length), kept }
}

export async function applyDeletions(merge: Merge, { paths, kept }: Deletions): Promise<void> {
  const why = whyNothingIsDeleted(merge)
  if (why === undefined) {
    merge.undo.add(paths.map((path) => displacedEntry(merge, path)))
    for (const path of paths) await tryPath(kept, path, () => remove(merge, path, kept))
    merge.undo.withdraw(paths.filter((path) => kept.has(path)))
  } else {
    // A directory stands for its contents.
    const all = new Set(paths)
    for (const path of paths.toReversed()) if (!all.has(dirname(path))) kept.set(path, why)
  }
  for (const path of kept.keys()) merge.refused.add(path)
  merge[expectsDeletions(merge) ? 'notes' : 'remarks'].push(...linesOf(merge, kept))
}

/** Returns the messages about the deletions that `applyDeletions` is going to omit. */
export function keptDeletionLines(merge: Merge, { paths, kept }: Deletions): string[] {
  if (!expectsDeletions(merge)) return []
  const [why, all] = [whyNothingIsDeleted(merge), new Set(paths)]
  const omitted = paths.flatMap((path) => {
    const { status, location } = merge.local(path)!
    const names = status.isDirectory() ? attempt(() => readdirSync(location)) : []
    const hasOthers = names?.some((name) => !all.has(`${path}/${name}`))
    return (why ?? hasOthers) ? [[path, why ?? otherFilesText] as const] : []
  })
  return linesOf(merge, new Map([...kept, ...omitted]))
}

/** Other jobs are documented to delete nothing. */
function expectsDeletions({ tree, record }: Merge): boolean {
  return tree.changes !== undefined && !record.hasPartialResults
}

function linesOf(merge: Merge, kept: ReadonlyMap<string, string>): string[] {
  return reasonLines(merge, kept).map((line) => `not deleted, ${line}`)
}

export function whyNothingIsDeleted({
  tree,
  record,
  unapplied,
  conflicts,
}: Merge): string | undefined {
  if (!tree.changes) return 'because the host has not reported its deletions'
  if (!tree.changes.complete || tree.unreturned) return 'because the results are incomplete'
  if (record.hasPartialResults) return 'because this job copies back only some of its files'
  const isApplied = unapplied.size + conflicts.length === 0
  return isApplied ? undefined : 'because other changes of the task were not applied'
}

function remove(merge: Merge, path: string, kept: Map<string, string>): void {
  const local = merge.local(path)!
  const { location } = local
  if (!local.status.isDirectory()) {
    requireUnchanged(location, local)
    return unlinkSync(location)
  }
  if (readdirSync(location).length === 0) rmdirSync(location)
  else kept.set(path, otherFilesText)
}
