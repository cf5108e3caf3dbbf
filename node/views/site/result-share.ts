// [SHARE-2] Limits the part of the spool that the retained results of one user can take.

import type { Tables } from '../../../protocol/base/tables.ts'
import { formatBytes } from '../../../protocol/base/units.ts'
import type { HomeTask } from '../../../protocol/machine/model/home-records.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { shareOf } from '../../../protocol/rules/jobs/users/share.ts'
import { get, viewOf } from '../../loop/tables.ts'
import type { ChunkStoreUsage } from '../../staging/chunk-store.ts'
import { overviewOf } from '../jobs/overview.ts'

export interface ResultShare {
  readonly resultBytes: number
  readonly resultBytesMax: number
}

export function resultShareOf(tables: Tables, spool: ChunkStoreUsage, user: string): ResultShare {
  const overview = overviewOf(tables)
  let [own, all] = [overview?.resultBytesOf(user) ?? 0, overview?.resultBytesOf(undefined) ?? 0]
  for (const [, owner] of viewOf(tables).entries('archivedOwners')) {
    all += owner.resultBytes
    if (owner.user === user) own += owner.resultBytes
  }
  // Equal files are stored once, so the results cannot take more than the spool holds.
  const scale = all > spool.bytes ? spool.bytes / all : 1
  const resultBytes = Math.round(own * scale)
  return {
    resultBytes,
    resultBytesMax: shareOf({ own: resultBytes, all: all * scale, max: spool.bytesMax }),
  }
}

/** By tables and user: the size of the results that are being transferred. */
const arriving = new WeakMap<Tables, Map<string, number>>()

/**
 * Runs `transfer` for the results of a task, or returns why they must wait. A user's first result may
 * take all free space.
 */
export async function withinShare(
  tables: Tables,
  spool: ChunkStoreUsage,
  { job, task }: Pick<HomeTask, 'job' | 'task'>,
  transfer: () => Promise<void>,
): Promise<string | undefined> {
  const bytes = get(tables, 'homeTasks', taskKey(job, task))?.report?.tree_bytes ?? 0
  const user = get(tables, 'jobs', job)?.user ?? ''
  const users = arriving.get(tables) ?? arriving.set(tables, new Map()).get(tables)!
  const own = users.get(user) ?? 0
  // No share is exceeded while this much is free, which saves adding up the users.
  if (spool.bytes + own + bytes >= spool.bytesMax / 2) {
    const { resultBytes, resultBytesMax } = resultShareOf(tables, spool, user)
    if (resultBytes + own > 0 && resultBytes + own + bytes > resultBytesMax) {
      return (
        `the results of ${user} take ${formatBytes(resultBytes + own)} of a share of ` +
        `${formatBytes(resultBytesMax)}; delete some with 'gridnode purge'`
      )
    }
  }
  users.set(user, own + bytes)
  try {
    await transfer()
  } finally {
    const left = (users.get(user) ?? 0) - bytes
    if (left > 0) users.set(user, left)
    else users.delete(user)
  }
  return undefined
}
