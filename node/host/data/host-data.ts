// Opens the cache of a host, and combines it with the other services that provide the data of jobs.

import { realpath } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import type { TrancheId } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { traitsOf } from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import type { DataCapacity } from '../../../protocol/rules/market/site-data.ts'
import { clusterSettingsOf } from '../../config/cluster.ts'
import type { CurrentConfig } from '../../config/current-config.ts'
import type { DataConfig } from '../../config/data.ts'
import { diskBytes as sizeOfDisk } from '../../data/cache-directory.ts'
import { removeTree } from '../../data/cache-tree.ts'
import { openDataCache } from '../../data/cache.ts'
import type { ImageSupport } from '../../data/image-support.ts'
import type { DataCache, HttpClient } from '../../data/interface.ts'
import { get } from '../../loop/tables.ts'
import type { Driver } from '../../scheduler/driver.ts'
import type { ChunkStore } from '../../staging/chunk-store.ts'
import { roundedDown } from '../../staging/space/default-limits.ts'
import type { Counters } from '../../system/counters.ts'
import { messageOf } from '../../system/failure.ts'
import type { Logger } from '../../system/logger.ts'
import { openFileIndex, type FileIndex } from '../files/file-index.ts'
import { filesDirectory } from '../files/staged-files.ts'
import { openDataObserver } from './data-capacity.ts'
import { removeDataDirectory, tranchesWithData } from './data-directory.ts'
import { openInputSharing, type InputSharing } from './shared-inputs.ts'
import type { TicketClient } from './ticket-client.ts'

export interface HostData {
  /** The real path of `staging.jobs`. */
  readonly jobsDirectory: string
  readonly cache: DataCache
  readonly files: FileIndex
  /** Whether tasks run in their directories, and so can have links to cached files. */
  readonly sharesFiles: boolean
  readonly inputs: InputSharing
  readonly client: HttpClient
  readonly tickets: TicketClient
  readonly counters: Counters
  /** Returns the current section `[data]`. */
  config(): DataConfig
  /** Returns the architecture of the compute nodes, as the offer states it. */
  architecture(): string
  imageSupport(): Promise<ImageSupport>
  capacity(): Promise<DataCapacity>
  /** Removes the data directory of a tranche and releases its cache entries. Idempotent. */
  release(tranche: TrancheId): Promise<void>
  close(): Promise<void>
}

interface HostDataParts extends Pick<HostData, 'client' | 'tickets' | 'counters'> {
  /** The daemon's data directory. */
  readonly directory: string
  readonly current: CurrentConfig
  readonly tables: Tables
  readonly chunks: ChunkStore
  readonly driver: Driver
  readonly logger: Logger
}

export async function openHostData(parts: HostDataParts): Promise<HostData> {
  const { current, tables, chunks, driver, client, tickets, counters, logger } = parts
  const config = (): DataConfig => current.config.data
  const jobsDirectory = await realpath(
    resolve(parts.directory, current.config.staging.jobsDirectory),
  )
  const volume = clusterSettingsOf(current.config, parts.directory)?.volumePath
  // These can fail, and an open cache would then keep the process from exiting.
  const volumePath = volume ? await realpath(volume) : undefined
  const diskBytes = await sizeOfDisk(jobsDirectory)
  const withData = await tranchesWithData(jobsDirectory)
  const cache = await openDataCache({
    directory: join(jobsDirectory, 'cache'),
    bytesMax: () => config().cacheBytesMax,
    userOf(owner) {
      const tranche = get(tables, 'hostTranches', owner)
      return (
        tranche && `${tranche.home} ${get(tables, 'hostJobs', tranche.contract)?.document.user}`
      )
    },
    counters,
    logger,
  })
  const warn = (error: unknown): void =>
    logger.warn('cannot clean up the data cache', { error: messageOf(error) })
  const observer = openDataObserver(
    current,
    driver,
    (site) => site === current.self.site || get(tables, 'members', site) !== undefined,
    volumePath,
  )
  current.reloaded.add(() => void cache.trim().catch(warn))
  const inputs = openInputSharing({ jobsDirectory, cache, driver, logger })
  const release = async (tranche: TrancheId): Promise<void> => {
    await Promise.all([
      removeDataDirectory(jobsDirectory, tranche),
      inputs.remove(tranche),
      removeTree(filesDirectory(jobsDirectory, tranche)),
    ])
    await cache.release(tranche)
  }
  // A database that was restored from a backup may lack the records of some tranches.
  const known = [...withData, ...(cache.owners() as TrancheId[])]
  for (const tranche of new Set(known)) {
    if (!get(tables, 'hostTranches', tranche)) await release(tranche).catch(warn)
  }
  return {
    jobsDirectory,
    cache,
    files: openFileIndex(join(jobsDirectory, 'cache'), cache),
    sharesFiles: traitsOf(driver.kind).images === 'unpacked',
    inputs,
    client,
    tickets,
    counters,
    config,
    architecture: () => architectureOf(current),
    imageSupport: () => observer.images(),
    capacity: () =>
      observer.capacity({
        bytesMax:
          config().cacheBytesMax !== 'auto'
            ? cache.usage().bytesMax
            : Math.max(
                Math.floor(diskBytes / 4),
                roundedDown(Math.min(diskBytes || Infinity, cache.usage().bytesMax)),
              ),
        diskBytes,
        keptSinceEpochMs: Math.max(cache.keptSinceEpochMs(), chunks.keptSinceEpochMs()),
      }),
    release,
    close: () => cache.close(),
  }
}

function architectureOf({ self }: CurrentConfig): string {
  return String(self.attributes.find(({ name }) => name === 'arch')?.value ?? '')
}
