// [EXPORT-4] Finds where the licensed modules are installed.

import { basename, dirname } from 'node:path'
import { compareBytes } from '../../../protocol/base/ids.ts'
import { ancestorsOf, isInside, systemDirectories } from '../../../protocol/rules/jobs/roots.ts'
import { refusalAdvice } from '../../packing/module-guard/guarded-shell.ts'
import {
  prefixOf,
  readModuleTree,
  refusedModules,
  type ModuleTree,
  type SiteModule,
  type TreeRequest,
} from '../../packing/module-tree.ts'
import { restricted } from '../../packing/propose-export.ts'
import { entryAt, namesIn, realPathAt } from '../../packing/site-files.ts'
import { isLicensedPath, openNameCheck, realPaths, type ExportRules } from './export-rules.ts'

export type SurveyRequest = Pick<ExportRules, 'exported' | 'licensed'> &
  Omit<TreeRequest, 'isWanted' | 'directories'>

export interface Survey extends Pick<ModuleTree, 'evaluations'> {
  readonly paths: readonly string[]
  /** The licensed modulefiles that could not be evaluated. Only the paths in their text count. */
  readonly unresolved: readonly string[]
}

const walkedMax = 20_000
const depthMax = 6
/** Directories that the software of the system shares. */
const commonDirectories =
  /^\/(opt|var|home|usr(\/local)?(\/(s?bin|lib\w*(\/[\w-]+-linux-gnu|\/pkgconfig|\/python[\d.]*(\/\w+-packages)?)?|include|etc|man|share(\/man|\/info)?))?)?$/

export async function findLicensedPaths(request: SurveyRequest): Promise<Survey> {
  const exported = realPaths(request.exported)
  const isLicensed = openNameCheck(request.licensed)
  const { named, directories } = walkTrees(exported, isLicensed)
  const tree = await readModuleTree({
    ...request,
    directories,
    isWanted: ({ name }) => isLicensed(name),
  })
  // A file has its true name in the innermost directory of a hierarchy.
  const innermost = new Set(tree.directories)
  const modules = tree.modules.filter(
    ({ directory, name }) => !ancestorsOf(name).some((one) => innermost.has(`${directory}/${one}`)),
  )
  const licensed = modules.filter(({ name }) => isLicensed(name))
  const files = new Set(licensed.map(({ file }) => file))
  const installationsOf = openAttribution(
    modules.filter(({ file }) => !files.has(file)),
    exported,
    isLicensed,
  )
  const found = licensed.map((module) => ({ ...module, paths: installationsOf(module) }))
  // [TRUST-4] Such a module may be installed anywhere. The administrator has not yet decided on it.
  const advice = refusalAdvice(
    found.flatMap(
      ({ refused, isOfLogin, paths }) => (isOfLogin && paths.length === 0 && refused) || [],
    ),
  )
  if (advice && !request.maintainers) throw new Error(`${advice}; otherwise set that key to []`)
  const all = new Set([
    ...named.filter((path) => !tree.directories.some((one) => isInside(path, one))),
    ...found.flatMap(({ paths }) => paths),
  ])
  return {
    paths: [...all]
      .filter((path) => !ancestorsOf(path).some((one) => all.has(one)))
      .sort(compareBytes),
    unresolved: found.filter((one) => !one.isEvaluated).map(({ file }) => file),
    evaluations: tree.evaluations,
  }
}

/**
 * [EXPORT-10] Returns the entries that match nothing, the well-known names that would leave, and
 * the exported modulefiles that are not evaluated.
 */
export async function compareLicensed(request: SurveyRequest & Pick<ExportRules, 'noExport'>) {
  const { licensed, profile, maintainers } = request
  const [exported, kept] = [realPaths(request.exported), realPaths(request.noExport)]
  const isRelevant = openNameCheck([...licensed, ...restricted])
  const { named, directories } = walkTrees(exported, isRelevant)
  const tree = await readModuleTree({
    profile,
    maintainers,
    directories,
    // Modulefiles are another account's code. It must not run as root, or unless modules are listed.
    evaluationsMax: process.getuid!() === 0 || licensed.length === 0 ? 0 : 15,
    isWanted: () => false,
  })
  const found = [
    ...named
      .filter((path) => !tree.directories.some((one) => isInside(path, one)))
      .map((path) => ({ name: path, paths: [path] })),
    ...tree.modules
      .filter(({ name }) => isRelevant(name))
      .map(({ name, file, settings }) => ({
        name,
        paths: [file, ...settings.map((one) => one.path)],
      })),
  ]
  const isIn = (paths: readonly string[], tops: readonly string[]): boolean =>
    paths.some((path) => tops.some((top) => isInside(path, top)))
  const isLicensed = openNameCheck(licensed)
  const leaving = found.filter(
    ({ name, paths }) => !isLicensed(name) && isIn(paths, exported) && !isIn(paths, kept),
  )
  const matches = (entry: string, all: typeof found): boolean =>
    all.map(({ name }) => name).some(openNameCheck([entry]))
  return {
    unmatched: licensed.filter((entry) => !matches(entry, found)),
    unlisted: restricted.filter((entry) => matches(entry, leaving)),
    refused: await refusedModules(
      request,
      tree.modules.filter(({ file }) => isIn([file], exported)),
    ),
  }
}

/** A path belongs to the licensed module that sets it, unless it is named after a free module or contains one. */
function openAttribution(
  free: readonly SiteModule[],
  exported: readonly string[],
  isLicensed: (name: string) => boolean,
) {
  const stem = (name: string): string => name.toLowerCase().replace(/-\d.*/, '')
  const stemOf = ({ name }: SiteModule): string => stem(name.split('/').at(-2) ?? name)
  const stemAt = (path: string): string =>
    stem(basename(/\/v?\d[^/]*$/.test(path) ? dirname(path) : path))
  const freeNames = new Set(free.map(stemOf))
  const bases = new Set(
    [
      ...exported.map((one) => `${one}/`),
      ...free.flatMap((one) => [
        one.file,
        ...one.settings
          .map(({ path }) => prefixOf(path))
          .filter((path) => stemAt(path) === stemOf(one))
          .flatMap((path) => realPathAt(path) ?? []),
      ]),
    ].flatMap(ancestorsOf),
  )
  const byPackage = Map.groupBy(
    free.filter(({ name }) => name.includes('/')),
    ({ name }) => name.split('/')[0],
  )
  const hasFree = (path: string): boolean =>
    namesIn(path).some((entry) =>
      byPackage.get(entry)?.some(({ name }) => entryAt(`${path}/${name}`)),
    )
  const isBase = (path: string): boolean =>
    !isLicensed(basename(path)) && (bases.has(path) || hasFree(path))
  const isCommon = (path: string): boolean =>
    commonDirectories.test(path) || (systemDirectories.test(path) && dirname(path) === '/')
  return ({ settings }: SiteModule): string[] => {
    const candidates = settings.flatMap(({ variable, path: named }) => {
      const path = /^MODULEPATH|SCR(ATCH|DIR)|TE?MP_?(DIR|$)/i.test(variable)
        ? undefined
        : realPathAt(named)
      // A directory with the sticky bit is for temporary files.
      if (path === undefined || isCommon(path) || (entryAt(path)?.mode ?? 0n) & 0o1000n) return []
      const isProgram = variable === 'PATH'
      // An alias or a variable may name an interpreter or a library of the system.
      if (!isProgram && /^\/usr\/(s?bin|lib\w*)\//.test(path) && entryAt(path)?.isFile()) return []
      const own = [prefixOf(path), path].find((one) => !isCommon(one) && !isBase(one))
      return own !== undefined || isProgram ? { path: own ?? path, isProgram } : []
    })
    const own = candidates.filter(({ path }) => isLicensed(path) || !freeNames.has(stemAt(path)))
    const hasProgram = own.some(
      ({ path, isProgram }) => isProgram || (isLicensed(path) && entryAt(path)?.isDirectory()),
    )
    return [...own, ...candidates.filter(({ isProgram }) => isProgram && !hasProgram)].map(
      ({ path }) => path,
    )
  }
}

/** Searches above the installations for licensed names, and for module trees that need `module use`. */
function walkTrees(exported: readonly string[], isLicensed: (name: string) => boolean) {
  const [named, directories]: [string[], string[]] = [[], []]
  const queue = exported.map((tree) => ({ tree, path: tree, depth: 0 }))
  for (const { tree, path, depth } of queue) {
    if (isLicensedPath(path, tree, isLicensed)) named.push(realPathAt(path) ?? path)
    else if (!entryAt(path)?.isDirectory()) continue
    else if (/module(s|files)$/i.test(path) && !path.endsWith('node_modules'))
      directories.push(path)
    else if (depth < depthMax && queue.length < walkedMax) {
      const names = namesIn(path)
      if (depth > 0 && names.some((name) => /^(bin|lib(64)?|include)$/.test(name))) continue
      for (const name of names) queue.push({ tree, path: `${path}/${name}`, depth: depth + 1 })
    }
  }
  return { named, directories }
}
