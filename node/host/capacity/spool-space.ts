// Monitors and reclaims spool space. Chunks that no job or tranche needs serve as a cache. When the
// spool approaches its limit, those not used recently are deleted.

import type { Tables } from '../../../protocol/base/tables.ts'
import type { SpaceCapacity } from '../../../protocol/rules/market/site-data.ts'
import type { DataCache } from '../../data/interface.ts'
import { get } from '../../loop/tables.ts'
import { type ChunkStore } from '../../staging/chunk-store.ts'
import type { JobsSpace } from '../../staging/jobs-space.ts'
import { resultBytesMax } from '../../staging/space/default-limits.ts'
import { clock } from '../../system/clock.ts'
import { messageOf } from '../../system/failure.ts'
import type { Logger } from '../../system/logger.ts'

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

export interface SpoolSpace {
  /** Returns the space for new inputs and results, given the free space of `staging.jobs`. */
  capacity(jobsBytesFree: number): Promise<SpaceCapacity>
  /** The highest limit that was offered, because a task's own results reduce the free space. */
  resultBytesMax(): number
}

interface SpoolSpaceOptions {
  /** `staging.spool_max` */
  readonly spoolBytesMax: number | undefined
  readonly chunks: ChunkStore
  readonly cache: Pick<DataCache, 'usage' | 'disk'>
  readonly jobsSpace: Pick<JobsSpace, 'refusedBytes'>
}

export function openSpoolSpace(options: SpoolSpaceOptions): SpoolSpace {
  const { spoolBytesMax = Infinity, chunks, cache, jobsSpace } = options
  const { disk } = chunks
  let collectedMs = -collectEveryMs
  let offeredBytes = resultBytesMax(options, chunks.retainedBytes() + disk.bytesAvailable())
  return {
    resultBytesMax: () => offeredBytes,
    async capacity(jobsBytesFree) {
      // The spool may be on the same file server, which perhaps does not respond.
      if (jobsBytesFree === 0) return { spoolBytesFree: 0 }
      const now = clock.monotonicMs()
      if (2 * chunks.usage().bytes > spoolBytesMax && now - collectedMs >= collectEveryMs) {
        collectedMs = now
        await chunks.gc()
      }
      const [free] = await Promise.all([disk.bytesFree(), cache.disk.bytesFree()])
      const available = Math.min(jobsBytesFree, disk.bytesAvailable())
      // [SPACE-4] Recent chunks cannot be evicted yet, and the pinned files may be those of other jobs.
      const refused = jobsSpace.refusedBytes()
      const spool = Math.min(
        available,
        Math.max(free, refused),
        spoolBytesMax - chunks.usage().bytes,
      )
      const { bytesMax, bytesInUse } = cache.usage()
      const results = resultBytesMax(options, available)
      offeredBytes = Math.max(offeredBytes, results)
      return {
        spoolBytesFree: Math.max(0, spool),
        cacheBytesFree: Math.min(bytesMax, jobsBytesFree + bytesInUse, refused, spoolBytesMax),
        resultsMibMax: Math.floor(results / 2 ** 20),
      }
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
    if (!table || get(tables, table, id)) continue
    await chunks.release(owner, {
      discard: table === 'jobs',
      // A submission retains its inputs before the job has a record.
      onlyIf: (retainedEpochMs) =>
        nowEpochMs - retainedEpochMs >= chunkGraceMs && !get(tables, table, id),
    })
  }
}
