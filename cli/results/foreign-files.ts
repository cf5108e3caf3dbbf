// [HOST-13] Foresees the changes that fail because a file belongs to another user. A task owns all its
// copies, and it can only run again if the plan shows the failure.

import { accessSync, chmodSync, constants } from 'node:fs'
import { dirname } from 'node:path'
import { attempt, isOwn, statusOf } from '../submit/local-paths.ts'
import type { Merge } from './merge-state.ts'
import type { LocalEntry } from './tree-entries.ts'
import { hasDeleted } from './validation/verdict.ts'

/** CIFS and NFS can give all files one owner, so the file system decides, by a chmod that changes nothing. */
export function isForeign({ location }: Pick<LocalEntry, 'location'>): boolean {
  const status = statusOf(location)
  if (!status || isOwn(status)) return false
  if (status.isSymbolicLink()) return process.getuid?.() !== 0
  return !attempt(() => (chmodSync(location, status.mode & 0o7777), true))
}

/** Returns whether the task has changed the file itself, instead of its directory entry. */
export function isChangedInPlace({ uses }: Merge, { status, location }: LocalEntry): boolean {
  return status.isFile() && uses !== undefined && !hasDeleted(uses, location)
}

/** @throws EACCES, EPERM as the task's own call would have */
export function requireChangeable(merge: Merge, local: LocalEntry | undefined): void {
  if (!local || !isForeign(local)) return
  if (isChangedInPlace(merge, local)) accessSync(local.location, constants.W_OK)
  else requireRemovable(local)
}

/** @throws EPERM if the directory is sticky, and neither it nor the entry is the user's */
export function requireRemovable(local: LocalEntry): void {
  const location = dirname(local.location)
  const isSticky = ((statusOf(location)?.mode ?? 0) & 0o1000) !== 0
  if (isSticky && isForeign(local) && isForeign({ location }))
    throw Object.assign(new Error(`cannot remove ${local.location}`), { code: 'EPERM' })
}
