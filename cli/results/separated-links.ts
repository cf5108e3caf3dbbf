// [HOST-16] Handles the hard links of an input, which are separate files at the host: finds the runs that
// may have noticed that, and separates the names that a task has replaced.

import { constants, copyFileSync, renameSync, rmSync } from 'node:fs'
import { setFileTimeSync } from '../../node/system/file-times.ts'
import { treePathOf } from '../../protocol/rules/jobs/roots.ts'
import { setMode } from '../base/file-modes.ts'
import { attempt } from '../submit/local-paths.ts'
import { layoutOf } from '../submit/share/share.ts'
import { hasDeleted } from './check/validation/verdict.ts'
import type { ResultFile } from './download-results.ts'
import { inodeOf } from './linked-results.ts'
import type { Merge } from './merge-state.ts'
import { localPath, partBeside } from './result-paths.ts'
import { fileOf, requireUnchanged } from './tree-entries.ts'

export function noteSeparatedLinks(merge: Merge): void {
  const { share, sent, returned, local, uses, notes } = merge
  if (!uses) return
  const layout = layoutOf(share)
  const isLinked = (path: string): boolean =>
    sent.get(path)?.kind === 'file' && (attempt(() => local(path))?.status.nlink ?? 1) > 1
  const linked = uses.paths.flatMap((path) => treePathOf(layout, path) || []).filter(isLinked)
  if (linked.length === 0) return
  const has = (path: string, ...kinds: Parameters<typeof uses.has>[1][]): boolean =>
    uses.has(localPath(share, path), ...kinds)
  const digests = new Set(
    merge.tree.files.flatMap(({ path, digest }) =>
      fileOf(sent.get(path))?.digest === digest ? [] : digest,
    ),
  )
  for (const names of Map.groupBy(new Set(linked), (path) => inodeOf(local(path)!)).values()) {
    const appended = names.find((path) => has(path, 'appended'))
    const other = names.find(
      (path) => path !== (appended ?? names[0]) && has(path, 'opened', 'examined', 'appended'),
    )
    // As after `program >result; ln -f result latest`.
    const groups = new Set(names.map((path) => fileOf(returned.get(path))?.linkGroup))
    const isRelinked = groups.size === 1 && !groups.has(undefined)
    const changedAfterMove = names.find(
      (path) =>
        has(path, 'opened') &&
        !returned.has(path) &&
        has(path, 'deleted') &&
        !digests.has(fileOf(sent.get(path))!.digest),
    )
    if (appended && other)
      notes.push(`${other} lacked what the task appended to its hard link ${appended}`)
    else if (other && !isRelinked && names.some((path) => has(path, 'written')))
      notes.push(`${names[0]} and ${other} are hard links here, but were separate files`)
    else if (changedAfterMove)
      notes.push(`${changedAfterMove} has hard links here, which a change after a move would reach`)
  }
}

/** [HOST-10] Whether the task has replaced a file that has other names here with an equal one. */
export function hasLeftItsLinks(
  { uses, share, local }: Merge,
  { path, linkGroup }: ResultFile,
): boolean {
  if (!uses || linkGroup !== undefined || !hasDeleted(uses, localPath(share, path))) return false
  return (local(path)?.status.nlink ?? 1) > 1
}

export function separate(merge: Merge, file: ResultFile, mode: number): void {
  const local = merge.local(file.path)!
  const part = partBeside(merge, local.location, 'copy')
  rmSync(part, { force: true })
  copyFileSync(local.location, part, constants.COPYFILE_FICLONE)
  setFileTimeSync(part, file)
  setMode(part, mode)
  requireUnchanged(local.location, local)
  renameSync(part, local.location)
}
