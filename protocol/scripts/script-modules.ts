// Finds the modules that a job needs from the site that runs it [PLATFORM-1]. A shell continues
// after a failed `module load`, so a job at a site without them often exits with 0 and no results.
//
// A module in a conditional branch counts as required: that can only keep a job at its home.

import { repositoriesIn } from '../rules/jobs/platform/cvmfs.ts'
import type { Scan } from './shell/scan-result.ts'

/**
 * Returns the modules that a job needs from a site, in order and as written, such as `gcc/9`. A
 * name that ends in an unknown variable is cut before that level.
 */
export function requiredModules({ moduleCalls }: Scan): readonly string[] {
  const tested = new Set<string>()
  const names = moduleCalls.flatMap(({ action, name, isFailureHandled, mayBeOwn }) => {
    if (action === 'is-avail') tested.add(name)
    return action !== 'load' || isFailureHandled || mayBeOwn || tested.has(name) ? [] : nameOf(name)
  })
  return [...new Set(names)]
}

/** [PLATFORM-7] Returns the CVMFS repositories that the job's shell scripts spell out. */
export function requiredRepositories({ scripts, commands }: Scan): readonly string[] {
  const lines = scripts.flatMap((one) => one.lines.map(({ text }) => text))
  const args = commands.flatMap(({ words }) => words.slice(1))
  return [...new Set([...lines, ...args].flatMap(repositoriesIn))]
}

/** Returns whether the job script unloads the modules of the submitting shell. */
export function resetsModules({ moduleCalls }: Scan): boolean {
  return moduleCalls.some(
    ({ action, file }) => file === '' && /^(purge|reset|restore|r)$/.test(action),
  )
}

/**
 * Returns the modules of the submitting shell that a host must load: not the site's defaults, not
 * the user's own, and not hidden dependencies.
 */
export function shellModules(env: Readonly<Record<string, string | undefined>>): readonly string[] {
  const listed = (name: string): string[] => env[name]?.split(':') ?? []
  const [files, defaults] = [listed('_LMFILES_'), listed('LMOD_SYSTEM_DEFAULT_MODULES')]
  return listed('LOADEDMODULES')
    .filter((_, at) => !env['HOME'] || !files[at]?.startsWith(`${env['HOME']}/`))
    .filter((name) => /^\w/.test(name) && !defaults.some((one) => `${name}/`.startsWith(`${one}/`)))
    .filter((name) => !name.includes('/.'))
}

/** Returns nothing for a path, a variant, or a name that is entirely unknown. */
function nameOf(word: string): string[] {
  const name = word
    .replace(/(^|\/)[^/]*[$*?{].*/, '')
    .replace(/@([\w.-]+)$/, '/$1')
    .replace(/@.*|\/default$|\.lua$|\/$/, '')
  return /^\w[\w+.@/|:~,-]*$/.test(name) ? [name] : []
}
