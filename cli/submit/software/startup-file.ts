// Reads the shell settings that locate software: the conda setup and PATH entries of a user's
// start-up files, and the assignments of a job's scripts. Start-up files may contain secrets, so
// only paths and environment names are taken from them.

import { basename, dirname, join } from 'node:path'
import { commandLines } from '../../../protocol/scripts/script-warnings.ts'
import { resolveLinks } from '../local-paths.ts'
import { exists, textOf } from './file-lookup.ts'
import { isCondaPrefix } from './installation-above.ts'
import { expanded, isOwn, listOf, type Search } from './search.ts'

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
const condaFile =
  /(?:^|[\s"'(])([~/][^\s"'()]*)\/(?:bin\/conda|bin\/activate|etc\/profile\.d\/conda\.sh)\b/

/** In the order in which a login shell looks for them. It usually sources the last. */
export const startupNames = ['.bash_profile', '.bash_login', '.profile', '.bashrc']

export function isStartupFile(path: string, home: string): boolean {
  return (
    startupNames.includes(basename(path)) &&
    resolveLinks(dirname(path)).real === resolveLinks(home).real
  )
}

export function readStartup(search: Search): Startup {
  const { home } = search
  const profile = startupNames.slice(0, -1).find((one) => exists(join(home, one)))
  const text = ['.bashrc', ...(profile ? [profile] : [])].map((name) => textOf(join(home, name)))
  const assigned = new Map<string, string>()
  const locations: Record<string, string> = {}
  const prepended: string[] = []
  const appended: string[] = []
  const late: string[] = []
  let base: string | undefined
  let activated: Startup['activated']
  let hasHook = false
  for (const { text: raw } of commandLines(text.join('\n'))) {
    if (/^\s*alias\s/.test(raw)) continue
    const line = expanded(
      search,
      raw.replaceAll(/\$\{?(\w+)\}?/g, (whole, name: string) => assigned.get(name) ?? whole),
    )
    const [, name, quoted = ''] =
      /(?:^|&&)\s*(?:export\s+)?(\w+)=([^\s;]*)\s*;?\s*$/.exec(line) ?? []
    const value = expanded(search, quoted.replaceAll(/["']/g, ''))
    if (name === 'PATH') {
      const [before, after] = value.split(/\$\{?PATH\}?/)
      prepended.unshift(...listOf(before))
      if (hasHook) late.push(...listOf(before))
      appended.push(...listOf(after))
    } else if (name !== undefined && value.startsWith('/')) {
      assigned.set(name, value.slice(0, 4096))
      if (locationNames.test(name)) locations[name] = value
    }
    const prefix = expanded(search, condaFile.exec(line)?.[1] ?? '')
    if (prefix && isCondaPrefix(prefix)) {
      base = prefix
      hasHook ||= /\bhook\b|\/bin\/activate/.test(line)
    }
    // An indented line is in a function or a condition.
    const [, tool, target] =
      /^(conda|mamba|micromamba|source) activate +["']?([\w./~-]+)/.exec(line) ?? []
    if (tool && target) activated = { tool, name: expanded(search, target) }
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
export function applyAssignments(search: Search): void {
  const { scan, shell } = search
  const assigned = new Map<string, string>()
  for (const { text } of scan.scripts.flatMap(({ lines }) => lines)) {
    for (const [, name = '', quoted = ''] of text.matchAll(/(?:^|[\s;])(\w+)=([^\s;]{0,4096})/g)) {
      const value = quoted
        .replaceAll(/["']/g, '')
        .replaceAll(/\$\{?(\w+)\}?/g, (whole, used: string) => {
          const known = assigned.get(used) ?? (used === 'PWD' ? shell.directory : shell.env[used])
          return known ?? (used === name ? '' : whole)
        })
      assigned.set(name, expanded(search, value.slice(0, 4096)))
    }
  }
  for (const [name, value] of assigned) if (settingNames.test(name)) shell.env[name] = value
}
