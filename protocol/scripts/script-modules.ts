// Finds the modules that a job needs from the site that runs it [PLATFORM-1]. A shell continues
// after a failed `module load`, so a job at a site without them often exits with 0 and no results.
//
// A module in a conditional branch counts as required: that can only keep a job at its home.

import { isPlatformWord } from '../rules/jobs/platform/platform-term.ts'
import { commandLines } from './script-warnings.ts'

interface ModuleCommand {
  readonly action: string
  readonly operands: readonly string[]
  /** The script handles a failure of the command, or runs it only as an alternative. */
  readonly isOptional: boolean
}

const modulesMax = 100
const commandsMax = 2_000
const commandPattern =
  /(^|\|\||[;&|({]|\b(?:then|else|do|if|elif)\s|\s-\w*c\s+["'])\s{0,80}(?:!\s)?(module|ml)\s([^;&|)<>]*)/g
const assignment = /^\s*(?:export\s+)?([A-Za-z_]\w*)=(["']?)([\w+./ -]{0,200})\2\s*$/
/** `ml NAME` loads a module, unless NAME is one of these commands. */
const actions = new Set(
  (
    'add av avail del delete describe disable display help is-avail is-loaded key keyword li list ' +
    'load load-any overview purge r refresh reset restore rm s save savelist show spider sw swap ' +
    'switch try-add try-load unload unuse update use whatis'
  ).split(' '),
)
/** After `||`, these end the job instead of providing an alternative. */
const givesUp = /\b(?:exit|return|die|fail|abort|error|false)\b|\{\s*$/
const userDirectory = /^[^/]|\$|\/(?:home\w*|users?|u|scratch\w*|work|projects?)\//

/**
 * Returns the modules that a script needs from a site, in order and as written, such as `gcc/9`. A
 * name that ends in an unknown variable is cut before that level.
 *
 * @param home the user's home directory, to recognize `module use` of a directory below it
 */
export function requiredModules(script: string, home?: string): readonly string[] {
  const names = new Set<string>()
  const tested = new Set<string>()
  const isOwn = (path: string): boolean => isOwnModuleDirectory(path, home)
  for (const { action, operands, isOptional } of moduleCommands(script)) {
    // Any later module may come from the user's directory.
    if (action === 'use' && operands.some(isOwn)) break
    if (action === 'is-avail') for (const name of operands) tested.add(name)
    const loaded = /^(load|add)$/.test(action)
      ? operands
      : /^(sw|swap|switch)$/.test(action)
        ? operands.slice(-1)
        : []
    for (const name of isOptional ? [] : loaded.filter((one) => !tested.has(one)).flatMap(nameOf)) {
      if (/^use[.-]own$/.test(name) || names.size === modulesMax) return [...names]
      names.add(name)
    }
  }
  return [...names]
}

/** Returns whether the path of a directory of modulefiles suggests that it belongs to a user. */
export function isOwnModuleDirectory(path: string, home: string | undefined): boolean {
  return userDirectory.test(path) || (home !== undefined && path.startsWith(`${home}/`))
}

/**
 * Returns the modules of the submitting shell that a host must load: not the site's defaults, not
 * the user's own, not hidden dependencies, and none if the script starts by unloading them.
 */
export function shellModules(
  script: string,
  env: Readonly<Record<string, string | undefined>>,
): readonly string[] {
  if (moduleCommands(script).some(({ action }) => /^(purge|reset|restore|r)$/.test(action)))
    return []
  const listed = (name: string): string[] => env[name]?.split(':') ?? []
  const [files, defaults] = [listed('_LMFILES_'), listed('LMOD_SYSTEM_DEFAULT_MODULES')]
  return listed('LOADEDMODULES')
    .filter((_, at) => !env['HOME'] || !files[at]?.startsWith(`${env['HOME']}/`))
    .filter((name) => /^\w/.test(name) && !defaults.some((one) => `${name}/`.startsWith(`${one}/`)))
    .filter((name) => !name.includes('/.'))
    .slice(-modulesMax)
}

function moduleCommands(script: string): ModuleCommand[] {
  if (!/\b(?:module|ml)\s/.test(script)) return []
  const values = new Map<string, string>()
  const commands: ModuleCommand[] = []
  const joined = script.replaceAll('\\\n', ' ').replaceAll(/\|\|[ \t]*\n/g, '|| ')
  for (const { text } of commandLines(joined)) {
    const [, variable, , value = ''] = assignment.exec(text) ?? []
    // A variable with several values is unknown.
    if (variable !== undefined) values.set(variable, values.has(variable) ? '$' : value)
    const path = /\bMODULEPATH=(\S+)/.exec(text)?.[1]
    if (path !== undefined) {
      const operands = wordsOf(path.replaceAll(':', ' '), values)
      const added = operands.filter((one) => !one.includes('MODULEPATH'))
      commands.push({ action: 'use', operands: added, isOptional: false })
    }
    for (const found of text.matchAll(commandPattern)) {
      if (commands.length >= commandsMax) return commands
      const [whole, before = '', program, rest = ''] = found
      const end = found.index + whole.length
      const after = text.slice(end, end + 200)
      // The number of a redirected descriptor is not a module.
      const words = wordsOf(/^[<>]/.test(after) ? rest.replace(/\s\d$/, '') : rest, values)
      const alternative = /^(?:[^;&|]|[<>]&|&>)*\|\|(.*)/.exec(after)?.[1]
      const isLoad = program === 'ml' && !actions.has(words[0] ?? '')
      commands.push({
        action: isLoad ? 'load' : (words[0] ?? ''),
        operands: isLoad ? words : words.slice(1),
        isOptional:
          /^(\|\||if|elif)/.test(before) ||
          (alternative !== undefined && !givesUp.test(alternative)),
      })
    }
  }
  return commands
}

/** Splits arguments, substitutes known variables, and drops options. */
function wordsOf(text: string, values: ReadonlyMap<string, string>): string[] {
  return text
    .replaceAll(/\$\{(\w+)\}|\$(\w+)/g, (all, a?: string, b?: string) => values.get(a ?? b!) ?? all)
    .replace(/(\$\(|`).*/, '$')
    .replaceAll(/["']/g, '')
    .split(/\s+/)
    .filter((word) => word !== '' && !word.startsWith('-'))
}

/** Returns nothing for a path, a variant, or a name that is entirely unknown. */
function nameOf(word: string): string[] {
  const name = word
    .replace(/(^|\/)[^/]*[$*?{].*/, '')
    .replace(/@([\w.-]+)$/, '/$1')
    .replace(/@.*|\/default$|\.lua$|\/$/, '')
  return /^\w/.test(name) && isPlatformWord(name) ? [name] : []
}
