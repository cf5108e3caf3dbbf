// Finds the modules that a script loads, and warns about sites that do not publish them. A shell
// continues after a failed `module load`, so such a job often exits with 0 and no results. Offers
// list one version of each module, so only names are compared.

import { commandLines } from './script-warnings.ts'

export interface SiteSoftware {
  readonly site: string
  /** The names of the attributes in its offer. */
  readonly attributes: readonly string[]
}

const load = /(?:^|[;&|(]|\b(?:then|else|do)\s)\s*(?:module\s+(?:load|add)|ml)\s+([^;&|)<>]*)/g
const moduleName = /^["']?([A-Za-z][\w+.-]{0,40})(?:\/|["']?$)/
/** `ml NAME` loads a module, unless NAME is one of Lmod's other commands. */
const otherCommand = new RegExp(
  `^(${[
    'av',
    'avail',
    'list',
    'purge',
    'spider',
    'show',
    'help',
    'whatis',
    'unload',
    'rm',
    'del',
    'swap',
    'switch',
    'use',
    'unuse',
    'reset',
    'restore',
    'save',
    'try-load',
  ].join('|')})$`,
)
const modulesMax = 20
const sitesShown = 5

/** Returns the attribute under which a site publishes a module. */
export function softwareAttribute(module: string): string {
  return `software_${module.toLowerCase().replaceAll(/[^a-z0-9]/g, '_')}`
}

/** Returns the module names in order, without versions. Names in variables are not detected. */
export function loadedModules(script: string): readonly string[] {
  const names = commandLines(script.replaceAll('\\\n', ' '))
    .flatMap(({ text }) => [...text.matchAll(load)])
    .flatMap(([, args = '']) => {
      const words = args
        .trim()
        .split(/\s+/)
        .filter((word) => !word.startsWith('-'))
      if (otherCommand.test(words[0] ?? '')) return []
      return words
        .filter((word) => word !== 'load' && word !== 'add')
        .flatMap((word) => moduleName.exec(word)?.[1] ?? [])
    })
  return [...new Set(names)].slice(0, modulesMax)
}

/**
 * @param foreign the other sites that may run the job
 * @returns undefined if each of them publishes all modules that the script loads
 */
export function moduleWarning(
  script: string,
  foreign: readonly SiteSoftware[],
): string | undefined {
  const lacks = ({ attributes }: SiteSoftware, module: string): boolean =>
    !attributes.includes(softwareAttribute(module))
  const missing = loadedModules(script).filter((module) =>
    foreign.some((site) => lacks(site, module)),
  )
  if (missing.length === 0) return undefined
  const sites = foreign.filter((site) => missing.some((module) => lacks(site, module)))
  const more = sites.length > sitesShown ? ` and ${sites.length - sitesShown} more` : ''
  const names =
    sites
      .slice(0, sitesShown)
      .map(({ site }) => site)
      .join(', ') + more
  const requirement = missing
    .map((module) => `"${softwareAttribute(module).replace('software_', '')}" in software`)
    .join(' && ')
  const fix =
    sites.length === foreign.length
      ? 'run the job here with --place home'
      : `select sites with --require '${requirement}'`
  return (
    `'module load' may fail at ${names}, where the published software lacks ` +
    `${missing.join(' or ')}; use an image (--image), or ${fix}`
  )
}
