// Opens the records, files and disks of a chunk store, and reconciles them after a crash.

import { mkdir } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { assert } from '../../../protocol/base/assert.ts'
import { openStore } from '../../store/level.ts'
import { clock } from '../../system/clock.ts'
import { messageOf } from '../../system/failure.ts'
import type { Logger } from '../../system/logger.ts'
import { openDiskReserve, type DiskReserve } from '../disk-reserve.ts'
import { mountPointOf } from '../space/mount-point.ts'
import { StagingError } from '../staging-error.ts'
import { openChunkFiles } from './chunk-files.ts'
import { openChunkIndex } from './chunk-index.ts'
import { openChunkOwners } from './chunk-owners.ts'
import { readKeptSince } from './kept-since.ts'
import { importSpool, reconcileFiles, takeClosedMark, type SpoolParts } from './reconcile.ts'
import { openRecordBuffer, type SpoolDatabase } from './record-buffer.ts'

export interface SpoolOptions {
  readonly directory: string
  /** The site's database. A store without a site keeps its own, in `directory`. */
  readonly database?: SpoolDatabase
  readonly databaseDirectory?: string
  /** Maximum total size of the chunks. By default, only the disk limits it. */
  readonly bytesMax: number | undefined
  /** Disk space to leave free. The default depends on the disk. */
  readonly freeBytesMin?: number
  /** How long an unretained chunk is kept after its last use. The default is one hour. */
  readonly graceMs?: number
  readonly now?: () => number
  readonly logger?: Pick<Logger, 'info' | 'warn'>
  /** Interrupts the first indexing of the spool. */
  readonly signal?: AbortSignal | undefined
}

export async function openSpoolParts(options: SpoolOptions): Promise<OpenedParts> {
  assert(options.bytesMax !== 0, 'a chunk store must have a positive capacity')
  const { directory, logger, now = () => clock.now() } = options
  const closing = new AbortController()
  const { signal } = closing
  const own = options.database ? undefined : await openStore(join(directory, 'db'))
  const records = openRecordBuffer(options.database ?? own!)
  const index = await openChunkIndex(records)
  const files = await openChunkFiles(directory, now, signal)
  const owners = openChunkOwners({ records, index, now })
  const parts = { directory, records, index, owners, files, logger, signal }
  const reserve = await openDiskReserve(directory, options.freeBytesMin)
  const databaseReserve = await openDiskReserve(
    options.databaseDirectory ?? directory,
    options.freeBytesMin,
  )
  const mount = await mountPointOf(directory)
  const keptSinceEpochMs = await readKeptSince(directory)
  let isConsistent = await takeClosedMark(parts)
  if (!index.totals().isImported) {
    await importSpool({ ...parts, signal: options.signal ?? signal })
    isConsistent = true
  }
  const reconciled = (isConsistent ? Promise.resolve() : reconcileFiles(parts)).then(
    () => true,
    (error: unknown) => {
      if (!signal.aborted) logger?.warn('cannot index the spool', { error: messageOf(error) })
      return false
    },
  )
  const restoreDirectories = async (): Promise<void> => {
    if (mount !== (await mountPointOf(directory)))
      throw new StagingError('SPOOL_FULL', `the spool ${directory} is unavailable; mount ${mount}`)
    await mkdir(dirname(directory), { recursive: true, mode: 0o711 })
    await mkdir(join(directory, 'partial'), { recursive: true, mode: 0o700 })
  }
  const disks = { reserve, databaseReserve, restoreDirectories }
  return { ...parts, ...disks, own, now, closing, reconciled, keptSinceEpochMs }
}

export interface OpenedParts extends SpoolParts {
  readonly own: { close(): Promise<void> } | undefined
  now(): number
  readonly reserve: DiskReserve
  readonly databaseReserve: DiskReserve
  /** [SPACE-9] Creates what a scratch cleaner has removed. @throws SPOOL_FULL */
  restoreDirectories(): Promise<void>
  readonly closing: AbortController
  /** Whether the records match the directory. */
  readonly reconciled: Promise<boolean>
  readonly keptSinceEpochMs: number
}
