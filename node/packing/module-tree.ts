// Finds the site's modulefiles, also those of a hierarchy, and the paths that they set. The site's
// own module system evaluates them, with `module show`, if no ordinary user can change them [TRUST-3].

import { basename, dirname } from 'node:path'
import { singleQuoted } from '../../protocol/base/shell-word.ts'
import { clock } from '../system/clock.ts'
import { fileVersion } from './file-version.ts'
import {
  checkCommand,
  runGuarded,
  withOwnAccount,
  type Refused,
} from './module-guard/guarded-shell.ts'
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
  /** A login has it, or reaches it through modules. */
  readonly isOfLogin: boolean
}

export interface SiteModule extends Directory {
  readonly name: string
  /** A real path. */
  readonly file: string
  readonly isEvaluated: boolean
  /** What has prevented its evaluation, if the guard did. */
  readonly refused?: Refused | undefined
  /** Unless it is evaluated, these are the absolute paths in its text. */
  readonly settings: readonly Setting[]
}

/** The settings of evaluated modulefiles, by their versions. */
export type Evaluations = Record<string, Evaluation & { readonly epochMs: number }>

interface Evaluation extends Pick<SiteModule, 'refused'> {
  readonly settings: readonly Setting[] | null
}

export interface TreeRequest {
  isWanted(module: Pick<SiteModule, 'name' | 'file'>): boolean
  /** Directories that a login shell may not have. */
  readonly directories?: readonly string[]
  /** The value of `data.module_maintainers`. */
  readonly maintainers?: readonly string[] | undefined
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
const checkedMax = 200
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
  const add = (path: string, place: Omit<Directory, 'directory'>): void => {
    const directory = path.startsWith('/') && realPathAt(path)
    if (directory && !found.has(directory)) found.set(directory, { ...place, directory })
  }
  for (const path of modulePath.split(':')) add(path, { parents: [], isOfLogin: true })
  const [modules, evaluations]: [SiteModule[], Evaluations] = [[], {}]
  const budget = { files: filesMax, evaluations: request.evaluationsMax ?? filesMax }
  function* places(): Generator<Directory> {
    yield* found.values()
    for (const path of request.directories ?? []) add(path, { parents: [], isOfLogin: false })
    for (const place of found.values()) if (!place.isOfLogin) yield place
  }
  for (const place of places()) {
    const { directory, parents, isOfLogin } = place
    for (const { name, file, version, text } of modulefilesIn(directory, '', budget)) {
      const isWanted = request.isWanted({ name, file }) || /MODULEPATH|module\s+use/.test(text)
      const key = `${directory}/${name} ${version} ${request.maintainers?.join() ?? ''}`
      if (isWanted && budget.evaluations-- > 0) {
        const [earlier, epochMs] = [request.earlier?.[key], clock.systemNow()]
        evaluations[key] =
          earlier && Math.abs(epochMs - earlier.epochMs) < evaluationMs
            ? earlier
            : { epochMs, ...(await evaluate(request, place, { name, file })) }
      }
      const { settings: shown, refused } = evaluations[key] ?? {}
      const settings = shown ?? settingsIn(text)
      modules.push({ ...place, name, file, settings, isEvaluated: !!shown, refused })
      for (const { variable, path } of shown || (refused && isOfLogin) ? settings : []) {
        if (variable === 'MODULEPATH') add(path, { parents: [...parents, name], isOfLogin })
      }
    }
  }
  return { system, directories: [...found.keys()], modules, evaluations }
}

/** Returns what the guard would refuse, judging by one modulefile for each set of owners and modes. */
export async function refusedModules(
  request: Pick<TreeRequest, 'profile' | 'maintainers'>,
  modules: readonly SiteModule[],
): Promise<readonly Refused[]> {
  const accessOf = (path: string): string => {
    const status = entryAt(path)
    return `${status?.uid} ${status?.gid} ${status?.mode}`
  }
  const samples = new Map(
    modules.map(({ directory, file }) => [
      `${directory} ${accessOf(file)} ${accessOf(dirname(file))}`,
      file,
    ]),
  )
  return (await shell(request, checkCommand([...samples.values()].slice(0, checkedMax)))).refused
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
async function evaluate(
  request: TreeRequest,
  { directory, parents }: Directory,
  { name, file }: Pick<SiteModule, 'name' | 'file'>,
): Promise<Evaluation> {
  const { code, stdout, refused } = await shell(
    request,
    `${checkCommand([file])} || exit
${parents.map((one) => `module load ${singleQuoted(one)} >/dev/null 2>&1`).join('\n')}
export MODULEPATH=${singleQuoted(directory)}:$MODULEPATH LMOD_PAGER=none LMOD_IGNORE_CACHE=1
set -- ${singleQuoted(name)}
shown=$(module show "$1" 2>&1) && case $shown in *' load '* | *'load('* | *depends[-_]on* | *prereq*) false ;; esac || {
  module load "$1" >/dev/null 2>&1
  shown=$(module show "$1" 2>&1)
} && printf %s "$shown"`,
  )
  return code === 0 ? { settings: settingsIn(stdout) } : { settings: null, refused: refused.at(-1) }
}

function shell(
  { profile = '/etc/profile', maintainers }: Pick<TreeRequest, 'profile' | 'maintainers'>,
  commands: string,
) {
  const script = `. ${singleQuoted(profile)} >/dev/null 2>&1\nset +eu\n${commands}`
  const options = { timeoutMs: 120_000, env, cwd: '/' }
  return runGuarded(script, { ...options, maintainers: withOwnAccount(maintainers) })
}
