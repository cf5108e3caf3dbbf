// [HOST-10] Gives directories the modification times and setgid bits that the task has left. Copy-back
// would otherwise make them newer than the stamp files that depend on them, and undo `cp -a` and `tar -x`.

import { lstatSync, statSync, type BigIntStats } from 'node:fs'
import { dirname } from 'node:path'
import { ignoring } from '../../node/system/failure.ts'
import { setFileTimeSync } from '../../node/system/file-times.ts'
import type { TreeListing } from '../../protocol/api/batch.ts'
import {
  epochUsOf,
  fileTimeOf,
  setgidBit,
  type FileTime,
} from '../../protocol/rules/jobs/file-attributes.ts'
import { setMode } from '../base/file-modes.ts'
import { attempt, isOwn } from '../submit/local-paths.ts'
import type { ParentChanges } from './download-results.ts'
import { protectionAt, tryPath, type Merge } from './merge-state.ts'
import type { Step } from './plan-merge.ts'
import { localPath, safePath, statusOf, treeParentsOf } from './result-paths.ts'

interface DirectoryTimes extends ParentChanges {
  /** Call this just before the first step. A directory that others have changed keeps its time. */
  omitChanged(): void
  apply(steps: readonly Step[]): Promise<void>
}

/** Call this before anything is downloaded. */
export function planDirectoryTimes(merge: Merge, sent: TreeListing): DirectoryTimes {
  const { share, tree, rules } = merge
  const before = new Map(sent.directoryModes?.map((one) => [one.path, one]))
  // The host has created mount points in these.
  const mountParents = new Set(share.covered?.map((path) => dirname(path)))
  const setgid: string[] = []
  const times = new Map<string, FileTime>()
  const earlier = new Map<string, FileTime>()
  for (const left of tree.directoryModes ?? []) {
    const { path, modifiedEpochUs: leftUs } = left
    const location = localPath(share, path)
    if (leftUs === undefined || merge.returned.get(path)?.kind !== 'directory') continue
    if (protectionAt(merge, path) || rules.isIgnored(location, true)) continue
    if (left.isSetgid && !before.get(path)?.isSetgid) setgid.push(path)
    const status = attempt(() => merge.local(path))?.status
    const sentUs = before.get(path)?.modifiedEpochUs
    if (!status?.isDirectory()) {
      times.set(path, left)
      continue
    }
    if (mountParents.has(location)) continue
    if (sentUs === undefined) {
      // The task's time is no change if it has not started with this one.
      const exact = attempt(() => lstatSync(location, { bigint: true }))
      if (exact) earlier.set(path, fileTimeOf(exact))
      continue
    }
    const localUs = epochUsOf(status.mtimeMs)
    const isAsSent = Math.abs(localUs - sentUs) <= 1
    if (isAsSent || (leftUs !== sentUs && leftUs > localUs)) times.set(path, left)
  }
  const directoryAt = (path: string) => {
    const location = attempt(() => safePath(share, path))
    const status = location === undefined ? undefined : attempt(() => statusOf(location))
    return status?.isDirectory() ? { location: location!, status } : undefined
  }
  const exactly = (location: string) => attempt(() => statSync(location, { bigint: true }))
  /** The parents of the downloads, before and after those got their place. */
  const used = new Map<string, readonly (BigIntStats | undefined)[]>()
  const hasOnlyDownloads = (location: string): boolean =>
    used.has(location) && exactly(location)?.ctimeNs === used.get(location)![1]?.ctimeNs
  return {
    creating(parent, create) {
      const status = exactly(parent)
      create()
      used.set(parent, [status, exactly(parent)])
    },
    // The task runs again, and may select a directory by its time.
    undoing(parent, remove) {
      const status = hasOnlyDownloads(parent) && used.get(parent)![0]
      remove()
      if (status) setTime(parent, fileTimeOf(status), Number(status.atimeMs))
    },
    omitChanged() {
      for (const path of [...times.keys(), ...earlier.keys()]) {
        const now = directoryAt(path)
        const isSame = !now || now.status.ctimeMs === merge.local(path)?.status.ctimeMs
        if (isSame || hasOnlyDownloads(now.location)) continue
        times.delete(path)
        earlier.delete(path)
      }
    },
    async apply(steps) {
      for (const path of setgid) {
        const now = directoryAt(path)
        if (!now || now.status.mode & setgidBit) continue
        const mode = (now.status.mode & 0o7777) | setgidBit
        await tryPath(merge.unapplied, path, () => setMode(now.location, mode))
      }
      // A file that the task has rewritten in place may be replaced by a rename.
      const parents = new Set(steps.flatMap(({ path }) => treeParentsOf(share, path)))
      // An append needs a temporary file beside its target.
      const isAppend = ({ path, action }: Step): boolean =>
        action === 'append' && !!merge.local(path)
      const changed = [
        ...steps.filter((one) => !isAppend(one)).map(({ path }) => path),
        ...(tree.changes?.deleted ?? []),
      ]
      const above = new Set(changed.flatMap((path) => treeParentsOf(share, path)))
      for (const [path, time] of earlier)
        if (parents.has(path) && !above.has(path)) times.set(path, time)
      for (const [path, time] of times) {
        const leftUs = time.modifiedEpochUs!
        const now =
          (leftUs !== before.get(path)?.modifiedEpochUs || parents.has(path)) && directoryAt(path)
        if (!now || !isOwn(now.status) || Math.abs(epochUsOf(now.status.mtimeMs) - leftUs) <= 1)
          continue
        await tryPath(merge.unapplied, path, () => setTime(now.location, time, now.status.atimeMs))
      }
    },
  }
}

function setTime(directory: string, time: FileTime, accessedEpochMs: number): void {
  try {
    setFileTimeSync(directory, time, accessedEpochMs)
  } catch (error) {
    // The task's own call would have failed too for another owner, or on a file system that refuses this.
    ignoring('EPERM', 'EACCES', 'ENOTSUP', 'ENOSYS', 'EINVAL', 'ENOENT')(error)
  }
}
