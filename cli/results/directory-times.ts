// [HOST-10] Gives directories the modification times that the task has left. Copy-back would otherwise
// make them newer than the stamp files that depend on them, and undo `cp -a` and `tar -x`.

import { dirname } from 'node:path'
import { ignoring } from '../../node/system/failure.ts'
import { setFileTimeSync } from '../../node/system/file-times.ts'
import type { TreeListing } from '../../protocol/api/batch.ts'
import { epochUsOf, type FileTime } from '../../protocol/rules/jobs/file-attributes.ts'
import { isOwn } from '../submit/local-paths.ts'
import { protectionAt, type Merge } from './merge-state.ts'
import type { Step } from './plan-merge.ts'
import { localPath, safePath, statusOf, treeParentsOf } from './result-paths.ts'

/** Call this before the merge writes anything. Returns the function that completes the merge. */
export function planDirectoryTimes(
  merge: Merge,
  sent: TreeListing,
): (steps: readonly Step[]) => void {
  const { share, tree, rules } = merge
  const sentTimes = new Map(sent.directoryModes?.map((one) => [one.path, one.modifiedEpochUs]))
  // The host has created mount points in these.
  const mountParents = new Set(share.covered?.map((path) => dirname(path)))
  const times = new Map<string, FileTime>()
  for (const left of tree.directoryModes ?? []) {
    const { path, modifiedEpochUs: leftUs } = left
    const location = localPath(share, path)
    if (leftUs === undefined || merge.returned.get(path)?.kind !== 'directory') continue
    if (protectionAt(merge, path) || rules.isIgnored(location, true)) continue
    const [status, sentUs] = [merge.local(path)?.status, sentTimes.get(path)]
    if (!status?.isDirectory()) {
      times.set(path, left)
      continue
    }
    // The time that the task has started with is unknown, so its own is no change.
    if (mountParents.has(location) || (merge.sent.has(path) && sentUs === undefined)) continue
    const localUs = epochUsOf(status.mtimeMs)
    const isAsSent = Math.abs(localUs - (sentUs ?? Infinity)) <= 1
    if (isAsSent || (leftUs !== sentUs && leftUs > localUs)) times.set(path, left)
  }
  return (steps) => {
    // A file that the task has rewritten in place is replaced by a rename.
    const parents = new Set(steps.flatMap(({ path }) => treeParentsOf(share, path)))
    for (const [path, time] of times) {
      if (time.modifiedEpochUs !== sentTimes.get(path) || parents.has(path))
        apply(safePath(share, path), time)
    }
  }
}

function apply(location: string | undefined, time: FileTime): void {
  const status = location === undefined ? undefined : statusOf(location)
  if (!status?.isDirectory() || !isOwn(status)) return
  if (Math.abs(epochUsOf(status.mtimeMs) - time.modifiedEpochUs!) <= 1) return
  try {
    setFileTimeSync(location!, time, status.atimeMs)
  } catch (error) {
    // A concurrent task has removed it.
    ignoring('ENOENT')(error)
  }
}
