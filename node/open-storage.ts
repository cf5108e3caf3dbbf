// The first phase of startup: opens the database, the keys and the chunk store of a site that this
// process holds. It starts no service.

import { join, resolve } from 'node:path'
import type { Tables } from '../protocol/base/tables.ts'
import { notBeforeExport } from '../protocol/machine/ledger/export-moment.ts'
import type { Self } from '../protocol/machine/model/tables.ts'
import type { Config } from './config/config.ts'
import { chunkGraceMs, maintainSpool } from './host/capacity/spool-space.ts'
import { placeJobData } from './host/stage/job-data-place.ts'
import { get } from './loop/tables.ts'
import { requireFreePorts } from './net/free-ports.ts'
import { selfOf } from './self.ts'
import { DamageWatch } from './site/damage/damage-watch.ts'
import { readKeys, runningKeyUses, type Keys } from './site/identity.ts'
import { readNamedKeys, requireNewestKeys } from './site/key-rings.ts'
import type { HeldSite, Leadership } from './site/open-site.ts'
import { openChunkStore, type ChunkStore } from './staging/chunk-store.ts'
import { keepHeadroom } from './staging/space/headroom.ts'
import { checkedReads } from './store/damage/checked-reads.ts'
import { checkMark, markName } from './store/high-water-mark.ts'
import { readLastExport } from './store/last-export.ts'
import type { Store } from './store/level.ts'
import { purgeIntervalMs } from './store/purge.ts'
import {
  openSnapshotFiles,
  snapshotsDirectory,
  type SnapshotFiles,
} from './store/snapshot-files.ts'
import { clock } from './system/clock.ts'
import type { Logger } from './system/logger.ts'
import { openPhase, type Phase } from './system/opened.ts'
import { releaseMemoryRegularly } from './system/release-memory.ts'
import { watchClock, type ClockWatch } from './time/clock-watch.ts'

export interface StorageParts {
  readonly directory: string
  /** The configuration at startup. */
  readonly config: Config
  readonly logger: Logger
  readonly onClockSetBack?: (() => void) | undefined
  readonly onProgress?: ((status: string) => void) | undefined
}

export interface Storage extends Phase {
  /** Undefined for a site without failover. */
  readonly leadership: Leadership | undefined
  readonly keys: Keys<(typeof runningKeyUses)[number]>
  readonly store: Store
  readonly tables: Tables
  /** The site's identity and settings at startup. */
  readonly self: Self
  readonly snapshots: SnapshotFiles
  readonly chunks: ChunkStore
  /** The configuration with the job directory that is in use [SPACE-8]. */
  readonly config: Config
  readonly time: ClockWatch
  readonly damageWatch: DamageWatch
}

export function openStorage(
  { directory, config, logger, onClockSetBack, onProgress }: StorageParts,
  site: HeldSite,
  signal?: AbortSignal,
): Promise<Storage> {
  return openPhase(logger, async (opened) => {
    // Reports a port conflict before the database is loaded, which can take long.
    await requireFreePorts(config.network.listen)
    const database = opened.add(await site.openStore({ signal, onProgress }), (db) => db.close())
    void database.scanError.then(({ message }) =>
      logger.error('cannot read some stored jobs or files', { error: message }),
    )
    const purge = (): void =>
      void database.inspection
        ?.purge()
        .catch((error: unknown) => logger.warn('cannot purge ended jobs', { error: String(error) }))
    opened.add(clock.every(purgeIntervalMs, purge), (timer) => timer.stop())
    opened.add(releaseMemoryRegularly(logger), (timer) => timer.stop())
    const tables = await database.loadAll()
    await checkMark(join(directory, markName), database, get(tables, 'ledgerHead', 'head'))
    const named = get(tables, 'ledgerMembers', config.site.name)
    const keys = named ? readNamedKeys(directory, named) : readKeys(directory, runningKeyUses)
    requireNewestKeys(directory, named)
    const identity = selfOf(config, keys, tables)
    const time = opened.add(watchClock({ directory, tables, logger, onClockSetBack }), (one) =>
      one.stop(),
    )
    const lastExport = { exportedEpochMs: readLastExport(directory), now: time.siteClock.now() }
    const self = { ...identity, signer: notBeforeExport(identity.signer, lastExport) }
    const snapshots = openSnapshotFiles(join(directory, snapshotsDirectory))
    const damageWatch = new DamageWatch({ directory, store: database, tables, logger })
    damageWatch.open()
    const checked = {
      ...database,
      ...checkedReads(database, (damage) => database.inspection?.damageMet.notify(damage)),
    }
    const jobsDirectory = await placeJobData({
      directory,
      config,
      tables,
      logger,
      signal,
      onProgress,
    })
    const next = config.staging.jobsDirectory
    const moving = jobsDirectory !== next && { jobsDirectory, nextJobsDirectory: next }
    const chunks = opened.add(
      await openChunkStore({
        directory: resolve(directory, config.staging.chunksDirectory),
        databaseDirectory: directory,
        database: checked,
        bytesMax: config.staging.spoolBytesMax,
        graceMs: chunkGraceMs,
        logger,
        signal,
      }),
      (one) => one.close(),
    )
    // A step may record that a result has arrived, so its chunks must be durable no later.
    const store: Store = { ...checked, commit: (writes) => chunks.commit(writes) }
    opened.add(keepHeadroom(chunks.disk, logger), (one) => one.stop())
    opened.add(maintainSpool(tables, chunks, logger), (one) => one.stop())
    return {
      leadership: site.leadership,
      config: { ...config, staging: { ...config.staging, ...moving } },
      keys,
      store,
      tables,
      self,
      snapshots,
      chunks,
      time,
      damageWatch,
    }
  })
}
