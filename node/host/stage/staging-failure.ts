// Decides what a failed staging means for its tranche, and lets the site learn from it about its disks.

import type { TrancheId } from '../../../protocol/base/ids.ts'
import type { HostTranche } from '../../../protocol/machine/model/host-records.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { ownInputBytes } from '../../../protocol/rules/jobs/platform/home-software.ts'
import { largeBytesMin } from '../../../protocol/rules/market/locality/staged.ts'
import type { Loop } from '../../loop/loop.ts'
import { get } from '../../loop/tables.ts'
import type { ChunkStore } from '../../staging/chunk-store.ts'
import type { JobsSpace } from '../../staging/jobs-space.ts'
import { diskFullCause, lostChunkCause } from '../../staging/staging-error.ts'
import { codeOf, Failure, messageOf } from '../../system/failure.ts'
import type { Logger } from '../../system/logger.ts'
import type { HostData } from '../data/host-data.ts'
import { stageOwner } from '../data/input-trees.ts'

interface Parts {
  readonly site: string
  readonly store: ChunkStore
  readonly data: HostData
  readonly jobsSpace: JobsSpace
  readonly logger: Logger
  readonly refreshCapacity: () => void
}

/** Errors that a retry at this host cannot fix. */
const permanent = new Set([
  'account',
  'no_children',
  'TREE_REFUSED',
  'TREE_TOO_LARGE',
  'CHUNK_REFUSED',
  'PATH_REFUSED',
])

/** [RUN-9] With `full` the tasks keep their attempts, so the site must stop bidding for them. */
export async function stagingFailure(
  parts: Parts,
  { tranche, document }: { readonly tranche: HostTranche; readonly document: JobDocument },
  error: unknown,
): Promise<{ readonly permanent: boolean; readonly refusal?: 'full'; readonly detail: string }> {
  const { jobsSpace, logger } = parts
  const { id, home, inputs } = tranche
  const [code, detail] = [error instanceof Failure ? codeOf(error) : '', messageOf(error)]
  logger.warn('staging failed', { tranche: id, code, error: detail })
  const isFull = code === 'SPOOL_FULL' || diskFullCause(error) !== undefined
  const bytes = ownInputBytes(document, inputs?.bytes ?? document.inputs_bytes)
  const isFirst = isFull && bytes > 0 && bytes < jobsSpace.refusedBytes()
  if (isFull) {
    await jobsSpace
      .noteFull(error, bytes)
      .then(() => freeQuota(parts, id))
      .catch((cause: unknown) => logger.warn('cannot free disk space', { error: messageOf(cause) }))
  }
  const { fault } = await jobsSpace.checkWriting()
  if (fault !== undefined || isFirst) parts.refreshCapacity()
  if (fault !== undefined) return { permanent: true, refusal: 'full', detail: fault }
  if (isFull) return { permanent: true, ...(isFirst && { refusal: 'full' }), detail }
  if (code === 'CHUNK_ABSENT' || (code === 'CHUNK_MISSING' && home === parts.site)) {
    const lost = `an input is no longer in the spool of ${home} (${lostChunkCause})`
    return { permanent: true, detail: `${lost}; a new submission uploads it again` }
  }
  return { permanent: permanent.has(code), detail }
}

/** [SPACE-5] Cached files may have left a failed task no quota, which only a write reveals. */
export async function checkDiskAfter(
  {
    loop,
    store,
    data,
    jobsSpace,
    refreshCapacity,
  }: Parts & { readonly loop: Pick<Loop, 'tables'> },
  { tranche, task }: { readonly tranche: TrancheId; readonly task: number },
): Promise<void> {
  const ended = get(loop.tables, 'hostTasks', taskKey(tranche, task))
  if (ended?.how !== 'exited' || ended.exit_code === 0) return
  if (data.cache.usage().bytes + store.usage().bytes < largeBytesMin) return
  if ((await jobsSpace.checkWriting()).fault !== undefined) refreshCapacity()
}

/** [SPACE-5] The account's other files need the quota. Otherwise what has arrived stays cached. */
async function freeQuota({ store, data, jobsSpace }: Parts, tranche: string): Promise<void> {
  if ((jobsSpace.quotaBytes() ?? store.disk.quota.bytesMax()) === undefined) return
  await data.cache.release(tranche, { discard: true })
  await store.release(stageOwner(tranche), { discard: true, skipGrace: true })
  await store.trim(Infinity)
}
