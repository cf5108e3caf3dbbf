// Attributes the site's programs and libraries to the modules of the submitting shell. Such a module
// becomes a requirement of the job, unless the job takes its modules along.

import { dirname } from 'node:path'
import { searchPathNames } from '../../../protocol/rules/jobs/job-variables.ts'
import { isInside, systemDirectories } from '../../../protocol/rules/jobs/roots.ts'
import type { Origin } from '../../../protocol/scripts/shell/scan-result.ts'
import { realPathOf, textOf } from './file-lookup.ts'
import { personalized } from './home-setup/module-login.ts'
import { isOwn, listOf, type Search } from './search.ts'

/** Requires the loaded modules that provide a file. Returns false if none is known to. */
export function requireLoadedModule(search: Search, path: string): boolean {
  const { sentModules } = search.request
  if (sentModules) return sentModules.paths.some((one) => isInside(realPathOf(path), one))
  const { env } = search.shell
  if (!env['LOADEDMODULES'] || systemDirectories.test(path) || isOwn(search, path)) return false
  const listed = (name: string): string[] => env[name]?.split(':') ?? []
  const [files, defaults] = [listed('_LMFILES_'), listed('LMOD_SYSTEM_DEFAULT_MODULES')]
  const providers = listed('LOADEDMODULES').filter((name, at) => {
    const file = files[at] ?? ''
    // A host neither loads the defaults of another site nor publishes its hidden modules.
    if (!/^\w/.test(name) || name.includes('/.') || (file && isOwn(search, file))) return false
    if (defaults.some((one) => `${name}/`.startsWith(`${one}/`))) return false
    return isNamedAfter(path, name) || namesDirectoryOf(textOf(file), path)
  })
  for (const name of providers) search.modules.add(name)
  return providers.length > 0
}

/** Applies what the module commands of the current line do to the variables. */
export function applySentModules({ shell, request, scan }: Search): void {
  const isHere = (origin?: Origin): boolean =>
    origin?.file === shell.origin?.file && origin?.line === shell.origin?.line
  for (const { before, after, origin } of request.sentModules?.steps ?? []) {
    if (!isHere(origin)) continue
    for (const name of Object.keys({ ...before.env, ...after.env })) {
      const [old, value] = [before, after].map(
        ({ env }) => env[name] && personalized(env[name], request.env),
      )
      if (old === value) continue
      const applied = (current: readonly string[]): string[] => [
        ...listOf(value).filter((one) => !listOf(old).includes(one)),
        ...current.filter((one) => listOf(value).includes(one) || !listOf(old).includes(one)),
      ]
      if (name === 'PATH') shell.path = applied(shell.path)
      else if (searchPathNames.test(name))
        shell.env[name] = applied(listOf(shell.env[name])).join(':')
      else shell.env[name] = value
    }
  }
  shell.hasModules ||= scan.moduleCalls.some((one) => isHere(one) && one.mayBeOwn)
}

/** Sites install `solver/6` in `solver/6` or `solver-6`, to which Spack appends a hash. */
export function isNamedAfter(path: string, module: string): boolean {
  const words = (text: string): string => `/${text.toLowerCase().replaceAll('-', '/')}/`
  return words(dirname(path)).includes(words(module))
}

function namesDirectoryOf(modulefile: string, path: string): boolean {
  const directory = dirname(path)
  const prefix = directory.replace(/\/(s?bin|lib(64)?)$/, '')
  // Any modulefile may name a directory such as `/apps`.
  const own = dirname(prefix) === '/' ? [directory] : [directory, prefix]
  return modulefile.split(/\/?[\s"'{}:]+/).some((word) => own.includes(word))
}
