// Follows the commands of conda, mamba and micromamba, and resolves environment names as they do.

import { basename, dirname, join, resolve } from 'node:path'
import { quotedWord } from '../../../protocol/base/shell-word.ts'
import { systemDirectories } from '../../../protocol/rules/jobs/roots.ts'
import { exists, isExecutable, realPathOf, textOf } from './file-lookup.ts'
import { isCondaPrefix } from './installation-above.ts'
import { addInstallation, installationOf, isCondaBase } from './installations.ts'
import {
  addObstacle,
  addPath,
  addReadOnlyObstacle,
  expanded,
  fromOperand,
  isCreated,
  isFound,
  isFromModule,
  listOf,
  optionValue,
  programPath,
  type Search,
} from './search.ts'
import type { Startup } from './startup-file.ts'

export interface CondaSearch extends Search {
  readonly startup: Startup
}

export const condaTools = /^(conda|mamba|micromamba)$/

const valuedOptions = /^(-n|--name|-p|--prefix|-r|--root-prefix|--cwd|-e|--env|--rc-file)$/
const changesPackages = /^(install|update|upgrade|remove|uninstall)$/
const initialization = /\/etc\/profile\.d\/conda\.sh|\/bin\/conda['" ]+shell\./
const usualBases = ['miniforge3', 'miniconda3', 'anaconda3', 'mambaforge']

/** Follows a command. `run` receives the command that `conda run` starts in its environment. */
export function followConda(
  search: CondaSearch,
  [program = '', ...args]: readonly string[],
  run: (words: readonly string[]) => void,
): void {
  const { shell } = search
  const tool = basename(program)
  const words = fromOperand(args, valuedOptions)
  const [action = '', ...rest] = words[0] === 'env' ? words.slice(1) : words
  const root = optionValue(args, '-r', '--root-prefix')
  if (tool === 'micromamba' && root?.startsWith('/')) shell.env['MAMBA_ROOT_PREFIX'] = root
  addTool(search, program)
  if (action.startsWith('shell')) {
    shell.functions.add(tool)
    if (tool === 'conda' && rest.includes('hook')) activateBaseByDefault(search)
  } else if (action === 'activate' || action === 'deactivate') {
    // A module may define the function, but its replacement at the host may not.
    if (!shell.functions.has(tool)) search.needsShellSetup = true
    if (action === 'deactivate') shell.active = shell.active.slice(1)
    else activate(search, { tool, name: fromOperand(rest)[0] ?? 'base' })
  } else if (action === 'run') {
    const command = fromOperand(rest, valuedOptions)
    const name = targetOf(search, args.slice(0, args.length - command.length))
    const before = shell.active
    if (name !== undefined) activate(search, { tool, name })
    run(command)
    shell.active = before
  } else if (action === 'create') {
    const name = targetOf(search, args) ?? nameInFile(search, args)
    // An environment in conda's own directories does not return from a host.
    const replaced = name && !name.includes('/') && environmentPath(search, { tool, name })
    if (replaced) addReadOnlyObstacle(search, replaced)
    if (name !== undefined) search.created.add(name)
    const cloned = optionValue(args, '--clone')
    if (cloned !== undefined) addObstacle(search, `cloning ${cloned} needs conda's package cache`)
  } else if (changesPackages.test(action)) {
    const name =
      targetOf(search, args) ?? (words[0] === 'env' ? nameInFile(search, args) : undefined)
    const path =
      name === undefined
        ? (shell.active[0] ?? condaBase(search))
        : environmentPath(search, { tool, name })
    if (path && !isCreated(search, path)) addReadOnlyObstacle(search, path)
  }
}

/** Activates an environment, given by name or path. */
export function activate(
  search: CondaSearch,
  target: { readonly tool: string; readonly name: string },
): void {
  const { shell } = search
  const { name } = target
  const path = environmentPath(search, target)
  shell.active = [path ?? '', ...shell.active]
  if (path === undefined) {
    if (search.created.has(name)) return
    if (name.includes('*')) {
      addObstacle(search, 'the name of the conda environment is not known before the job runs')
    } else if (!shell.hasModules) {
      addObstacle(search, `the conda environment ${name} was not found`)
    }
  } else if (name.includes('/') || shell.base !== undefined || !isFromModule(search, path)) {
    addInstallation(search, path, isCondaBase(path))
  }
}

/** Follows `source` of a script of the conda base at `base`. */
export function selectBase(search: CondaSearch, base: string): void {
  search.shell.base = base
  search.shell.functions.add('conda')
  addBase(search, base)
}

/** Follows `source` of an installed script, which the scan does not read, if it initializes conda. */
export function followSetupScript(search: CondaSearch, path: string): void {
  if (systemDirectories.test(path) || search.scan.scripts.some(({ file }) => file === path)) return
  const text = textOf(path).replaceAll(/(^|[ \t])#.*/gm, '')
  const end = text.search(initialization)
  if (end < 0) return
  const named = text
    .slice(0, end)
    .split(/[\s"'(=]/)
    .at(-1)!
  // A script that computes the path usually belongs to that base.
  const base = named.startsWith('/') ? resolve(named) : installationOf(search, path)
  if (base === undefined || !isCondaBase(base)) return
  selectBase(search, base)
  for (const [, name] of text.matchAll(/^[ \t]*conda activate\b[ \t"']*([^\s"';]*)/gm)) {
    activate(search, { tool: 'conda', name: name!.replace(/\$.*/, '*') || 'base' })
  }
}

/** Adds the program of conda, mamba or micromamba, and the lines that define its shell function. */
export function addTool(search: CondaSearch, program: string): void {
  const { shell, startup, request } = search
  const tool = basename(program)
  const found = programPath(search, program)
  if (tool === 'micromamba') {
    const path = [found, request.env['MAMBA_EXE'], startup.locations['MAMBA_EXE']].find(
      (one) => one !== undefined && basename(one) === tool && isExecutable(one),
    )
    if (path !== undefined && !isFromModule(search, path)) addMicromamba(search, path)
    else if (!shell.hasModules) addObstacle(search, 'micromamba was not found')
    if (found === undefined) search.needsShellSetup = true
    return
  }
  const prefix = found && dirname(dirname(found))
  if (program.includes('/') && prefix && isCondaPrefix(prefix)) shell.base = prefix
  const base = condaBase(search)
  if (base !== undefined) {
    addBase(search, base)
    if (found === undefined && !shell.functions.has('conda')) search.needsShellSetup = true
    const hasScript = exists(join(base, 'etc/profile.d/mamba.sh'))
    if (tool === 'mamba' && hasScript) search.setup.add(mambaSetup(base))
  } else if (shell.hasModules) return
  else if (found !== undefined && systemDirectories.test(found)) search.systemPrograms.add(tool)
  else if (!isCreated(search, shell.base ?? '')) addObstacle(search, `${tool} was not found`)
}

/** conda's hook activates the base unless `~/.condarc` disables that. */
export function activatesBase(search: Search): boolean {
  return !/^auto_activate(_base)?: *["']?(false|no|off)/im.test(configuration(search))
}

/** Returns undefined if there is no base, or if it is left to a module of the host. */
export function condaBase(search: CondaSearch): string | undefined {
  const { shell, request, home, startup } = search
  if (shell.base !== undefined) return isCondaPrefix(shell.base) ? shell.base : undefined
  const prefixOf = (program: string | undefined): string | undefined =>
    program && dirname(dirname(program))
  const found = programPath(search, 'conda') ?? programPath(search, 'mamba')
  const base = [
    prefixOf(shell.env['CONDA_EXE']),
    prefixOf(found),
    prefixOf(found && realPathOf(found)),
    startup.base,
    prefixOf(request.env['CONDA_EXE']),
    ...(shell.hasModules ? [] : usualBases.map((name) => join(home, name))),
  ].find((one) => one && isCondaPrefix(one))
  return base === undefined || isFromModule(search, base) ? undefined : base
}

function addBase(search: Search, base: string): void {
  addInstallation(search, base, true)
  const script = join(base, 'etc/profile.d/conda.sh')
  if (exists(script) && isFound(search, script)) search.setup.add(`. ${quotedWord(script)}`)
}

/** Version 2 of mamba has a hook, and its script warns unless the root prefix is set. */
function mambaSetup(base: string): string {
  const script = join(base, 'etc/profile.d/mamba.sh')
  const root = textOf(script).includes('MAMBA_ROOT_PREFIX')
    ? `export MAMBA_ROOT_PREFIX=${quotedWord(base)}\n`
    : ''
  return `${root}. ${quotedWord(script)}`
}

function addMicromamba(search: CondaSearch, path: string): void {
  addPath(search, path)
  if (systemDirectories.test(path)) search.systemPrograms.add('micromamba')
  else search.programs.add(path)
  const root = mambaRoot(search)
  search.variables['MAMBA_ROOT_PREFIX'] ??= root
  search.setup.add(`eval "$(${quotedWord(path)} shell hook --shell bash)"`)
}

function mambaRoot({ shell, startup, request, home }: CondaSearch): string {
  const set = [shell.env, startup.locations, request.env].map((one) => one['MAMBA_ROOT_PREFIX'])
  const usual = [join(home, 'micromamba'), join(home, '.local/share/mamba')]
  return listOf(set.join(':'))[0] ?? usual.find(exists) ?? join(home, 'micromamba')
}

function activateBaseByDefault(search: CondaSearch): void {
  const base = condaBase(search)
  if (!activatesBase(search)) search.variables['CONDA_AUTO_ACTIVATE_BASE'] = 'false'
  else if (base !== undefined) search.shell.active = [base, ...search.shell.active]
}

/** Returns the path of an existing environment, or of one that the script creates at a path. */
export function environmentPath(
  search: CondaSearch,
  { tool, name }: { readonly tool: string; readonly name: string },
): string | undefined {
  const { shell, home, startup, request } = search
  if (name.includes('/')) {
    const path = resolve(shell.directory, expanded(search, name))
    return isCondaPrefix(path) || isCreated(search, path) ? path : undefined
  }
  if (search.created.has(name)) return undefined
  const root = tool === 'micromamba' ? mambaRoot(search) : condaBase(search)
  if (name === 'base' || name === 'root') return root && exists(root) ? root : undefined
  const set = listOf(shell.env['CONDA_ENVS_PATH'] ?? shell.env['CONDA_ENVS_DIRS'])
  const defaults = [
    ...(root === undefined ? [] : [join(root, 'envs')]),
    ...(tool === 'micromamba' ? [] : [join(home, '.conda/envs')]),
  ]
  const registered = textOf(join(home, '.conda/environments.txt'))
    .split('\n')
    .filter((line) => line.startsWith('/') && basename(line) === name)
  const directory = [
    ...set,
    ...listOf(startup.locations['CONDA_ENVS_PATH']),
    ...configuredDirectories(search, root),
    ...defaults,
    ...listOf(request.env['CONDA_ENVS_PATH']),
    join(mambaRoot(search), 'envs'),
    join(home, '.conda/envs'),
    ...registered.map((path) => dirname(path)),
  ].find((one) => isCondaPrefix(join(one, name)))
  if (directory === undefined) return undefined
  const path = join(directory, name)
  if (![...set, ...defaults].includes(directory) && !isFromModule(search, path)) {
    // conda rejects an environment that has both names of this variable.
    const variable = shell.env['CONDA_ENVS_DIRS'] ? 'CONDA_ENVS_DIRS' : 'CONDA_ENVS_PATH'
    shell.env[variable] = search.variables[variable] = [...set, directory].join(':')
  }
  return path
}

function configuration({ home, request }: Search, root?: string): string {
  const own = [
    '.condarc',
    '.mambarc',
    '.conda/.condarc',
    '.conda/condarc',
    '.config/conda/.condarc',
  ]
  return [
    ...listOf(request.env['CONDARC']),
    ...own.map((name) => join(home, name)),
    ...(root === undefined ? [] : [join(root, '.condarc')]),
    '/etc/conda/.condarc',
  ]
    .map((path) => textOf(path))
    .join('\n')
}

/** Reads the YAML list `envs_dirs`, in block or flow style. */
function configuredDirectories(search: Search, root: string | undefined): readonly string[] {
  const text = configuration(search, root).replaceAll(/(^|[ \t])#.*/gm, '')
  const lists = /^envs_(?:dirs|path):[ \t]*(?:\[([^\]]*)\]|((?:\r?\n(?:[ \t-].*)?)*))/gm
  return [...text.matchAll(lists)]
    .flatMap(([, flow, block = '']) => flow?.split(',') ?? block.split(/\n[ \t]*-/))
    .flatMap((item) => listOf(expanded(search, item.trim().replaceAll(/^["']|["']$/g, ''))))
}

/** Returns the name or absolute path that the options of a command select. */
function targetOf({ shell }: Search, args: readonly string[]): string | undefined {
  const prefix = optionValue(args, '-p', '--prefix')
  return prefix === undefined ? optionValue(args, '-n', '--name') : resolve(shell.directory, prefix)
}

function nameInFile({ shell }: Search, args: readonly string[]): string | undefined {
  const file = resolve(shell.directory, optionValue(args, '-f', '--file') ?? 'environment.yml')
  return /^name: *["']?([^\s"']+)/m.exec(textOf(file))?.[1]
}
