// [HOST-13] Foresees the changes that fail because a file belongs to another user. A task owns all its
// copies, and it can only run again if the plan shows the failure.

import { accessSync, constants } from 'node:fs'
import { dirname } from 'node:path'
import { mayAccess } from '../../node/system/access.ts'
import { isOwn } from '../submit/local-paths.ts'
import { hasDeleted } from './check/validation/verdict.ts'
import type { Merge } from './merge-state.ts'
import { statusOf } from './result-paths.ts'
import type { LocalEntry } from './tree-entries.ts'

/** Root, and a user to whom CIFS or NFS shows another owner, may write where only the owner may. */
export function isForeign({ location }: Pick<LocalEntry, 'location'>): boolean {
  const status = statusOf(location)
  if (!status || isOwn(status) || process.getuid?.() === 0) return false
  return (status.mode & 0o022) !== 0 || !mayAccess(location, 'write')
}

/** Returns whether the task has changed the file itself, instead of its directory entry. */
export function isChangedInPlace({ uses }: Merge, { status, location }: LocalEntry): boolean {
  return status.isFile() && uses !== undefined && !hasDeleted(uses, location)
}

/**
 * @param isAppend the task has changed the file itself, whatever the record shows
 * @throws EACCES, EPERM as the task's own call would have
 */
export function requireChangeable(
  merge: Merge,
  local: LocalEntry | undefined,
  { isAppend = false } = {},
): void {
  if (!local || !isForeign(local)) return
  if (isAppend || isChangedInPlace(merge, local)) accessSync(local.location, constants.W_OK)
  else requireRemovable(local)
}

/** @throws EPERM if the directory is sticky, and neither it nor the entry is the user's */
export function requireRemovable(local: LocalEntry): void {
  const location = dirname(local.location)
  const isSticky = ((statusOf(location)?.mode ?? 0) & 0o1000) !== 0
  if (isSticky && isForeign(local) && isForeign({ location }))
    throw Object.assign(new Error(`cannot remove ${local.location}`), { code: 'EPERM' })
}
