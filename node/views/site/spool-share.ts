// [SHARE-2] [SHARE-3] Limits the part of the spool that the results and inputs of one user can take.

import type { Tables } from '../../../protocol/base/tables.ts'
import { formatBytes } from '../../../protocol/base/units.ts'
import type { HomeTask } from '../../../protocol/machine/model/home-records.ts'
import { shareOf } from '../../../protocol/rules/jobs/users/share.ts'
import { get, viewOf } from '../../loop/tables.ts'
import type { ChunkStoreUsage } from '../../staging/chunk-store.ts'
import { addCount } from '../../system/add-count.ts'
import { overviewOf } from '../jobs/overview.ts'

interface ResultShare {
  readonly resultBytes: number
  readonly resultBytesMax: number
}

export function resultShareOf(tables: Tables, spool: ChunkStoreUsage, user: string): ResultShare {
  const { own, all } = storedResults(tables, spool, user)
  return { resultBytes: own, resultBytesMax: shareOf({ own, all, max: spool.bytesMax }) }
}

/**
 * [ARCHIVE-6] Returns why a user may not submit a job, whose results would wait at their host. The rest of
 * the share is for the jobs that are open.
 */
export function whyResultsFillShare(
  tables: Tables,
  spool: ChunkStoreUsage,
  user: string,
): string | undefined {
  if (spool.bytes < spool.bytesMax / 2) return undefined
  const { resultBytes, resultBytesMax } = resultShareOf(tables, spool, user)
  return resultBytes > 0.9 * resultBytesMax
    ? shareText(user, resultBytes, resultBytesMax)
    : undefined
}

function shareText(user: string, bytes: number, bytesMax: number): string {
  return (
    `the results of ${user} take ${formatBytes(bytes)} of a share of ` +
    `${formatBytes(bytesMax)}; delete some with 'gridnode job purge'`
  )
}

/**
 * Returns why a job may not add inputs of this size. `spool.bytes` counts the retained chunks only,
 * including the added ones. A user's first inputs may take all free space.
 *
 * @param earlierBytes the inputs that the job already has
 */
export function whyInputsExceedShare(
  tables: Tables,
  spool: ChunkStoreUsage,
  user: string,
  addedBytes: number,
  earlierBytes = 0,
): string | undefined {
  const stated = overviewOf(tables)?.inputBytesOf(user) ?? 0
  if (stated <= earlierBytes || addedBytes === 0 || spool.bytes < spool.bytesMax / 2)
    return undefined
  // Jobs may have files in common, but cannot take more than all inputs together.
  const own = Math.min(stated + addedBytes, spool.bytes - storedResults(tables, spool, user).all)
  if (own <= shareOf({ own, all: spool.bytes, max: spool.bytesMax })) return undefined
  return (
    `the inputs of this job would leave only ${formatBytes(Math.max(0, spool.bytesMax - spool.bytes))} ` +
    `of the spool free, and ${user} has other unfinished jobs with inputs; the remaining space is ` +
    'reserved for other users, so try again after some have finished'
  )
}

function storedResults(
  tables: Tables,
  spool: ChunkStoreUsage,
  user: string,
): { readonly own: number; readonly all: number } {
  const overview = overviewOf(tables)
  let [own, all] = [overview?.resultBytesOf(user) ?? 0, overview?.resultBytesOf(undefined) ?? 0]
  for (const [, owner] of viewOf(tables).entries('archivedOwners')) {
    all += owner.resultBytes
    if (owner.user === user) own += owner.resultBytes
  }
  // Equal files are stored once, so the results cannot take more than the spool holds.
  const scale = all > spool.bytes ? spool.bytes / all : 1
  return { own: Math.round(own * scale), all: all * scale }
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
  { job, bytes }: Pick<HomeTask, 'job'> & { readonly bytes: number },
  transfer: () => Promise<void>,
): Promise<string | undefined> {
  const user = get(tables, 'jobs', job)?.user ?? ''
  const users = arriving.get(tables) ?? arriving.set(tables, new Map()).get(tables)!
  const own = users.get(user) ?? 0
  // No share is exceeded while this much is free, which saves adding up the users.
  if (spool.bytes + own + bytes >= spool.bytesMax / 2) {
    const { resultBytes, resultBytesMax } = resultShareOf(tables, spool, user)
    if (resultBytes + own > 0 && resultBytes + own + bytes > resultBytesMax) {
      return shareText(user, resultBytes + own, resultBytesMax)
    }
  }
  addCount(users, user, bytes)
  try {
    await transfer()
  } finally {
    addCount(users, user, -bytes)
  }
  return undefined
}
