// Holds the state of a search for a job's software: the job's shell, as the commands so far have
// left it, and what was found.

import { homedir } from 'node:os'
import { isAbsolute, join, resolve } from 'node:path'
import { isInside, systemDirectories } from '../../../protocol/rules/jobs/roots.ts'
import type { Origin, Scan } from '../../../protocol/scripts/shell/scan-result.ts'
import { statusOf } from '../local-paths.ts'
import { exists, isExecutable, linkChain } from './file-lookup.ts'
import type { Installation, SoftwareRequest } from './found-software.ts'
import { containsAny } from './installation-above.ts'

export interface Search {
  readonly scan: Scan
  readonly request: SoftwareRequest
  readonly home: string
  readonly shell: Shell
  readonly installations: Map<string, Installation>
  readonly paths: Set<string>
  readonly settings: Set<string>
  readonly programs: Set<string>
  readonly systemPrograms: Set<string>
  readonly modules: Set<string>
  readonly sitePrograms: Set<string>
  readonly obstacles: Set<string>
  readonly variables: Record<string, string>
  /** The lines of `shellSetup`. */
  readonly setup: Set<string>
  /** The paths and names of the environments that the script creates. */
  readonly created: Set<string>
  /** The steps that are done, so that each is done once. */
  readonly visited: Set<string>
  needsShellSetup: boolean
  needsDistribution: boolean
}

export interface Shell {
  readonly env: Record<string, string | undefined>
  /** The directories of PATH, without those of `active`. */
  path: readonly string[]
  /** The active environments, latest first; '' stands for one that has no known path. */
  active: readonly string[]
  /** The tools whose shell functions the script has defined, such as `conda`. */
  readonly functions: Set<string>
  /** The conda base that the script has selected. */
  base: string | undefined
  /** The script has loaded a module, which may provide any program. */
  hasModules: boolean
  directory: string
  origin: Origin | undefined
}

const stepsMax = 20_000

/** Every host provides these, wherever the home has installed its own. */
export const schedulerCommands = new RegExp(
  '^(s(batch|run|queue|cancel|control|acct|info|stat|bcast|alloc)|q(sub|stat|del|rsh|alter|hold|rls)|' +
    'b(sub|jobs|kill|launch|requeue)|pbsdsh|jsrun|aprun)$',
)

export function startSearch(scan: Scan, request: SoftwareRequest): Search {
  const { env, directory, inheritsEnvironment } = request
  const home = resolve(env['HOME'] || homedir())
  const path = listOf(env['PATH'] ?? '/usr/bin:/bin')
  return {
    scan,
    request,
    home,
    shell: {
      env: inheritsEnvironment ? { ...env } : { HOME: home, USER: env['USER'] },
      path: inheritsEnvironment ? path : path.filter((entry) => systemDirectories.test(entry)),
      active: [],
      functions: new Set(),
      base: undefined,
      hasModules: false,
      directory,
      origin: undefined,
    },
    installations: new Map(),
    paths: new Set(),
    settings: new Set(),
    programs: new Set(),
    systemPrograms: new Set(),
    modules: new Set(),
    sitePrograms: new Set(),
    obstacles: new Set(),
    variables: {},
    setup: new Set(),
    created: new Set(),
    visited: new Set(),
    needsShellSetup: false,
    needsDistribution: false,
  }
}

export function isFirstVisit(search: Search, step: string): boolean {
  if (search.visited.has(step)) return false
  if (search.visited.size >= stepsMax) {
    search.obstacles.add(`the job uses more than ${stepsMax} programs and libraries`)
    return false
  }
  search.visited.add(step)
  return true
}

/** Returns the absolute entries of a colon-separated list. */
export function listOf(value: string | undefined): readonly string[] {
  return (value ?? '')
    .split(':')
    .filter((entry) => isAbsolute(entry))
    .map((entry) => resolve(entry))
}

/** Expands `~` and the variables in a value from a configuration file. */
export function expanded({ home, request }: Search, value: string): string {
  return value
    .replaceAll(/(?<=^|:)~(?=[/:]|$)/g, () => home)
    .replaceAll(/\$\{(\w+)\}|\$(\w+)/g, (whole, braced?: string, bare?: string) => {
      const name = braced ?? bare ?? ''
      return name === 'HOME' ? home : name.endsWith('PATH') ? whole : (request.env[name] ?? whole)
    })
}

/** Checks whether a file is the submitter's rather than the site's. */
export function isOwn({ home, request }: Search, path: string): boolean {
  if (systemDirectories.test(path)) return false
  return isInside(path, home) || statusOf(path)?.uid === (request.uid ?? process.getuid?.())
}

/** Checks whether a module that the script has loaded is expected to provide this file. */
export function isFromModule(search: Search, path: string): boolean {
  return search.shell.hasModules && !isOwn(search, path)
}

export function isCreated({ created }: Search, path: string): boolean {
  return [...created].some((one) => isInside(path, one))
}

/** Checks whether a file is among what was found. */
export function isFound({ installations, paths }: Search, path: string): boolean {
  return (
    [...paths].some((one) => isInside(path, one)) ||
    [...installations.values()].some((one) => sendsPath(one, path))
  )
}

export function sendsPath({ path: root, omitted }: Installation, path: string): boolean {
  return isInside(path, root) && !omitted.some((name) => isInside(path, join(root, name)))
}

/** Finds a program as the job's shell does. */
export function programPath({ shell }: Search, name: string): string | undefined {
  if (name.includes('/')) return resolve(shell.directory, name)
  const active = shell.active.filter(Boolean).map((prefix) => join(prefix, 'bin'))
  return [...active, ...shell.path].map((entry) => join(entry, name)).find(isExecutable)
}

/** Adds a file or directory, and what it links to, unless it is or contains the home directory. */
export function addPath(search: Search, path: string): void {
  if (!exists(path) || containsAny(path, [search.home])) return
  for (const one of linkChain(path)) if (!systemDirectories.test(one)) search.paths.add(one)
}

/** Adds a directory that refers to no other software. */
export function addDirectory(
  search: Search,
  found: Pick<Installation, 'path' | 'kind'> & Partial<Installation>,
): void {
  const { path } = found
  if (!exists(path) || systemDirectories.test(path) || containsAny(path, [search.home])) return
  const known = search.installations.get(path)
  const origin = search.shell.origin
  search.installations.set(path, {
    omitted: [],
    ...(origin && { origin }),
    ...found,
    ...known,
    isPortable: known?.isPortable === true || (found.isPortable === true && !isOwn(search, path)),
  })
}

/** Adds an obstacle, with the line of the current command. */
export function addObstacle({ obstacles, shell: { origin } }: Search, text: string): void {
  const place = origin && `${origin.file && `${origin.file}, `}line ${origin.line}: `
  obstacles.add(`${place ?? ''}${text}`)
}

export function addReadOnlyObstacle(search: Search, path: string): void {
  addObstacle(
    search,
    `the script changes the packages in ${path}, which is read-only at other sites; install them before the job instead`,
  )
}

/** Returns the value of the first of the options `names`, as `-n x` or `--name=x`. */
export function optionValue(words: readonly string[], ...names: string[]): string | undefined {
  for (const [at, word] of words.entries()) {
    if (names.includes(word)) return words[at + 1]
    if (names.some((name) => word.startsWith(`${name}=`))) return word.slice(word.indexOf('=') + 1)
  }
  return undefined
}

/** Returns the words from the first operand on. `valued` matches the options that take a value. */
export function fromOperand(words: readonly string[], valued = /^$/): readonly string[] {
  let at = 0
  while (words[at]?.startsWith('-')) at += valued.test(words[at] ?? '') ? 2 : 1
  return words.slice(at)
}
