// Finds the site's modulefiles, also those of a hierarchy, and the paths that they set. The site's
// own module system evaluates them, with `module show`.

import { basename, dirname } from 'node:path'
import { singleQuoted } from '../../protocol/base/shell-word.ts'
import { ancestorsOf } from '../../protocol/rules/jobs/roots.ts'
import { run } from '../scheduler/processes/exec.ts'
import { clock } from '../system/clock.ts'
import { fileVersion } from './file-version.ts'
import { isModulefile } from './modulefiles.ts'
import { entryAt, namesIn, realPathAt, textAt } from './site-files.ts'

export interface Setting {
  readonly variable: string
  readonly path: string
}

interface Directory {
  readonly directory: string
  /** The modules that make it available. */
  readonly parents: readonly string[]
}

export interface SiteModule extends Directory {
  readonly name: string
  /** A real path. */
  readonly file: string
  readonly isEvaluated: boolean
  /** Unless it is evaluated, these are the absolute paths in its text. */
  readonly settings: readonly Setting[]
}

/** The settings of evaluated modulefiles, by their versions. */
export type Evaluations = Record<
  string,
  { readonly epochMs: number; readonly settings: readonly Setting[] | null }
>

export interface TreeRequest {
  isWanted(module: Pick<SiteModule, 'name' | 'file'>): boolean
  /** Directories that a login shell may not have. */
  readonly directories?: readonly string[]
  readonly evaluationsMax?: number
  readonly earlier?: Evaluations | undefined
  /** Replaces /etc/profile in tests. */
  readonly profile?: string | undefined
}

export interface ModuleTree {
  /** The directory of the module system, or ''. */
  readonly system: string
  readonly directories: readonly string[]
  readonly modules: readonly SiteModule[]
  readonly evaluations: Evaluations
}

const filesMax = 200_000
const depthMax = 8
const textBytesMax = 64 * 1024
/** A modulefile may include another file, whose version is unknown. */
const evaluationMs = 3_600_000
const env = { PATH: '/usr/local/bin:/usr/bin:/bin', HOME: '/dev/null/home', USER: 'nobody' }

/** @throws if the shell does not finish, or the trees are too large */
export async function readModuleTree(request: TreeRequest): Promise<ModuleTree> {
  const login = await shell(request, String.raw`printf '%s\0' "$MODULEPATH" "$MODULESHOME"`)
  if (login.code !== 0 || !login.stdout.endsWith('\0'))
    throw new Error('the login shell exited early')
  const [modulePath = '', system = ''] = login.stdout.split('\0')
  const found = new Map<string, Directory>()
  const add = (path: string, parents: readonly string[]): void => {
    const directory = path.startsWith('/') && realPathAt(path)
    if (directory && !found.has(directory)) found.set(directory, { directory, parents })
  }
  for (const path of modulePath.split(':')) add(path, [])
  const owners = new Set([0, process.getuid!(), ...Array.from(found.keys(), ownerOf)])
  const [modules, evaluations]: [SiteModule[], Evaluations] = [[], {}]
  const budget = { files: filesMax, evaluations: request.evaluationsMax ?? filesMax }
  function* places(): Generator<Directory & { readonly isTrusted: boolean }> {
    for (const place of found.values()) yield { ...place, isTrusted: true }
    const ofLogin = new Set(found.values())
    for (const path of request.directories ?? []) add(path, [])
    // Users may maintain these, and their code must not run under this account.
    for (const place of found.values())
      if (!ofLogin.has(place)) yield { ...place, isTrusted: isControlled(place.directory, owners) }
  }
  for (const { isTrusted, ...place } of places()) {
    for (const { name, file, version, text } of modulefilesIn(place.directory, '', budget)) {
      const isWanted = request.isWanted({ name, file }) || /MODULEPATH|module\s+use/.test(text)
      const key = `${place.directory}/${name} ${version}`
      if (isWanted && isTrusted && budget.evaluations-- > 0) {
        const [earlier, epochMs] = [request.earlier?.[key], clock.systemNow()]
        evaluations[key] =
          earlier && Math.abs(epochMs - earlier.epochMs) < evaluationMs
            ? earlier
            : { epochMs, settings: await evaluate(request, place, name) }
      }
      const shown = evaluations[key]?.settings
      const settings = shown ?? settingsIn(text)
      modules.push({ ...place, name, file, settings, isEvaluated: !!shown })
      for (const { variable, path } of shown ?? []) {
        if (variable === 'MODULEPATH') add(path, [...place.parents, name])
      }
    }
  }
  return { system, directories: [...found.keys()], modules, evaluations }
}

/** Returns the absolute paths in a modulefile, or in the output of `module show`. */
export function settingsIn(text: string): Setting[] {
  return text.split('\n').flatMap((line) => {
    const [, command, name = ''] =
      /^\s*((?:set|push)env|(?:pre|ap)pend[-_]path|set[-_]\w+|set|local|module(?=\s+use))\b\W*(\w+)/.exec(
        line,
      ) ?? []
    if (command === undefined) return []
    const variable = command === 'module' ? 'MODULEPATH' : name
    const paths = line.match(/(?<=[\s"'{:=])\/[\w.+@~-][\w.+@~/-]*(?=[\s"'}:;]|$)/g) ?? []
    return paths.map((path) => ({ variable, path }))
  })
}

/** Returns the installation that has this file or directory, judging by its name. */
export function prefixOf(path: string): string {
  const inner =
    /(?<=.\/[^/]+)\/(s?bin|condabin|lib(32|64|exec)?|include|man|share\/(man|info|aclocal|pkgconfig))(\/|$)/.exec(
      path,
    )
  if (inner) return path.slice(0, inner.index)
  return ['share', 'etc'].includes(basename(path)) ? dirname(path) : path
}

function* modulefilesIn(
  directory: string,
  prefix: string,
  budget: { files: number },
): Generator<{ name: string; file: string; version: string; text: string }> {
  for (const entry of namesIn(directory).filter((one) => one !== '.git')) {
    if (--budget.files < 0) throw new Error(`the module trees have more than ${filesMax} files`)
    const file = realPathAt(`${directory}/${entry}`)
    const status = file === undefined ? undefined : entryAt(file)
    if (file === undefined || !status) continue
    if (status.isDirectory() && prefix.split('/').length < depthMax)
      yield* modulefilesIn(file, `${prefix}${entry}/`, budget)
    if (!status.isFile() || (entry === 'default' && basename(file) !== entry)) continue
    const text = textAt(file, textBytesMax)
    if (!isModulefile(file, text)) continue
    yield {
      name: prefix + entry.replace(/\.lua$/, ''),
      file,
      version: fileVersion(status),
      text: text ?? '',
    }
  }
}

/** A modulefile may read the variables of its dependencies, which only loading it sets. */
async function evaluate(request: TreeRequest, { directory, parents }: Directory, name: string) {
  const { code, stdout } = await shell(
    request,
    `${parents.map((one) => `module load ${singleQuoted(one)} >/dev/null 2>&1`).join('\n')}
export MODULEPATH=${singleQuoted(directory)}:$MODULEPATH LMOD_PAGER=none LMOD_IGNORE_CACHE=1
set -- ${singleQuoted(name)}
shown=$(module show "$1" 2>&1) && case $shown in *' load '* | *'load('* | *depends[-_]on* | *prereq*) false ;; esac || {
  module load "$1" >/dev/null 2>&1
  shown=$(module show "$1" 2>&1)
} && printf %s "$shown"`,
  )
  return code === 0 ? settingsIn(stdout) : null
}

function shell({ profile = '/etc/profile' }: TreeRequest, commands: string) {
  const script = `. ${singleQuoted(profile)} >/dev/null 2>&1\nset +eu\n${commands}`
  return run(['bash', '--noprofile', '--norc', '-c', script], { timeoutMs: 120_000, env, cwd: '/' })
}

/** Returns whether only these accounts can change the tree. */
function isControlled(top: string, owners: ReadonlySet<number>): boolean {
  const isSafe = (path: string, isAbove: boolean): boolean => {
    const status = entryAt(path || '/')
    if (!status || !owners.has(Number(status.uid))) return false
    if (status.isSymbolicLink() || (isAbove && status.mode & 0o1000n)) return true
    const names = status.isDirectory() && !isAbove ? namesIn(path) : []
    return !(status.mode & 0o022n) && names.every((name) => isSafe(`${path}/${name}`, false))
  }
  return ancestorsOf(top).every((one) => isSafe(one, true)) && isSafe(top, false)
}

function ownerOf(path: string): number {
  return Number(entryAt(path)?.uid ?? -1)
}
