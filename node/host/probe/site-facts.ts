// Collects what a probe needs to know about the site: the accounts of its jobs, and what it promises.

import { resolve } from 'node:path'
import type { SiteName } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import type { Self } from '../../../protocol/machine/model/tables.ts'
import { containerPrograms } from '../../../protocol/rules/jobs/container-program.ts'
import {
  cpuFeatureNamed,
  cpuFeatureNames,
} from '../../../protocol/rules/jobs/platform/cpu-features.ts'
import { traitsOf } from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import type { OwnPlatform } from '../../../protocol/rules/jobs/platform/site-platform.ts'
import { namedAccounts, type Owner } from '../../../protocol/rules/jobs/users/account-map.ts'
import type { DataCapacity } from '../../../protocol/rules/market/site-data.ts'
import type { Config } from '../../config/config.ts'
import { referencesOf } from '../../config/names/references.ts'
import { get, sorted } from '../../loop/tables.ts'
import type { Capacity } from '../../scheduler/capacity.ts'
import type { Driver } from '../../scheduler/driver.ts'
import { Problem } from '../../system/failure.ts'
import { orTimeout } from '../../system/waiting.ts'
import { missingRecorder } from '../lookups/recorder.ts'
import type { Promises } from './judge.ts'

export interface ProbedSite {
  readonly directory: string
  /** The configuration at startup, whose [scheduler] and [staging] are in effect. */
  readonly config: Config
  readonly current: { readonly config: Config; readonly self: Self }
  /** One of the site's private keys. */
  readonly keyPath: string
  readonly tables: Tables
  readonly driver: Driver
  /** Reads the sources of the offer, which itself lags behind them after a start or a reload. */
  offered(capacity: Capacity): Promise<{
    readonly platform: OwnPlatform | undefined
    readonly data: DataCapacity | undefined
  }>
}

const accountsMax = 16
const detectionWaitMs = 20_000

export async function promisesOf(site: ProbedSite, capacity: Capacity): Promise<Promises> {
  const { directory, config, current, tables, driver } = site
  const offered = await orTimeout(site.offered(capacity), detectionWaitMs)
  const { data, platform = {} } = offered ?? get(tables, 'capacity', 'own') ?? {}
  const { sandbox, tasksRun } = traitsOf(driver.kind)
  const attribute = (wanted: string): unknown =>
    current.self.attributes.find(({ name }) => name === wanted)?.value
  const isOffered = (name: string): boolean =>
    attribute(`software_${name}`) !== undefined ||
    data?.programs?.some((one) => one.name === name) === true
  const kinds = (capacity.nodeGroups ?? []).filter(({ queues }) =>
    capacity.queues.some(({ name }) => queues.includes(name)),
  )
  const runtime = current.config.data.images === 'apptainer' ? 'apptainer' : 'bubblewrap'
  return {
    jobsDirectory: resolve(directory, config.staging.jobsDirectory),
    isBatch: tasksRun === 'cluster' && sandbox === 'none',
    missingRecorder: missingRecorder(),
    hasSandbox: sandbox === 'pod' || driver.isolation?.sandbox === 'bubblewrap',
    isolation: driver.isolation,
    bubblewrap: driver.abilities.seenAt && !driver.abilities.apptainer,
    apptainer: driver.abilities.apptainer,
    memoryEnforced: driver.abilities.memoryEnforced,
    imageRuntime: (data?.images ?? 'none') === 'none' ? undefined : runtime,
    containerPrograms: containerPrograms.filter(isOffered),
    program: config.taskProgram,
    arch: String(attribute('arch')),
    platform,
    isDetecting: !offered,
    // [FACT-4] Among several kinds of nodes, a job gets one with the features that it needs.
    nodeFeatures:
      kinds.length > 1
        ? cpuFeatureNames
        : (capacity.nodeFeatures ?? []).flatMap((name) => cpuFeatureNamed(name) ?? []),
  }
}

/** Returns the queues of `scheduler.partition` or `scheduler.queue`. */
export function listedQueues({ config }: ProbedSite): string[] {
  return referencesOf(config)
    .filter(({ key }) => key === 'scheduler.partition' || key === 'scheduler.queue')
    .map(({ name }) => name)
}

/**
 * Returns the job accounts to test, or none if tasks run under the daemon's account. The most
 * recently used pool account comes first, because a handover would cancel its test jobs.
 *
 * @throws Problem `account`
 */
export function accountsToTest({ current, tables }: ProbedSite, chosen?: string): string[] {
  const rules = current.config.accounts
  const named = namedAccounts(rules)
  const mapsUsers = rules.map.some(({ account }) => account.includes('{'))
  if (chosen !== undefined && (mapsUsers || named.includes(chosen))) return [chosen]
  if (chosen !== undefined) throw new Problem('account', `accounts.map does not lead to ${chosen}`)
  if (named.length === 0 && rules.map.length > 0)
    throw new Problem('account', 'accounts.map names no account; select one with --job-account')
  const usedAt = (name: string): number => get(tables, 'poolAccounts', name)?.usedEpochMs ?? 0
  return named.toSorted((a, b) => usedAt(b) - usedAt(a)).slice(0, accountsMax)
}

/** Returns an owner for the rules that select a scheduler account: a guest, if there can be one. */
export function guestOwner({ current: { self }, tables }: ProbedSite): Owner {
  const other = sorted(tables, 'members').find(([site]) => site !== self.site)?.[0]
  return { home: (other ?? self.site) as SiteName, user: 'gridnode-probe', project: '' }
}
