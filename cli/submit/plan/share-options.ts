// Derives from a job's share what it needs from a host, and the variables that lead to its files.

import { isAbsolute } from 'node:path'
import { type JobFacts } from '../../../protocol/rules/jobs/job-facts.ts'
import {
  isSessionVariable,
  supplementaryGroupsMax,
} from '../../../protocol/rules/jobs/job-variables.ts'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import { looksSecret } from '../../../protocol/rules/jobs/secret-variables.ts'
import type { JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import type { Terminal } from '../../base/terminal.ts'
import { resolveLinks } from '../local-paths.ts'
import type { Draft } from '../share/share-draft.ts'
import type { HomeSetup } from '../software/home-setup/home-setup.ts'
import type { SoftwarePlan } from '../software/site-layers/sent-software.ts'
import type { Arrangement } from './share-layout.ts'

/** The variables through which a shell finds the user's software. */
const softwareVariables = new RegExp(
  '^(PATH|LD_LIBRARY_PATH|PYTHONPATH|PERL5LIB|CLASSPATH|R_LIBS(_USER)?|JULIA_\\w+|VIRTUAL_ENV|' +
    'CONDA_(PREFIX|EXE|PYTHON_EXE|DEFAULT_ENV|SHLVL)|MAMBA_(EXE|ROOT_PREFIX))$',
)
const moduleVariables = /^(LOADEDMODULES|_LMFILES_|LMOD_SYSTEM_DEFAULT_MODULES)$/

const moduleState = /^(_*(MODULES|LMOD)_|_ModuleTable|LOADEDMODULES|_LMFILES_)/

export function platformOf(
  { software }: Draft,
  pinned: HomeSetup['pinned'],
  { sent, stack }: SoftwarePlan,
): Pick<JobOptions, 'platform'> {
  const platform = sent?.platform ?? {
    ...(stack && { stack }),
    ...(pinned && { hasFullNames: true as const }),
    ...(software.needsDistribution && { distribution: true as const }),
    ...(software.systemPrograms.length > 0 && { programs: software.systemPrograms }),
    ...(!!software.modules?.length && { modules: software.modules }),
  }
  return Object.keys(platform).length > 0 ? { platform } : {}
}

/** Returns the variables through which the script reaches its files, which a host would otherwise set itself. */
export function variablesFor(
  { scan, software, top, sends }: Draft,
  { share, roots, layers }: Arrangement,
  options: JobOptions,
  { env, sent }: SoftwarePlan & { readonly env: Terminal['env'] },
): Pick<JobOptions, 'environment' | 'inheritedVariables'> {
  const seen =
    sends === 'directory' || roots
      ? [top, ...share.parts.map(({ path }) => path), ...(share.covered ?? [])]
      : []
  const leadsToRoot = (name: string): boolean => {
    const value = env[name] ?? ''
    if (
      !isAbsolute(value) ||
      value.includes(':') ||
      isSessionVariable(name) ||
      looksSecret(name, value)
    )
      return false
    const { real } = resolveLinks(value)
    return real !== '/' && seen.some((one) => isInside(one, real) || isInside(real, one))
  }
  const names = [...[...scan.variables].filter(leadsToRoot), ...(roots ? ['USER', 'LOGNAME'] : [])]
  const added = [
    ...names.flatMap((name) => (env[name] === undefined ? [] : { name, value: env[name] })),
    ...(roots ? Object.entries(software.variables).map(([name, value]) => ({ name, value })) : []),
  ].filter(({ name }) => !options.environment?.some((one) => one.name === name))
  const runsOwn =
    roots &&
    (layers.length > 0 || scan.paths.some(({ use, path }) => use === 'run' && !isInside(path, top)))
  // Another site loads the modules that the variables list, and the home uses the search paths.
  const usesModules = !!software.modules?.length
  const inherited = Object.keys(env).filter(
    (name) =>
      ((runsOwn || usesModules) && softwareVariables.test(name)) ||
      (usesModules && moduleVariables.test(name)) ||
      (sent && (sent.variables.includes(name) || moduleState.test(name))),
  )
  return {
    ...(added.length > 0 && { environment: [...(options.environment ?? []), ...added] }),
    ...(inherited.length > 0 && { inheritedVariables: inherited }),
  }
}

let groups: string[] | undefined

/** [HOST-11] The groups may be in a directory service, which only the C library can query. */
export function ownerFacts(): JobFacts {
  const { spawnSync } = process.getBuiltinModule('node:child_process')
  // A name may contain spaces. Only GNU's id can separate the names in another way.
  const query = (options: string): string =>
    spawnSync('/usr/bin/id', [options], { encoding: 'utf8', timeout: 5_000 }).stdout?.trim() ?? ''
  groups ??= (query('-Gnz') || query('-gn'))
    .split('\0')
    .filter((name, index) => index === 0 || /\D/.test(name))
    .slice(0, 1 + supplementaryGroupsMax)
  if (!groups.some((name) => /\D/.test(name))) return {}
  return { groups, owner_ids: { uid: process.getuid!(), gid: process.getgid!() } }
}
