// [HOST-18] Gives the inputs that a task has read the access times of a run in place.

import { closeSync, constants, openSync, readSync } from 'node:fs'
import { resolve } from 'node:path'
import type { Lookup } from '../../../../protocol/rules/jobs/data/lookups.ts'
import { attempt, statusOf } from '../../../submit/local-paths.ts'
import { isUnder } from '../../../submit/share/share-draft.ts'
import type { SentJob } from './task-view.ts'

/** With `relatime`, a read changes a more recent access time only if the file has changed since. */
const recentMs = 86_400_000
/** Some file systems keep this much data in the inode. */
const inlineBytesMax = 4_096

/**
 * A purge policy would otherwise delete inputs that jobs use daily at other sites. A read sets the
 * time as the file system's options demand, and unlike `utimes` it leaves the change time.
 */
export function markAsRead(
  entries: readonly Lookup[],
  record: SentJob['record'],
  nowEpochMs: number,
): void {
  const own = [record.root, ...(record.directories ?? []), ...(record.snapshot?.dataLayers ?? [])]
  const software = record.covered?.filter((one) => !own.includes(one)) ?? []
  for (const { kind, path: given } of entries) {
    const path = resolve(given)
    // Software has thousands of files, whose status would slow down the copy-back of each task.
    if (kind !== 'opened' || !isUnder(path, own) || isUnder(path, software)) continue
    const status = statusOf(path)
    if (!status?.isFile()) continue
    // A file without data blocks may be on tape, and a read would block the agent until its recall.
    if (status.blocks <= 1 && status.size > inlineBytesMax) continue
    if (status.atimeMs > Math.max(status.ctimeMs, nowEpochMs - recentMs)) continue
    // The file may be gone or unreadable by now, which changes no result.
    attempt(() => {
      using stack = new DisposableStack()
      const flags = constants.O_RDONLY | constants.O_NONBLOCK
      readSync(stack.adopt(openSync(path, flags), closeSync), Buffer.alloc(1))
    })
  }
}
