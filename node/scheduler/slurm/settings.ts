// Reads the settings of Slurm that `sinfo` does not show: the cluster's configuration, its
// partitions, and the QOS and associations of the job accounts.
//
// Invariant: settings that cannot be read impose no limit, and never fail a capacity query.

import { userInfo } from 'node:os'
import { clock } from '../../system/clock.ts'
import type { BatchShell } from '../batch/dialect.ts'
import { SchedulerFailure } from '../driver.ts'
import { topologyCommand } from './calendar.ts'

export type Fields = ReadonlyMap<string, string>

export interface SlurmSettings {
  /** Output of `scontrol show config`. */
  readonly config: string
  readonly partitions: readonly Fields[]
  /** Output of `topologyCommand`. */
  readonly topology?: string
  /** Empty unless Slurm enforces them. */
  readonly qos: readonly Fields[]
  /** Those of the job accounts, and of the scheduler accounts to which these belong. */
  readonly associations: readonly Fields[]
}

export interface SettingsReader {
  read(shell: BatchShell, signal: AbortSignal): Promise<SlurmSettings>
  clear(): void
}

const unknown: SlurmSettings = { config: '', partitions: [], qos: [], associations: [] }
const validMs = 120_000
/** A database that hangs must not delay the capacity for long. */
const databaseMs = 15_000

const shared = ['MaxWall', 'MaxTRES', 'MaxTRESPerNode', 'GrpTRES', 'GrpJobs']
export const qosFields = [
  'Name',
  'Flags',
  ...shared,
  'MinTRES',
  'MaxTRESPU',
  'MaxTRESPA',
  'MaxJobsPU',
  'MaxJobsPA',
]
export const associationFields = [
  'Account',
  'User',
  'Partition',
  'QOS',
  'DefaultQOS',
  ...shared,
  'MaxJobs',
]

/**
 * Returns a reader that asks Slurm at most every two minutes, and after `clear`. A caller waits only
 * for the first response and the one after `clear`, because the polling of tasks shares its loop.
 */
export function openSettings(users: readonly string[] = [userInfo().username]): SettingsReader {
  let [last, readMs] = [unknown, -Infinity]
  let reading: Promise<void> | undefined
  let clears = 0
  const refresh = async (shell: BatchShell, signal: AbortSignal): Promise<void> => {
    const clearsBefore = clears
    try {
      const cluster = await readCluster(shell, signal)
      last = { ...last, ...cluster }
      const limited = AbortSignal.any([signal, clock.deadline(databaseMs)])
      last = { ...cluster, ...(await readDatabase(shell, { ...cluster, users }, limited)) }
    } catch (error) {
      if (signal.aborted || !(error instanceof SchedulerFailure)) throw error
    }
    if (clears === clearsBefore) readMs = clock.monotonicMs()
  }
  return {
    async read(shell, signal) {
      if (clock.monotonicMs() - readMs < validMs) return last
      reading ??= refresh(shell, signal).finally(() => (reading = undefined))
      if (readMs === -Infinity) await reading
      // The next caller repeats a read that was aborted or failed unexpectedly, and gets its error.
      else reading.catch(() => (readMs = -Infinity))
      return last
    },
    clear() {
      clears++
      readMs = -Infinity
    },
  }
}

async function readCluster(shell: BatchShell, signal: AbortSignal) {
  const config = await shell.output(['scontrol', 'show', 'config'], signal)
  const listing = await shell.output(['scontrol', '--all', '-o', 'show', 'partition'], signal)
  const partitions = listing.split('\n').map(fieldsOf)
  const topology = await shell.output(topologyCommand, signal)
  return { config, partitions: partitions.filter((one) => one.has('PartitionName')), topology }
}

async function readDatabase(
  shell: BatchShell,
  { config, users }: { readonly config: string; readonly users: readonly string[] },
  signal: AbortSignal,
): Promise<Pick<SlurmSettings, 'qos' | 'associations'>> {
  if (!enforces(config, 'limits') && !enforces(config, 'qos')) return { qos: [], associations: [] }
  const show = async (what: readonly string[], names: readonly string[]): Promise<Fields[]> => {
    const argv = ['sacctmgr', '-nP', 'show', ...what, `format=${names.join(',')}`]
    return parseRecords(await shell.output(argv, signal), names)
  }
  const where = ['assoc', 'where', `cluster=${settingOf(config, 'ClusterName')}`]
  const qos = await show(['qos'], qosFields)
  if (users.length === 0) return { qos, associations: [] }
  const own = await show([...where, `users=${users.join(',')}`], associationFields)
  const accounts = [...new Set(own.map((one) => one.get('Account')))].join(',')
  // An empty user selects the account's own association, which has its Grp limits.
  const parents = accounts
    ? await show([...where, `accounts=${accounts}`, 'users='], associationFields)
    : []
  return { qos, associations: [...own, ...parents.filter((one) => one.get('User') === '')] }
}

/** Parses `sacctmgr -nP show`. Ignores lines with another number of fields. */
export function parseRecords(text: string, names: readonly string[]): Fields[] {
  return text
    .split('\n')
    .map((line) => line.split('|'))
    .filter((values) => values.length === names.length)
    .map((values) => new Map(names.map((name, at) => [name, values[at]!.trim()])))
}

/** Parses a line of `scontrol -o show`. */
export function fieldsOf(line: string): Fields {
  return new Map([...line.matchAll(/(\w+)=(\S*)/g)].map(([, name, value]) => [name!, value!]))
}

export function settingOf(config: string, name: string): string {
  return new RegExp(`^${name} *= *(\\S*)`, 'm').exec(config)?.[1] ?? ''
}

export function hasSubmitFilter(config: string): boolean {
  return !['', '(null)'].includes(settingOf(config, 'JobSubmitPlugins'))
}

/** Omits the version of PMIx, because its releases work together and other sites have other ones. */
export function mpiDefaultOf(config: string): string | undefined {
  const plugin = settingOf(config, 'MpiDefault').replace(/^pmix_v\d+$/, 'pmix')
  return plugin === '(null)' ? 'none' : plugin || undefined
}

export function enforces(config: string, what: 'limits' | 'qos'): boolean {
  return settingOf(config, 'AccountingStorageEnforce').split(',').includes(what)
}
