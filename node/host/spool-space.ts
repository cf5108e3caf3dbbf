// Monitors and reclaims spool space. Chunks that no job or tranche needs serve as a cache. When the
// spool approaches its limit or the disk fills up, those not used recently are deleted.

import { statfs } from 'node:fs/promises'
import type { Tables } from '../../protocol/base/tables.ts'
import { get } from '../loop/tables.ts'
import { siteLayersOwner, type ChunkStore } from '../staging/chunk-store.ts'
import { diskBudgetOf } from '../store/disk-budget.ts'
import { clock } from '../system/clock.ts'
import { messageOf } from '../system/failure.ts'
import type { Logger } from '../system/logger.ts'

/** How long an unowned chunk is retained, for example between its upload and the submission. */
export const chunkGraceMs = 10 * 60_000
const collectEveryMs = 60_000
/** An archived job is read synchronously. At this rate a million owners take under three days. */
const ownersPerCheck = 250
/** Small chunks hardly count toward the size of the spool, but each adds to the database. */
const unownedChunksMax = 500_000
const tablesByOwnerKind: ReadonlyMap<string, 'jobs' | 'hostTranches'> = new Map([
  ['job', 'jobs'],
  ['result', 'jobs'],
  ['checkpoint', 'jobs'],
  ['stage', 'hostTranches'],
  ['out', 'hostTranches'],
])

interface SpoolSpace {
  /** Returns the space available for new files, given the spool limit and the free disk space. */
  bytesFree(): Promise<number>
}

interface SpoolSpaceOptions {
  readonly directory: string
  readonly bytesMax: number
  readonly chunks: ChunkStore
  /** Returns the free space of the file system beyond its reserve. Defaults to statfs. */
  readonly diskBytesFree?: () => Promise<number>
}

export function openSpoolSpace(options: SpoolSpaceOptions): SpoolSpace {
  const { directory, bytesMax, chunks } = options
  const diskBytesFree =
    options.diskBytesFree ??
    (async () => {
      const disk = await statfs(directory)
      return disk.bavail * disk.bsize - diskBudgetOf(disk).reserveBytes
    })
  const bytesFree = async (): Promise<number> =>
    Math.max(0, Math.min(await diskBytesFree(), bytesMax - chunks.usage().bytes))
  let collectedMs = -collectEveryMs
  return {
    async bytesFree() {
      const free = await bytesFree()
      const now = clock.monotonicMs()
      if (chunks.usage().bytes <= free || now - collectedMs < collectEveryMs) return free
      collectedMs = now
      await chunks.gc()
      return await bytesFree()
    },
  }
}

/** Releases orphans and removes the chunks of purged jobs, now and every minute. */
export function maintainSpool(
  tables: Tables,
  chunks: ChunkStore,
  logger: Pick<Logger, 'warn'>,
): { stop(): Promise<void> } {
  const stopping = new AbortController()
  let running: Promise<void> | undefined
  const run = (): void => {
    running ??= releaseOrphans(tables, chunks)
      .then(() => chunks.trim(unownedChunksMax, stopping.signal))
      .catch((error: unknown) => logger.warn('cannot clean the spool', { error: messageOf(error) }))
      .finally(() => (running = undefined))
  }
  const timer = clock.every(collectEveryMs, run)
  run()
  return {
    async stop() {
      timer.stop()
      stopping.abort()
      await running
    },
  }
}

/**
 * Releases the chunks of jobs and tranches that have no record, and purged results, which a crash or
 * a restore may leave behind. Each call checks the next few owners.
 */
export async function releaseOrphans(
  tables: Tables,
  chunks: ChunkStore,
  nowEpochMs = clock.now(),
): Promise<void> {
  for (const owner of await chunks.owners(ownersPerCheck)) {
    const [kind = '', id = ''] = owner.split('-')
    const table = tablesByOwnerKind.get(kind)
    if (kind === 'result' && get(tables, 'jobs', id)?.isPurged)
      await chunks.release(owner, { discard: true })
    if (!table || owner === siteLayersOwner || get(tables, table, id)) continue
    await chunks.release(owner, {
      discard: table === 'jobs',
      // A submission retains its inputs before the job has a record.
      onlyIf: (retainedEpochMs) =>
        nowEpochMs - retainedEpochMs >= chunkGraceMs && !get(tables, table, id),
    })
  }
}
