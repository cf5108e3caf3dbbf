// The inputs of the health checks, which site-health.ts collects.

import type { StrayJobRow } from '../../protocol/api/guests.ts'
import type { ClockStep, Finding, ProbeResponse, UnknownName } from '../../protocol/api/health.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import type { Tables } from '../../protocol/base/tables.ts'
import type { Self } from '../../protocol/machine/model/tables.ts'
import type { RouteStatus } from '../net/interface.ts'
import type { DriverFindings } from '../scheduler/driver.ts'
import type { Damage } from '../store/damage/damage.ts'
import type { LogOutage } from '../system/logger.ts'

type HealthSelf =
  | 'site'
  | 'linkedToAll'
  | 'signer'
  | 'scheduler'
  | 'draining'
  | 'keepResultsSeconds'
  | 'billing'
  | 'accounts'

export interface HealthFacts {
  readonly tables: Tables
  readonly self: Pick<Self, HealthSelf>
  readonly now: number
  readonly clockStep?: ClockStep | undefined
  readonly startedEpochMs: number
  /** Undefined if the scheduler responded to the last poll. `words` is the error message. */
  readonly schedulerSilent: { readonly sinceEpochMs: number; readonly words: string } | undefined
  /** How tasks can reach the site's keys, unless the config accepts that. */
  readonly exposure?: Pick<Finding, 'text' | 'todo'> | undefined
  readonly driverFindings?: DriverFindings | undefined
  /** Why the scheduler does not keep the terms of an interruptible price. */
  readonly preemptionFault?: Pick<Finding, 'text' | 'todo'> | undefined
  /** One message for each job account that cannot be used. */
  readonly accountErrors?: readonly string[]
  readonly probe?: ProbeResponse | undefined
  /** Why pool accounts are not cleaned. */
  readonly poolFaults?: readonly Pick<Finding, 'text' | 'todo'>[]
  /** The configuration predates `accounts.in_place`, and tasks could see the site's files. */
  readonly lacksInPlace?: boolean
  readonly strayJobs?: readonly StrayJobRow[]
  /** Why tasks have no sandbox although bubblewrap is installed. */
  readonly sandboxFault?: string | undefined
  /** Why guests cannot connect to other machines although the configuration permits it. */
  readonly outboundFault?: string | undefined
  /** Free space in the data directory; undefined if the system does not report it. */
  readonly diskBytesFree: number | undefined
  /** What job data leaves free on that file system, and the cached data there that can make way. */
  readonly diskReserve?: { readonly reserveBytes: number; readonly unusedBytes: number } | undefined
  readonly damage?: readonly Damage[]
  /** [SPACE-8] */
  readonly nextJobsDirectory?: string | undefined
  /** [SPACE-9] */
  readonly hasLostChunks?: boolean
  /** Number of chunks that have failed their checksum since the start. */
  readonly corruptChunks?: number
  readonly logOutage?: LogOutage | undefined
  /** Whether two processes have recently linked with the key of a member. */
  readonly runsTwice?: (site: SiteName) => boolean
  /** [SPACE-5] The job data that a disk quota allows, if a write has exceeded one. */
  readonly quotaBytes?: number | undefined
  /** Why `staging.jobs` can hold no task. */
  readonly jobsFault?: string | undefined
  readonly spool: { readonly bytes: number; readonly bytesMax: number }
  /** Duration of the longest recent commit, including one in progress. */
  readonly commitSeconds: number
  /** When the root key was stored on this machine; undefined if it is not here. */
  readonly rootKeyEpochMs: number | undefined
  /** Changed config keys that take effect only after a restart. */
  readonly restartKeys: readonly string[]
  /** Why the daemon would not start with the config file as it is on disk. */
  readonly configError?: string | undefined
  readonly allocationConflict?: string | undefined
  readonly unknownNames?: readonly UnknownName[] | undefined
  /** Commands that would give users the access that they lack. */
  readonly accessFixes?: readonly string[]
  /** Backup status. Absent if the check is off. */
  readonly backup?: BackupFacts | undefined
  /** Absent without failover. */
  readonly standby?: StandbyFacts | undefined
  /** Time without a link to a member. */
  readonly unlinkedMs?: (site: SiteName) => number
  readonly routeTo?: (site: SiteName) => RouteStatus
}

export interface StandbyFacts {
  /** Time since a standby last reported, or since the daemon started. */
  readonly unseenMs: number
  readonly lastMachine: string | undefined
  /** The standby's config files differ from this machine's. */
  readonly hasOtherConfig?: true
}

interface BackupFacts {
  /** Time of the last backup. Undefined if no backup is recorded. */
  readonly lastEpochMs: number | undefined
  readonly siteCreatedEpochMs: number
  readonly ageSecondsMax: number
}
