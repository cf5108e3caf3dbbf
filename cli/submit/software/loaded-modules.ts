// Attributes the site's programs and libraries to the modules of the submitting shell. Such a module
// becomes a requirement of the job, and its files are not sent.

import { dirname } from 'node:path'
import { systemDirectories } from '../../../protocol/rules/jobs/roots.ts'
import { textOf } from './file-lookup.ts'
import { isOwn, type Search } from './search.ts'

/** Requires the loaded modules that provide a file. Returns false if none is known to. */
export function requireLoadedModule(search: Search, path: string): boolean {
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

/** Sites install `solver/6` in `solver/6` or `solver-6`, to which Spack appends a hash. */
function isNamedAfter(path: string, module: string): boolean {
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
