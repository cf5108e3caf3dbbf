// Adds the packages that a user has installed for an interpreter outside any environment: those of
// Python, R, Julia, Perl and Java.

import { basename, dirname, join, resolve } from 'node:path'
import { ancestorsOf, systemDirectories } from '../../../protocol/rules/jobs/roots.ts'
import { gitSettings, pythonSettings } from '../share/private-paths.ts'
import { entriesOf, exists, isDirectory, linkChain, realPathOf, textOf } from './file-lookup.ts'
import { isCondaPrefix, isEnvironment, isVenv } from './installation-above.ts'
import {
  addEditablePackages,
  addInstallation,
  installationOf,
  venvSetting,
} from './installations.ts'
import {
  addDirectory,
  addObstacle,
  addPath,
  expanded,
  isFirstVisit,
  isOwn,
  listOf,
  type Search,
} from './search.ts'

interface Interpreter {
  readonly name: string
  /** Undefined if the program is not known before the job runs, as with one from a module. */
  readonly path: string | undefined
}

export const pythonName = /^(python|pypy)[\d.]*t?$/
export const userSiteKind = 'Python user library'
export const rLibraryKind = 'R library'

/** Adds the settings that a program may read, and its packages if it is an interpreter. */
export function addUserLibraries(search: Search, interpreter: Interpreter): void {
  const add = adderOf(interpreter.name)
  // Libraries and helper scripts run git to note the version of a project.
  if (interpreter.name === 'git' || isInRepository(search)) addSettings(search, gitSettings)
  if (add === addPython) addSettings(search, pythonSettings)
  if (!add) return
  const { path } = interpreter
  const hasPackages = add(search, interpreter)
  // Compiled packages work only with the version of the interpreter that they were built for.
  if (hasPackages && path !== undefined && systemDirectories.test(realPathOf(path))) {
    search.needsDistribution = true
  }
  addOwnEntries(search, 'LD_LIBRARY_PATH')
}

function isInRepository({ shell }: Search): boolean {
  return ancestorsOf(`${shell.directory}/`).some((one) => exists(join(one, '.git')))
}

function addSettings({ home, settings }: Search, names: readonly string[]): void {
  for (const path of names.map((name) => join(home, name)).filter(exists)) settings.add(path)
}

/** Adds the user's own entries of a search path. */
export function addOwnEntries(search: Search, variable: string): void {
  // Java expands a final `*` to the archives in that directory.
  for (const entry of listOf(search.shell.env[variable]).map((one) => one.replace(/\/\*$/, ''))) {
    if (!isFirstVisit(search, `entry ${entry}`) || !isOwn(search, entry)) continue
    const prefix = installationOf(search, entry)
    if (prefix !== undefined && isEnvironment(prefix)) addInstallation(search, prefix)
    else addPath(search, entry)
  }
}

/** The function returns whether it found a directory of installed packages. */
function adderOf(name: string): ((search: Search, program: Interpreter) => boolean) | undefined {
  if (pythonName.test(name) || /^(pip[\d.]*|ipython3?|jupyter|pytest|torchrun)$/.test(name))
    return addPython
  if (name === 'R' || name === 'Rscript') return addR
  if (name === 'julia') return addJulia
  if (/^perl[\d.]*$/.test(name)) return addPerl
  return name === 'java' ? addJava : undefined
}

function addPython(search: Search, { name, path }: Interpreter): boolean {
  // The `#!` line of a launcher such as `jupyter` names the interpreter.
  if (path !== undefined && !pythonName.test(name) && !systemDirectories.test(path)) return false
  const { env, active } = search.shell
  addOwnEntries(search, 'PYTHONPATH')
  const prefix = path === undefined ? active[0] : dirname(dirname(path))
  const isIsolated =
    prefix && isVenv(prefix) && venvSetting(prefix, 'include-system-site-packages') !== 'true'
  if (isIsolated || env['PYTHONNOUSERSITE']) return false
  const version = /^python\d\.\d+t?$/.exec(basename(realPathOf(path ?? `/${name}`)))?.[0]
  const base = listOf(env['PYTHONUSERBASE'])[0] ?? join(search.home, '.local')
  const libraries = entriesOf(join(base, 'lib'), /^python\d/).filter(
    (library) => version === undefined || basename(library) === version,
  )
  for (const library of libraries) {
    addDirectory(search, { path: library, kind: userSiteKind })
    addEditablePackages(search, join(library, 'site-packages'))
  }
  return libraries.length > 0
}

function addR(search: Search, { path }: Interpreter): boolean {
  const { home, shell } = search
  if (!isFirstVisit(search, `R ${path} ${shell.directory}`)) return false
  const settings = { ...shell.env, ...rSettings(search) }
  // R reads those of the home directory unless the working directory has its own.
  for (const name of ['.Renviron', '.Rprofile'])
    if (!exists(join(shell.directory, name))) addPath(search, join(home, name))
  const build = rBuild(path)
  const libraries = [
    ...listOf(expanded(search, settings['R_LIBS'] ?? '')),
    ...listOf(expanded(search, settings['R_LIBS_USER'] || join(home, 'R/%p-library/%v'))),
  ]
    .flatMap((pattern) => rDirectories(pattern, build))
    .filter((library) => !shell.hasModules || isOwn(search, library))
    .filter((library) => !systemDirectories.test(library))
  for (const library of libraries) addDirectory(search, { path: library, kind: rLibraryKind })
  return addRenv(search) || libraries.length > 0
}

/** Returns the library settings of R's start-up files, which may be private, and exports them. */
function rSettings(search: Search): Readonly<Record<string, string>> {
  const { home, shell } = search
  const startupText = (name: string): string =>
    textOf([shell.directory, home].map((one) => join(one, name)).find(exists) ?? '')
  const settings: Record<string, string> = {}
  const assignments = /^[ \t]*(R_LIBS(?:_USER)?)[ \t]*=[ \t]*["']?([^"'\n]*)/gm
  for (const [, name = '', value = ''] of startupText('.Renviron').matchAll(assignments)) {
    const own = value
      .trim()
      .replaceAll(`\${${name}}`, () => settings[name] ?? shell.env[name] ?? '')
    settings[name] = expanded(search, own)
  }
  const added = [...startupText('.Rprofile').matchAll(/^[ \t]*\.libPaths\((.*)/gm)]
    .flatMap(([, args = '']) => [...args.matchAll(/["']([~/][^"']*)["']/g)])
    .map(([, library = '']) => expanded(search, library))
  if (added.length > 0) {
    settings['R_LIBS'] = [...added, ...listOf(settings['R_LIBS'] ?? shell.env['R_LIBS'])].join(':')
  }
  Object.assign(search.variables, settings)
  return settings
}

/** Returns the values of R's `%` conversions that are known for this interpreter. */
function rBuild(program: string | undefined): Readonly<Record<string, string | undefined>> {
  if (program === undefined) return {}
  const prefix = dirname(dirname(realPathOf(program)))
  const description = ['lib/R', 'lib64/R', '.']
    .map((rHome) => textOf(join(prefix, rHome, 'library/stats/DESCRIPTION')))
    .join('')
  const [, full, minor, platform] = /^Built: R ((\d+\.\d+)\.\d+); ([^;]+);/m.exec(description) ?? []
  return { '%V': full, '%v': minor, '%p': platform }
}

/** Returns the directories that match; a conversion with an unknown value matches any text. */
function rDirectories(pattern: string, build: ReturnType<typeof rBuild>): readonly string[] {
  let found: readonly string[] = ['/']
  for (const part of pattern.split('/')) {
    const known = part.replaceAll(/%\w/g, (conversion) => build[conversion] ?? conversion)
    const [before = '', ...rest] = known.split(/%\w/)
    found = found.flatMap((directory) =>
      rest.length === 0
        ? [join(directory, known)]
        : entriesOf(directory).filter(
            (entry) => basename(entry).startsWith(before) && entry.endsWith(rest.at(-1) ?? ''),
          ),
    )
  }
  return found.filter(isDirectory)
}

/** The packages of an renv project are links into a cache, up to four levels below its library. */
function addRenv(search: Search): boolean {
  const project = search.shell.directory
  const library = join(project, 'renv/library')
  if (!isDirectory(library)) return false
  addDirectory(search, { path: library, kind: rLibraryKind })
  for (const name of ['.Rprofile', 'renv.lock', 'renv/activate.R', 'renv/settings.json']) {
    addPath(search, join(project, name))
  }
  let entries: readonly string[] = [library]
  for (let depth = 0; depth < 4; depth++) {
    entries = entries
      .filter((entry) => !exists(join(entry, 'DESCRIPTION')))
      .flatMap((entry) => entriesOf(entry))
    for (const target of entries.flatMap((entry) => linkChain(entry).slice(1))) {
      addPath(search, target)
    }
  }
  return true
}

function addJulia(search: Search, { path }: Interpreter): boolean {
  const { home, shell, request } = search
  if (path !== undefined && exists(join(dirname(realPathOf(path)), 'juliaup'))) {
    addObstacle(search, 'juliaup needs to write to its directory; run julia by its full path')
  }
  // Activating a conda environment that contains Julia puts a depot of that environment first.
  const prefix = shell.active.find((one) => path === join(one, 'bin/julia') && isCondaPrefix(one))
  const setting = prefix ? join(prefix, 'share/julia') : shell.env['JULIA_DEPOT_PATH']
  const entries = setting ? setting.split(':') : [join(home, '.julia'), '']
  // A leading empty entry stands for the user's depot, and any empty entry for Julia's own.
  if (entries[0] === '') entries.unshift(join(home, '.julia'))
  const depots = listOf(entries.join(':')).filter((one) => exists(one) && isOwn(search, one))
  for (const depot of depots) {
    // `servers` and `config` may contain credentials.
    const omitted = ['logs', 'clones', 'juliaup', 'servers', 'config']
    addDirectory(search, { path: depot, kind: 'Julia depot', omitted })
    for (const project of entriesOf(join(depot, 'environments'))) addDeveloped(search, project)
  }
  addDeveloped(search, shell.directory)
  const [first = ''] = listOf(entries[0])
  if (!depots.includes(first)) return false
  const inherited = request.inheritsEnvironment ? request.env['JULIA_DEPOT_PATH'] : undefined
  if (setting && setting !== inherited) {
    addObstacle(search, `Julia writes to the depot ${first}, which is read-only at other sites`)
  } else {
    // Julia writes logs and compiled code to its first depot.
    search.variables['JULIA_DEPOT_PATH'] = [join(home, '.julia-job'), ...entries].join(':')
  }
  return false
}

/** Adds the packages that a Julia project uses from their source directories. */
function addDeveloped(search: Search, project: string): void {
  if (!isFirstVisit(search, `Julia ${project}`)) return
  for (const [, path = ''] of textOf(join(project, 'Manifest.toml')).matchAll(/^path = "(.*)"/gm)) {
    if (path !== '.') addPath(search, resolve(project, path))
  }
}

function addPerl(search: Search): boolean {
  addOwnEntries(search, 'PERL5LIB')
  const path = join(search.home, 'perl5')
  // perlbrew keeps whole interpreters there, which are found when the job runs them.
  addDirectory(search, { path, kind: 'Perl library', omitted: ['perlbrew'] })
  return entriesOf(join(path, 'lib/perl5'), /-linux/).length > 0
}

function addJava(search: Search): boolean {
  addOwnEntries(search, 'CLASSPATH')
  return false
}
