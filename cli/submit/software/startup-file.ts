// Reads the shell settings that locate software: the conda setup and PATH entries of a user's
// start-up files, and the assignments of a job's scripts.

import { basename, dirname, join } from 'node:path'
import { searchPathNames } from '../../../protocol/rules/jobs/job-variables.ts'
import { scanJob } from '../../../protocol/scripts/shell/scan-job.ts'
import type { Scan, ScanRequest } from '../../../protocol/scripts/shell/scan-result.ts'
import { displayed, isFixed, unknown } from '../../../protocol/scripts/shell/values.ts'
import { resolveLinks } from '../local-paths.ts'
import { exists, textOf } from './file-lookup.ts'
import { isCondaPrefix } from './installation-above.ts'
import { isOwn, listOf, type Search } from './search.ts'

export interface Startup {
  readonly base: string | undefined
  /** The file runs conda's hook, which activates the base. */
  readonly hasHook: boolean
  /** The last environment that the file activates. */
  readonly activated: { readonly tool: string; readonly name: string } | undefined
  /** The user's own directories before and after the default PATH. */
  readonly prepended: readonly string[]
  readonly appended: readonly string[]
  /** The entries of `prepended` that are added after conda's hook, and so precede the base. */
  readonly late: readonly string[]
  /** The variables that locate environments. */
  readonly locations: Readonly<Record<string, string>>
}

const locationNames = /^(MAMBA_EXE|MAMBA_ROOT_PREFIX|CONDA_ENVS_PATH|WORKON_HOME)$/
/** The scan reports the entries of search paths such as PYTHONPATH itself. */
const settingNames =
  /^(CONDA_ENVS_\w+|MAMBA_ROOT_PREFIX|WORKON_HOME|JULIA_DEPOT_PATH|R_LIBS(_USER)?|PYTHON(USERBASE|NOUSERSITE)|(PYENV|NXF|UV|POETRY)_\w+)$/
const condaFile = /^(\/.*)\/(?:bin\/conda|bin\/activate|etc\/profile\.d\/conda\.sh)$/

/** In the order in which a login shell looks for them. It usually sources the last. */
export const startupNames = ['.bash_profile', '.bash_login', '.profile', '.bashrc']

export function isStartupFile(path: string, home: string): boolean {
  return (
    startupNames.includes(basename(path)) &&
    resolveLinks(dirname(path)).real === resolveLinks(home).real
  )
}

/** Scans start-up files of the home directory, but not the files that they source. */
export function scanStartup(home: string, env: ScanRequest['env'], names: readonly string[]): Scan {
  const texts = names.map((name) => textOf(join(home, name)))
  const request = { script: ['#!/bin/bash', ...texts].join('\n'), args: [], directory: home }
  const login = { HOME: home, PATH: unknown }
  const first = scanJob({ ...request, env: login })
  // The submitting shell has already run the files, so what they set must not decide their conditions.
  const assigned = new Set(first.assignments.map(({ name }) => name))
  const given = Object.entries(env).filter(
    ([name]) =>
      first.references.has(name) && !assigned.has(name) && !/^HOME$|PATH$|^CONDA_/.test(name),
  )
  return given.length === 0
    ? first
    : scanJob({ ...request, env: { ...Object.fromEntries(given), ...login } })
}

/** Returns what the files certainly assign, and the submitter's values of their other variables. */
export function loginVariables(env: ScanRequest['env']): ScanRequest['env'] {
  const { assignments = [] } = env['HOME'] ? scanStartup(env['HOME'], env, startupNames) : {}
  return Object.fromEntries(
    assignments
      .filter(({ name }) => !searchPathNames.test(name))
      .map(({ name, value, isCertain }) => [name, env[name] ?? (isCertain ? value : undefined)]),
  )
}

export function readStartup(search: Search): Startup {
  const { home, request } = search
  const profile = startupNames.slice(0, -1).find((one) => exists(join(home, one)))
  const names = ['.bashrc', ...(profile ? [profile] : [])]
  const { commands, assignments } = scanStartup(home, request.env, names)
  const baseIn = (words: readonly string[]): string | undefined =>
    words.flatMap((word) => condaFile.exec(word)?.[1] ?? []).findLast(isCondaPrefix)
  const base = baseIn([
    ...assignments.map(({ value }) => value),
    ...commands.flatMap(({ words }) => words),
  ])
  const hookAt = commands.findIndex(
    ({ words }) => words.some((word) => /^hook$|\/bin\/activate$/.test(word)) && baseIn(words),
  )
  const hasHook = hookAt >= 0
  let activated: Startup['activated']
  for (const { words, isConditional } of commands) {
    const [tool = '', action, name = ''] = words
    const activates = /^(conda|mamba|micromamba|source)$/.test(tool) && action === 'activate'
    if (activates && !isConditional && /^[\w./-]+$/.test(name)) activated = { tool, name }
  }
  const locations: Record<string, string> = {}
  const prepended: string[] = []
  const appended: string[] = []
  const late: string[] = []
  for (const { name, value, previous, commandCount } of assignments) {
    if (locationNames.test(name) && value.startsWith('/')) locations[name] = knownEntries(value)
    if (name !== 'PATH') continue
    const [before = [], after = []] = `:${value}:`
      .split(`:${previous}:`)
      .map((part) => listOf(part).filter(isFixed))
    prepended.unshift(...before)
    if (hasHook && commandCount > hookAt) late.push(...before)
    appended.push(...after)
  }
  // conda's block extends PATH only if its hook fails.
  const isUsed = (entry: string): boolean =>
    isOwn(search, entry) && (base === undefined || entry !== join(base, 'bin'))
  return {
    base,
    hasHook,
    activated,
    prepended: prepended.filter(isUsed),
    appended: appended.filter(isUsed),
    late: prepended.filter((entry) => isUsed(entry) && late.includes(entry)),
    locations,
  }
}

/** Sets the variables that the job's scripts assign, which the scan does not list as commands. */
export function applyAssignments({ scan, shell }: Search): void {
  for (const { name, value } of scan.assignments) {
    if (settingNames.test(name)) shell.env[name] = knownEntries(value)
  }
}

/** Removes the entries of a colon-separated list that come from unset variables. */
function knownEntries(value: string): string {
  return displayed(
    value
      .split(':')
      .filter((entry) => entry !== unknown)
      .join(':') || value,
  )
}
