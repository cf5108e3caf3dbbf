// The first phase of startup: locks the data directory and opens the database, the keys and the
// chunk store. It starts no service.

import { join } from 'node:path'
import type { Tables } from '../protocol/base/tables.ts'
import type { Self } from '../protocol/machine/model/tables.ts'
import type { Config } from './config/config.ts'
import { databaseName } from './site/enroll.ts'
import type { Keys } from './site/identity.ts'
import { readKeys, runningKeyUses } from './site/identity.ts'
import type { SnapshotFiles } from './store/snapshot-files.ts'
import { openSnapshotFiles, snapshotsDirectory } from './store/snapshot-files.ts'
import { requireNewestKeys, readNamedKeys } from './site/key-rings.ts'
import { get } from './loop/tables.ts'
import { acquireLock } from './site/lock.ts'
import { requireFreePorts } from './net/free-ports.ts'
import type { Logger } from './system/logger.ts'
import { selfOf } from './self.ts'
import { chunkGraceMs, releaseOrphans } from './host/spool-space.ts'
import { openChunkStore } from './staging/chunk-store.ts'
import type { ChunkStore } from './staging/chunk-store.ts'
import type { Store } from './store/level.ts'
import { openStore } from './store/level.ts'
import { checkMark, markName } from './store/high-water-mark.ts'
import type { Phase } from './system/opened.ts'
import { openPhase } from './system/opened.ts'

export interface StorageParts {
  readonly directory: string
  /** The configuration at startup. */
  readonly config: Config
  readonly logger: Logger
}

export interface Storage extends Phase {
  readonly keys: Keys<(typeof runningKeyUses)[number]>
  readonly store: Store
  readonly tables: Tables
  /** The site's identity and settings at startup. */
  readonly self: Self
  readonly snapshots: SnapshotFiles
  readonly chunks: ChunkStore
}

export function openStorage({ directory, config, logger }: StorageParts): Promise<Storage> {
  return openPhase(logger, async (opened) => {
    opened.add(acquireLock(directory), (lock) => lock.release())
    // Reports a port conflict before the database is loaded, which can take long.
    await requireFreePorts(config.network.listen)
    const store = opened.add(await openStore(join(directory, databaseName)), (db) => db.close())
    const tables = await store.loadAll()
    await checkMark(join(directory, markName), store, get(tables, 'ledgerHead', 'head'))
    requireNewestKeys(directory, get(tables, 'ledgerMembers', config.site.name))
    const named = get(tables, 'ledgerMembers', config.site.name)?.keys
    const keys = named ? readNamedKeys(directory, named) : readKeys(directory, runningKeyUses)
    const self = selfOf(config, keys, tables)
    const snapshots = openSnapshotFiles(join(directory, snapshotsDirectory))
    const chunks = await openChunkStore({
      directory: join(directory, 'chunks'), bytesMax: config.staging.spoolBytesMax,
      graceMs: chunkGraceMs,
    })
    await releaseOrphans(tables, chunks)
    return { keys, store, tables, self, snapshots, chunks }
  })
}
