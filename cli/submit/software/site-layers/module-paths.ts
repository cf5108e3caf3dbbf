// [SOFT-3] Derives the directories of a job's modules from the variables that they set.

import { basename, dirname, join } from 'node:path'
import type { SiteLayerRequest } from '../../../../protocol/api/site-software.ts'
import { repositoryAt } from '../../../../protocol/rules/jobs/platform/cvmfs.ts'
import { ancestorsOf, isInside, systemDirectories } from '../../../../protocol/rules/jobs/roots.ts'
import type { Origin } from '../../../../protocol/scripts/shell/scan-result.ts'
import { statusOf } from '../../local-paths.ts'
import { exists, isDirectory, realPathOf, textOf } from '../file-lookup.ts'
import type { ModuleState } from '../home-setup/module-login.ts'
import { isNamedAfter } from '../loaded-modules.ts'
import { listOf } from '../search.ts'
import type { ModuleStep } from './resolve-modules.ts'

export interface Wanted extends SiteLayerRequest {
  /** The path as the software names it, which may lead through links. */
  readonly named: string
  /** Without it the job stays. Any other path is a miss if the job uses it. */
  readonly isRequired: boolean
  readonly origin?: Origin | undefined
}

const prefixParts = /^(s?bin|condabin|lib(32|64|exec)?|include|share|man|etc|easybuild)$/
/** A module that extends one of these is useless without the directory. */
const programPaths = /^((LD_LIBRARY_|PYTHON|CLASS)?PATH|LD_PRELOAD|PERL5LIB|R_LIBS(_SITE)?)$/
/** The state of a shell and of its module system. */
const ownNames =
  /^(_.*|(OLD)?PWD|HOME|BASH_\w+.*|ENV|FPATH|(MAN|INFO)PATH|MODULE.*|LMOD_.*|.*_modshare)$/
const settingNames =
  /^(LMOD_(RC|PACKAGE_PATH|ADMIN_FILE|CONFIG_DIR|MODULERC(FILE)?|SITE_MSG_FILE)|MODULERCFILE|MODULES_SITECONFIG)$/
const absolutePaths = /(?<=^|[\s:;,="'{(]|-[IL])\/[\w.+@~/-]+/g
/** Every machine has these, whatever a module says. */
const standardPaths = /^(\/usr(\/local)?)?(\/(s?bin|lib(32|64)?(\/[\w-]+-linux-gnu)?|share))?\/?$/

/** Returns the modules that a step has added, with their modulefiles. */
export function addedModules({ before, after }: ModuleStep): { name: string; file: string }[] {
  const [earlier, files] = [before, after].map(({ env }) => env['_LMFILES_']?.split(':') ?? [])
  return after.loaded
    .map((name, at) => ({ name, file: files![at] ?? '' }))
    .filter(({ file }) => !earlier!.includes(file))
}

/** Returns a modulefile without its comments, and with the paths that Tcl's variables stand for. */
export function codeOfModule(file: string): string {
  const code = textOf(file).replaceAll(/^[ \t]*(#|--).*/gm, '')
  const assignments = code.matchAll(/^[ \t]*set[ \t]+(\w+)[ \t]+"?(\/[\w.+/-]{1,200})"?[ \t]*$/gm)
  const values = new Map(Array.from(assignments, ([, name, path]) => [name, path]))
  return code.replaceAll(/\$\{?(\w+)\}?/g, (word, name: string) => values.get(name) ?? word)
}

/** Returns the directories of the module path, and the installations of the modules. */
export function pathsOfSteps(steps: readonly ModuleStep[], trees: readonly string[]): Wanted[] {
  const modulefiles = steps.flatMap(modulefilesOf)
  const names = steps.flatMap(addedModules).map(({ name }) => name)
  const found = steps.flatMap((step) => installationsOf(step, names, trees))
  const parents = new Set([...modulefiles, ...found].flatMap(({ path }) => ancestorsOf(path)))
  // A variable such as EASYBUILD_INSTALLPATH names the directory of all modules.
  const isBase = ({ path, isRequired }: Wanted): boolean =>
    !isRequired && (parents.has(path) || trees.includes(path)) && !isRootOf(names, path)
  return [...modulefiles, ...found.filter((one) => !isBase(one))]
}

/** Returns the programs and settings of the module system, unless they are part of the system. */
export function pathsOfModuleSystem({ env }: ModuleState, isRequired: boolean): Wanted[] {
  const homes = listOf(env['MODULESHOME'])
  const settings = [
    ...homes.map((home) => join(realPathOf(home), '../etc')),
    ...Object.keys(env).flatMap((name) => (settingNames.test(name) ? listOf(env[name]) : [])),
  ]
  return [
    ...homes.map((one) => wanted(one, { isRequired })),
    ...settings.map((one) => wanted(one, { isRequired: false })),
  ].filter(({ path }) => exists(path) && !systemDirectories.test(path))
}

/** Returns the installation that a program, library or search path belongs to. */
export function prefixOf(named: string, trees: readonly string[]): string {
  const real = realPathOf(named)
  const tree = trees
    .filter((one) => isInside(real, one))
    .toSorted()
    .at(-1)
  const part = [...ancestorsOf(real), real].find(
    (one) =>
      prefixParts.test(basename(one)) &&
      one.length > (tree?.length ?? 0) &&
      ancestorsOf(one).length > (tree ? 1 : 2),
  )
  if (part === undefined) return real
  // A tree with a common `bin` has other installations beside it.
  return dirname(part) === tree && !/\d/.test(basename(tree)) ? part : dirname(part)
}

export function wanted(named: string, more: Pick<Wanted, 'isRequired'> & Partial<Wanted>): Wanted {
  return { named, path: realPathOf(named), content: 'installation', ...more }
}

function modulefilesOf(step: ModuleStep): Wanted[] {
  const { before, after, isChosen, origin } = step
  const files = addedModules(step).map(({ file }) => file)
  return [...new Set([...before.directories, ...after.directories])]
    .filter((one) => isDirectory(one) && !repositoryAt(one))
    .map((directory) => {
      const own = files.filter((file) => isInside(file, join(directory, '.')))
      // These select the default version.
      const read = own.flatMap((file) => [
        file,
        ...['', '.version', '.modulerc', '.modulerc.lua'].map((one) => join(dirname(file), one)),
      ])
      const changedEpochMs = Math.ceil(
        Math.max(0, ...read.map((one) => statusOf(one)?.ctimeMs ?? 0)),
      )
      return wanted(directory, {
        content: 'modulefiles',
        isRequired: isChosen && own.length > 0,
        changedEpochMs,
        origin,
      })
    })
}

function installationsOf(
  step: ModuleStep,
  names: readonly string[],
  trees: readonly string[],
): Wanted[] {
  const { before, after, isChosen, origin } = step
  const modules = addedModules(step)
  const pathsIn = (text = ''): string[] => text.match(absolutePaths) ?? []
  const set = Object.entries(after.env)
    .filter(([name, value]) => value !== before.env[name] && !ownNames.test(name))
    .flatMap(([name, value]) => {
      const earlier = new Set(pathsIn(before.env[name]))
      return pathsIn(value).flatMap((path) =>
        earlier.has(path) ? [] : { path, isSearched: programPaths.test(name) },
      )
    })
    // A login also names the site's storage and data.
    .filter(
      ({ path, isSearched }) => isChosen || isSearched || isRootOf(names, prefixOf(path, trees)),
    )
  // A modulefile may read a common script, or define a shell function instead of a variable.
  const spelled = modules
    .flatMap(({ file }) => pathsIn(codeOfModule(file)))
    .filter((path) => !repositoryAt(path) && (statusOf(path)?.isFile() || isRootOf(names, path)))
    .map((path) => ({ path, isSearched: false }))
  return [...set, ...spelled]
    .filter(({ path }) => !standardPaths.test(path) && (repositoryAt(path) || exists(path)))
    .map(({ path, isSearched }) => {
      const prefix = prefixOf(path, trees)
      const root = ancestorsOf(prefix).find((one) => isRootOf(names, one))
      return wanted(path, { path: root ?? prefix, isRequired: isChosen && isSearched, origin })
    })
}

/** Returns whether a directory is the outermost that has the name and version of a module. */
function isRootOf(names: readonly string[], path: string): boolean {
  return names.some(
    (name) => name.includes('/') && isNamedAfter(`${path}/bin`, name) && !isNamedAfter(path, name),
  )
}
