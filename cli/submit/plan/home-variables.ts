// Sends the settings that a job would have at its home, and that a host would otherwise choose.

import { readlinkSync } from 'node:fs'
import { mayRunInPlace, type Handling } from '../../../protocol/handling/handling.ts'
import { isSessionVariable, locationNames } from '../../../protocol/rules/jobs/job-variables.ts'
import { looksSecret } from '../../../protocol/rules/jobs/secret-variables.ts'
import { isSiteVariable } from '../../../protocol/rules/jobs/site-variables.ts'
import type { Scan } from '../../../protocol/scripts/shell/scan-result.ts'
import type { Terminal } from '../../base/terminal.ts'
import { attempt, resolveLinks } from '../local-paths.ts'
import type { ScannedWork } from './scan-work.ts'
import { isSharedTemporary } from './session-settings.ts'

export interface Job extends ScannedWork {
  readonly handling: Handling
  readonly sends: string
  readonly isCheckedSubmit?: boolean
}

export function isChecked({ handling, sends, isCheckedSubmit }: Job): boolean {
  return sends === 'directory' ? !handling.unchecked : !!isCheckedSubmit
}

/** Returns whether the job is to have the surroundings of a run in the real directories. */
export function isLikeHome(work: Job): boolean {
  return isChecked(work) || mayRunInPlace(work.handling) || work.handling.asOwner
}

/** A program that needs what these name, and finds it missing, returns the job to its home. */
export function homeVariables(work: Job, env: Terminal['env']): { name: string; value: string }[] {
  if (!isLikeHome(work)) return work.sends === 'directory' ? zoneVariables(work, env) : []
  const settings = Object.keys(env)
    .filter((name) => name === 'SHELL' || (work.inheritsEnvironment && /^XDG_\w+_HOME$/.test(name)))
    .filter((name) => !work.options.environment?.some((one) => one.name === name))
    .flatMap((name) => (env[name]?.startsWith('/') ? { name, value: env[name] } : []))
  return [...zoneVariables(work, env), ...settings]
}

/** Returns the locations that would be withheld as those of the session, but that the job may use. */
export function referencedVariables(
  work: Job,
  { references }: Scan,
  env: Terminal['env'],
): { name: string; value: string }[] {
  const { options, inheritsEnvironment, dialect, directory } = work
  // The record shows if a program needs such a directory. Grid Engine replaces TMP.
  const isStorage = (name: string): boolean =>
    (name === 'TEMP' || (name === 'TMP' && dialect !== 'grid_engine')) &&
    isLikeHome(work) &&
    isSharedTemporary(env[name], directory)
  return (inheritsEnvironment ? locationNames : [])
    .filter((name) => references.has(name) || isStorage(name))
    .filter((name) => !options.environment?.some((one) => one.name === name))
    .flatMap((name) => (env[name] === undefined ? [] : { name, value: env[name] }))
}

/** Returns the variables of a login that the job refers to. */
export function referencedLogin(
  { options: { environment = [], runVariables = [] } }: ScannedWork,
  { references }: Scan,
  login: Terminal['env'],
): { name: string; value: string }[] {
  const named = new Set([...environment, ...runVariables].map(({ name }) => name))
  return Object.entries(login)
    .filter(([name]) => references.has(name) && !named.has(name) && !isSiteVariable(name))
    .flatMap(([name, value]) => (value === undefined ? [] : { name, value }))
    .filter(({ name, value }) => !isSessionVariable(name, value) && !looksSecret(name, value))
}

/** Returns `TZ`, unless the job has it already or the zone of this machine has no name. */
function zoneVariables(
  { options, inheritsEnvironment }: ScannedWork,
  env: Terminal['env'],
): { name: string; value: string }[] {
  const isInherited = inheritsEnvironment && env['TZ'] !== undefined
  if (isInherited || options.environment?.some(({ name }) => name === 'TZ')) return []
  const linked = attempt(() => readlinkSync('/etc/localtime'))?.split('/zoneinfo/')[1]
  const value =
    linked ?? (process.env['TZ'] ? undefined : new Intl.DateTimeFormat().resolvedOptions().timeZone)
  return value ? [{ name: 'TZ', value }] : []
}

/** [HOST-14] Returns the submitter's PWD if it leads through links. Slurm passes it on to the script. */
export function logicalDirectoryOf(
  { directory, dialect, inheritsEnvironment }: ScannedWork,
  { PWD: logical = directory }: Terminal['env'],
): string | undefined {
  if (dialect !== 'slurm' || !inheritsEnvironment || !logical.startsWith('/')) return undefined
  const { real, links } = resolveLinks(logical)
  return links.length > 0 && real === resolveLinks(directory).real ? logical : undefined
}
