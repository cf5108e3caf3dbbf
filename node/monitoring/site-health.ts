// Collects facts about the machine for the checks in health.ts, and caches the result for a few
// seconds. A config change, backup or admin action invalidates the cache, so a fix shows at once.

import { stat, statfs } from 'node:fs/promises'
import { join } from 'node:path'
import type { HealthResponse, NetworkStatus } from '../../protocol/api/health.ts'
import type { Self } from '../../protocol/machine/model/tables.ts'
import { traitsOf } from '../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { configFileName, type Config } from '../config/config.ts'
import { configStamp } from '../config/files/sources.ts'
import { settingsOf } from '../config/settings.ts'
import type { PoolKeeper } from '../host/accounts/pool-keeper.ts'
import type { SiteProbe } from '../host/probe/site-probe.ts'
import type { Loop } from '../loop/loop.ts'
import { sorted } from '../loop/tables.ts'
import type { Network } from '../net/interface.ts'
import type { SiteFacts } from '../scheduler/driver.ts'
import type { MeasuredDriver } from '../scheduler/measured-driver.ts'
import { accessFixes } from '../site/directory-access.ts'
import { keyPath } from '../site/identity.ts'
import { readLastBackup } from '../site/last-backup.ts'
import type { ChunkStore } from '../staging/chunk-store.ts'
import { openDiskReserve } from '../staging/disk-reserve.ts'
import type { JobsSpace } from '../staging/jobs-space.ts'
import type { Damage } from '../store/damage/damage.ts'
import { clock } from '../system/clock.ts'
import type { Logger } from '../system/logger.ts'
import type { Measurements } from '../system/measurements.ts'
import { orTimeout } from '../system/waiting.ts'
import type { SiteClock } from '../time/site-clock.ts'
import { allocationConflict } from '../users/dated-allocations.ts'
import { checkConfigFile } from './config-check.ts'
import { spoolUsage } from './disk-findings.ts'
import type { HealthFacts } from './health-facts.ts'
import { healthOf } from './health.ts'
import { openIsolationFacts } from './isolation-facts.ts'
import { openNameCheck, type NameCheck } from './names/name-check.ts'
import { openPreemptionCheck } from './preemption-facts.ts'
import type { StandbyWatch } from './standby-watch.ts'

interface SiteHealthParts {
  readonly directory: string
  readonly self: Self
  readonly loop: Loop
  readonly logger: Logger
  readonly chunks: ChunkStore
  readonly jobsSpace: JobsSpace
  readonly driver: MeasuredDriver
  readonly measures: Measurements
  readonly network: Pick<Network, 'unlinkedMs' | 'runsTwice' | 'routeTo' | 'addresses' | 'relayed'>
  readonly siteClock: SiteClock
  readonly startedEpochMs: number
  /** Absent without failover. */
  readonly standby?: StandbyWatch | undefined
  readonly pool: Pick<PoolKeeper, 'strays' | 'faults'>
  readonly probe: Pick<SiteProbe, 'latest'>
  damage(): readonly Damage[]
  /** Why a valid config is unusable at this site. */
  configRefusal(config: Config): string | undefined
  /** Returns the config currently in effect. */
  config(): Config
  /** Returns the changed keys that take effect only after a restart. */
  restartKeys(): readonly string[]
}

export interface SiteHealth {
  check(): Promise<HealthResponse>
  /** Discards the cached result. */
  invalidate(): void
  /** Returns whether the daemon can still write: no commit has been pending for half a minute. */
  isAlive(): boolean
  diskBytesFree(): Promise<number | undefined>
  /** Free space in `staging.jobs` beyond the reserve; 0 if the directory is unusable. */
  jobsBytesFree(): Promise<number>
  readonly names: NameCheck
  lastBackupEpochMs(): number | undefined
}

interface CachedHealth {
  readonly atMs: number
  readonly config: Config
  readonly stepMs: number | undefined
  /** Changes with the config file, each backup and known damage. */
  readonly stamp: string
  readonly response: Promise<HealthResponse>
}

const relayedMax = 20
const cacheMs = 5_000
/** A slow directory service must not delay the other checks. */
const namesWaitMs = 2_000
const commitSecondsMax = 30

export function openSiteHealth(parts: SiteHealthParts): SiteHealth {
  const { directory, self, loop, measures } = parts
  const isolationFacts = openIsolationFacts(parts)
  const preemptionFault = openPreemptionCheck(parts.driver)
  // A reload changes these keys in the config, but they take effect only after a restart.
  const routes = parts.config().network
  let cached: CachedHealth | undefined
  const diskBytesFree = async (): Promise<number | undefined> =>
    statfs(directory).then(
      ({ bavail, bsize }) => bavail * bsize,
      () => undefined,
    )

  const configPath = join(directory, configFileName)
  const names = openNameCheck({ ...parts, tables: loop.tables })
  let unknownNames: HealthFacts['unknownNames']
  const lastBackupEpochMs = (): number | undefined => readLastBackup(directory)?.atEpochMs

  const runChecks = async (): Promise<HealthResponse> => {
    const [disk, reserve, rootKeyEpochMs, siteCreatedEpochMs] = await Promise.all([
      diskBytesFree(),
      // Like the free space, it is unknown if the system does not report it.
      openDiskReserve(directory).catch(() => undefined),
      stat(keyPath(directory, 'root')).then(
        ({ ctimeMs }) => ctimeMs,
        () => undefined,
      ),
      // The network key is never replaced.
      stat(keyPath(directory, 'network')).then(
        ({ mtimeMs }) => Math.round(mtimeMs),
        () => parts.startedEpochMs,
      ),
    ])
    const { draining, staging, api, notify, billing, accounts } = parts.config()
    const { keepResultsSeconds } = staging
    const ageSecondsMax = notify.backupAgeSecondsMax
    const { commit } = measures
    unknownNames = (await orTimeout(names.current(), namesWaitMs)) ?? unknownNames
    let onDisk = parts.config()
    const configError = checkConfigFile(configPath, self.site, (next) => {
      onDisk = next
      return parts.configRefusal(next)
    })
    return healthOf({
      tables: loop.tables,
      self: { ...self, draining, keepResultsSeconds, billing, accounts },
      now: clock.now(),
      clockStep: parts.siteClock.status().step,
      startedEpochMs: parts.startedEpochMs,
      schedulerSilent: parts.driver.outage(),
      ...(await isolationFacts(parts.config())),
      driverFindings: await parts.driver.findings?.(siteFacts(parts)),
      probe: parts.probe.latest(),
      poolFaults: parts.pool.faults(),
      lacksInPlace:
        accounts.inPlace === undefined && traitsOf(parts.config().scheduler.kind).seesSiteFiles,
      strayJobs: parts.pool.strays(),
      outboundFault: parts.driver.isolation?.outboundFault,
      sandboxFault: parts.driver.isolation?.sandboxFault,
      preemptionFault: await preemptionFault(parts.config()),
      diskBytesFree: disk,
      diskReserve: reserve && {
        reserveBytes: reserve.reserveBytes,
        unusedBytes: reserve.unusedBytes(),
      },
      damage: parts.damage(),
      jobsFault: (await parts.jobsSpace.check()).fault,
      nextJobsDirectory: staging.nextJobsDirectory,
      hasLostChunks: parts.chunks.hasLostChunks(),
      corruptChunks: parts.chunks.usage().corrupt,
      logOutage: parts.logger.outage(),
      runsTwice: (site) => parts.network.runsTwice(site),
      quotaBytes: parts.jobsSpace.quotaBytes() ?? parts.chunks.disk.quota.bytesMax(),
      spool: spoolUsage(parts.chunks, parts.config()),
      commitSeconds: Math.max(commit.worst(), commit.pending()),
      rootKeyEpochMs,
      standby: parts.standby?.facts(),
      restartKeys: parts.restartKeys(),
      configError,
      allocationConflict: allocationConflict(loop.tables, onDisk.people),
      unknownNames,
      accessFixes: accessFixes(directory, {
        mode: api.socketMode | parts.config().console.socketMode,
        gid: process.getegid!(),
      }),
      backup:
        ageSecondsMax === 'off'
          ? undefined
          : { lastEpochMs: lastBackupEpochMs(), siteCreatedEpochMs, ageSecondsMax },
      unlinkedMs: (site) => parts.network.unlinkedMs(site),
      routeTo: (site) => parts.network.routeTo(site),
    })
  }

  return {
    check() {
      const [atMs, config] = [clock.monotonicMs(), parts.config()]
      const stepMs = parts.siteClock.status().step?.byMs
      const stamp = `${configStamp(configPath)} ${lastBackupEpochMs()} ${parts.probe.latest()?.state} ${parts.damage().length} ${parts.chunks.usage().corrupt}`
      const isSame = cached?.config === config && cached.stepMs === stepMs && cached.stamp === stamp
      if (!cached || !isSame || atMs - cached.atMs > cacheMs) {
        cached = { atMs, config, stepMs, stamp, response: runChecks() }
      }
      const failover = parts.standby?.status()
      const network = networkStatus(parts.network, routes)
      return cached.response.then((one) => ({ ...one, ...(failover && { failover }), network }))
    },
    invalidate: () => void (cached = undefined),
    isAlive: () => measures.commit.pending() < commitSecondsMax,
    diskBytesFree,
    jobsBytesFree: async () => (await parts.jobsSpace.check()).bytesFree,
    names,
    lastBackupEpochMs,
  }
}

function siteFacts(parts: SiteHealthParts): SiteFacts {
  const config = parts.config()
  return {
    config,
    arch: String(settingsOf(config).attributes.find(({ name }) => name === 'arch')?.value),
    outage: parts.driver.outage(),
    charged: () =>
      sorted(parts.loop.tables, 'usageMonths')
        .filter(([, { home, site }]) => site === parts.self.site && home !== site)
        .reduce((sum, [, { amount }]) => sum + amount, 0n),
  }
}

function networkStatus(
  network: SiteHealthParts['network'],
  { url, relay, relayBytesPerSecondMax: bytesPerSecondMax }: Config['network'],
): NetworkStatus {
  return {
    addresses: network.addresses(),
    ...(url !== '' && { url }),
    ...(relay && { relay: bytesPerSecondMax === undefined ? {} : { bytesPerSecondMax } }),
    relayed: network
      .relayed()
      .toSorted((a, b) => b.connections - a.connections)
      .slice(0, relayedMax),
  }
}
