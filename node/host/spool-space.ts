// Monitors and reclaims spool space. Chunks that no job or tranche needs serve as a cache. When the
// spool approaches its limit or the disk fills up, those not used recently are deleted.

import { statfs } from 'node:fs/promises'
import type { Tables } from '../../protocol/base/tables.ts'
import { get } from '../loop/tables.ts'
import type { ChunkStore } from '../staging/chunk-store.ts'
import { freeBytesMinDefault } from '../staging/workspace.ts'
import { clock } from '../system/clock.ts'

/** How long an unowned chunk is retained, for example between its upload and the submission. */
export const chunkGraceMs = 10 * 60_000
const collectEveryMs = 60_000

export interface SpoolSpace {
  /** Returns the space available for new files, given the spool limit and the free disk space. */
  bytesFree(): Promise<number>
}

export interface SpoolSpaceOptions {
  readonly directory: string
  readonly bytesMax: number
  readonly chunks: ChunkStore
  /** Returns the free space on the file system of `directory`. Defaults to statfs. */
  readonly diskBytesFree?: () => Promise<number>
}

export function openSpoolSpace(options: SpoolSpaceOptions): SpoolSpace {
  const { directory, bytesMax, chunks } = options
  const diskBytesFree =
    options.diskBytesFree ??
    (async () => {
      const { bavail, bsize } = await statfs(directory)
      return bavail * bsize
    })
  const bytesFree = async (): Promise<number> =>
    Math.max(
      0,
      Math.min((await diskBytesFree()) - freeBytesMinDefault, bytesMax - chunks.usage().bytes),
    )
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

/** Releases the chunks of jobs and tranches that have no record, which a crash may leave behind. */
export async function releaseOrphans(tables: Tables, chunks: ChunkStore): Promise<void> {
  for (const owner of await chunks.owners()) {
    const [kind, id = ''] = owner.split('-')
    const job = get(tables, 'jobs', id)
    const isNeeded =
      kind === 'job'
        ? job !== undefined && job.state.kind !== 'ended'
        : kind === 'result' || kind === 'checkpoint'
          ? job !== undefined
          : kind === 'stage' || kind === 'out'
            ? get(tables, 'hostTranches', id) !== undefined
            : true
    if (!isNeeded) await chunks.release(owner)
  }
}
