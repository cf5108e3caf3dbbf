// Classifies what a run has left at each path that the verdict concerns.

import { dirname, resolve } from 'node:path'
import { isAppend } from '../../../../protocol/rules/jobs/redirections.ts'
import { streamNames } from '../../../../protocol/rules/jobs/results.ts'
import { isInside, isRootPath, treePathOf } from '../../../../protocol/rules/jobs/roots.ts'
import { readableEntries } from '../../../submit/share/select-files.ts'
import { isUnder } from '../../../submit/share/share-draft.ts'
import { layoutOf } from '../../../submit/share/share.ts'
import { changedPaths, isHarmlessAt, type Merge } from '../../merge-state.ts'
import type { Step } from '../../plan-merge.ts'
import { localPath } from '../../result-paths.ts'
import { fileOf } from '../../tree-entries.ts'
import { hasDeleted, type Divergence, type Uses } from './verdict.ts'

const entriesMax = 200_000
/** Conflict copies, partial downloads and generated inputs. */
export const ownEntries = /\.gridnode[^/]*$/

/** All paths are those of the tree. `paths` are those at which the run has an effect. */
export function ownChangesOf(merge: Merge, steps: readonly Step[], uses: Uses) {
  const { share, sent, returned, tree, outputFiles } = merge
  const at = (path: string): string => localPath(share, path)
  const counts = (path: string): boolean =>
    // [MISS-8] Such a job has its own directory as it was submitted, and does not change it.
    (!merge.record.returnsOnlyRoots || isRootPath(path)) &&
    !isHarmlessAt(merge, path) &&
    !streamNames.includes(path) &&
    !isUnder(at(path), share.covered ?? []) &&
    !outputFiles.some((one) => isInside(one, at(path)))
  const changed = new Set(changedPaths(merge).filter(counts))
  const deleted = new Set(
    tree.changes?.deleted.filter(
      (path) => changed.has(path) && (!returned.has(path) || !tree.changes!.complete),
    ),
  )
  const appended = new Set(steps.flatMap(({ path, action }) => (action === 'append' ? path : [])))
  const written = [...changed].filter((path) => !deleted.has(path))
  const parents = new Set(
    merge.uses
      ? written.map((path) => dirname(path)).filter((one) => sent.has(one) && !changed.has(one))
      : [],
  )
  const swept = new Set(sweptBy(merge, uses).filter((path) => counts(path) && !changed.has(path)))
  const ownChange = (path: string): Divergence['own'] => {
    const after = returned.get(path)
    if (deleted.has(path) || swept.has(path)) return 'deletion'
    if (parents.has(path) || isCopyOfTarget(merge, path, changed)) return 'entries'
    if (!after || !(changed.has(path) || uses.has(at(path), 'written'))) return 'nothing'
    if (after.kind === 'directory') return changed.has(path) ? 'directory' : 'nothing'
    if (sent.get(path)?.kind === 'directory') return 'deletion'
    // The merge has no step for a link that the task has replaced with an equal one.
    if (after.kind === 'link' && !changed.has(path)) return 'deletion'
    const evidence = fileOf(after)?.redirection
    if (!appended.has(path) || !isAppend(evidence)) return 'write'
    return evidence === 'header' ? 'header' : 'append'
  }
  return { counts, paths: [...changed, ...parents, ...swept], written, deleted, ownChange }
}

/** Returns the local entries that the run would have removed with a directory that it has created again. */
function sweptBy({ share, sent, returned }: Merge, uses: Uses): string[] {
  return [...sent]
    .filter(([path, { kind }]) => kind === 'directory' && returned.get(path)?.kind === kind)
    .filter(([path]) => hasDeleted(uses, localPath(share, path)))
    .flatMap(([path]) => entriesOf(share, path))
    .filter((path) => !sent.has(path) && !ownEntries.test(path))
}

/** An editor replaces a link with a copy of its target, which then lacks the run's change. */
function isCopyOfTarget(merge: Merge, path: string, changed: ReadonlySet<string>): boolean {
  const { share, sent } = merge
  if (sent.get(path)?.kind !== 'link' || !merge.local(path)?.status.isFile()) return false
  const chain = new Set([path])
  for (const one of chain) {
    const link = sent.get(one)
    if (link?.kind !== 'link') break
    const target = treePathOf(layoutOf(share), resolve(localPath(share, one), '..', link.target))
    if (target !== undefined) chain.add(target)
  }
  return [...chain].slice(1).some((one) => changed.has(one))
}

export function entriesOf(share: Merge['share'], directory: string): string[] {
  return readableEntries(localPath(share, directory), entriesMax).map(({ name }) =>
    directory === '.' ? name : `${directory}/${name}`,
  )
}
