// Finds the software that a job uses at its home: environments, interpreters, packages and shared
// libraries. It follows the scanned commands in order, tracking PATH and the active environment.
// It only reads files, and runs nothing.

import { basename, dirname, join, resolve } from 'node:path'
import { quotedWord } from '../../../protocol/base/shell-word.ts'
import { isInside, systemDirectories } from '../../../protocol/rules/jobs/roots.ts'
import type { NamedPath, Scan } from '../../../protocol/scripts/shell/scan-result.ts'
import {
  activate,
  activatesBase,
  addTool,
  condaTools,
  environmentPath,
  followConda,
  followSetupScript,
  selectBase,
  type CondaSearch,
} from './conda.ts'
import { entriesOf, exists, isExecutable } from './file-lookup.ts'
import type { FoundSoftware, SoftwareRequest } from './found-software.ts'
import { isCondaPrefix, isEnvironment, isVenv } from './installation-above.ts'
import { addFile, addInstallation, installationOf, isCondaBase } from './installations.ts'
import { applySentModules } from './loaded-modules.ts'
import { followPackageChanges } from './package-changes.ts'
import { addInterpreter, addProgram } from './programs.ts'
import { followProjectTool, isProjectTool } from './project-tools.ts'
import {
  addDirectory,
  addObstacle,
  addPath,
  fromOperand,
  isCreated,
  isFirstVisit,
  isFound,
  isFromModule,
  listOf,
  programPath,
  schedulerCommands,
  sendsPath,
  startSearch,
  type Search,
} from './search.ts'
import { applyAssignments, isStartupFile, readStartup } from './startup-file.ts'

/** The shell runs these itself, although programs of the same names may exist. */
const builtins =
  /^(\[|cd|command|echo|false|kill|printf|pwd|read|test|true|type|ulimit|umask|wait)$/
const loginShell = /^#!.*sh([ \t]+-\w+)*[ \t]+(-[a-z]*l|--login)/
const containerRuntimes = /^(singularity|apptainer|shifter|ch-run)$/
const siteRuntimes = /^(shifter|sarus|enroot|docker|podman(-hpc)?)$/

export function findSoftware(scan: Scan, request: SoftwareRequest): FoundSoftware {
  const started = startSearch(scan, request)
  const search: CondaSearch = { ...started, startup: readStartup(started) }
  const { shell } = search
  applyAssignments(search)
  if (request.inheritsEnvironment) addActiveEnvironments(search)
  else applySentModules(search)
  // The host's /etc/profile may reset PATH, which the user's own profile would then extend.
  if (!request.inheritsEnvironment || loginShell.test(request.script ?? '')) applyStartup(search)
  const searched = scan.paths.filter(({ use }) => use === 'search')
  shell.path = [...searched.map(({ path }) => path).toReversed(), ...shell.path]
  addInterpreter(search, request.script ?? '')
  followCommands(search)
  for (const named of scan.paths) followPath(search, named)
  shell.origin = undefined
  finishSetup(search)
  return resultOf(search)
}

function addActiveEnvironments(search: Search): void {
  const { shell } = search
  for (const name of ['CONDA_PREFIX', 'VIRTUAL_ENV']) {
    const [path] = listOf(shell.env[name])
    if (path === undefined || !isEnvironment(path)) continue
    // Many users always have the base active. It is added if the job runs one of its programs.
    if (!isCondaBase(path)) addInstallation(search, path)
    if (!shell.path.includes(join(path, 'bin'))) shell.active = [path, ...shell.active]
  }
}

/** Applies what the start-up files do to PATH. */
function applyStartup(search: CondaSearch): void {
  const { shell, startup, request } = search
  if (!isFirstVisit(search, 'startup')) return
  shell.path = [...startup.prepended, ...shell.path, ...startup.appended]
  if (request.inheritsEnvironment) return
  const { base, hasHook, activated } = startup
  if (base !== undefined && hasHook && activatesBase(search)) {
    shell.path = [...startup.late, join(base, 'bin'), ...shell.path]
  }
  if (activated && environmentPath(search, activated) !== undefined) {
    addTool(search, activated.tool === 'source' ? 'conda' : activated.tool)
    activate(search, activated)
  }
}

/** Repeats the part of a login that the job uses, if it does not read the files itself. */
function finishSetup(search: CondaSearch): void {
  const { startup, setup, request } = search
  if (request.inheritsEnvironment || loginShell.test(request.script ?? '')) return
  const isUsed = (entry: string): boolean =>
    isFound(search, entry) || [...search.paths].some((path) => dirname(path) === entry)
  const { base, hasHook, activated } = startup
  const hasBase = base && hasHook && activatesBase(search) && isFound(search, base)
  if (hasBase) selectBase(search, base)
  const path = activated ? environmentPath(search, activated) : undefined
  const tool = activated?.tool === 'micromamba' ? 'micromamba' : 'conda'
  const exported = (before: readonly string[], after: readonly string[] = []): string[] => {
    const words = (entries: readonly string[]): string[] => entries.filter(isUsed).map(quotedWord)
    const entries = new Set([...words(before), '"$PATH"', ...words(after)])
    return entries.size > 1 ? [`export PATH=${[...entries].join(':')}`] : []
  }
  const early = startup.prepended.filter((entry) => !startup.late.includes(entry))
  const lines = [
    ...exported(early, startup.appended),
    ...(hasBase ? ['conda activate base'] : []),
    ...exported(startup.late),
    ...(path === undefined ? [] : [`${tool} activate ${quotedWord(path)}`]),
  ]
  for (const line of lines) setup.add(line)
  if (lines.length > 0) search.needsShellSetup = true
}

function followCommands(search: CondaSearch): void {
  const { scan, shell, request } = search
  let outer: { words: readonly string[]; active: readonly string[] | undefined } | undefined
  for (const { words, directory, file, line } of scan.commands) {
    // The scan also lists the command that `conda run` or a container runtime starts.
    const isSameLine = shell.origin?.file === file && shell.origin.line === line
    shell.origin = { file, line }
    shell.directory = directory ?? request.directory
    if (!outer || !isSameLine || !endsWithWords(outer.words, words)) {
      const current: typeof outer = { words, active: undefined }
      follow(search, words, (command) => {
        current.active = shell.active
        follow(search, command, () => undefined)
      })
      outer = current
    } else if (!containerRuntimes.test(basename(outer.words[0] ?? ''))) {
      const before = shell.active
      shell.active = outer.active ?? before
      follow(search, words, () => undefined)
      shell.active = before
    }
  }
}

function endsWithWords(all: readonly string[], last: readonly string[]): boolean {
  const start = all.length - last.length
  return start > 0 && last.every((word, at) => word === all[start + at])
}

/** @param run receives a command that this one starts, while its environment is active */
function follow(
  search: CondaSearch,
  words: readonly string[],
  run: (words: readonly string[]) => void,
): void {
  const { shell } = search
  const [program = '', ...args] = words
  const name = basename(program)
  if (program === '' || builtins.test(program) || program.includes('*')) return
  // [CHILD-1] The host provides it. A copy of the launcher would hide the host's installation.
  if (name === 'gridnode' || schedulerCommands.test(program)) return
  if (program === 'source' || program === '.') followSource(search, args)
  else if (program === 'deactivate') shell.active = shell.active.slice(1)
  else if (program === 'workon' || program === 'mkvirtualenv') followWrapper(search, words)
  else if (program === 'module' || program === 'ml') {
    if (search.request.sentModules) applySentModules(search)
    else shell.hasModules ||= loadsModule(words)
  } else if (condaTools.test(name)) followConda(search, words, run)
  else {
    if (search.request.sentModules && siteRuntimes.test(name))
      addObstacle(search, `${name} needs the images and privileges that it has at this site`)
    // No call shows that a host lacks the account, and an ACL does not travel [HOST-12].
    if (name === 'setfacl') addObstacle(search, 'setfacl names the accounts of this site')
    addProgram(search, program)
    followPackageChanges(search, words)
    if (isProjectTool(name)) followProjectTool(search, words, run)
    if (name === 'nextflow') followNextflow(search, args)
  }
}

function loadsModule([program, ...args]: readonly string[]): boolean {
  const [action = ''] = fromOperand(args)
  if (/^(load|add|try-load|swap|switch|restore)$/.test(action)) return true
  return program === 'ml' && !/^(|purge|list|unload|av|avail|spider|use|reset|show)$/.test(action)
}

function followSource(search: CondaSearch, [file = '', ...args]: readonly string[]): void {
  const { shell } = search
  const path = resolve(shell.directory, file)
  const [name = 'base'] = fromOperand(args)
  const prefix = dirname(dirname(path))
  const [, base, tool] = /^(.*)\/etc\/profile\.d\/(conda|mamba|micromamba)\.sh$/.exec(path) ?? []
  if (isStartupFile(path, search.home)) {
    applyStartup(search)
    // The script gets what that file defines, and nothing in its place.
    for (const one of ['conda', 'mamba', 'micromamba', 'workon']) shell.functions.add(one)
  } else if (base !== undefined && tool !== undefined) {
    shell.functions.add(tool)
    // A path that the script computes, as from `conda info`, leads to the host's module there.
    if (isFromModule(search, base) && /conda|CONDA/.test(substitutionIn(search))) return
    if (isCondaPrefix(base)) selectBase(search, base)
    // The usual unknown part is `$(conda info --base)`.
    else if (file.includes('*')) addTool(search, tool)
    else if (!exists(path) && !shell.hasModules) addObstacle(search, `${path} does not exist`)
    if (tool !== 'conda' && !isCondaPrefix(base)) addFile(search, path)
  } else if (file === 'activate' && !exists(path)) {
    addTool(search, 'conda')
    activate(search, { tool: 'conda', name })
    shell.functions.add('conda')
  } else if (basename(path).startsWith('virtualenvwrapper')) {
    shell.functions.add('workon')
    addFile(search, programPath(search, file) ?? path)
  } else if (/\/bin\/activate(\.\w+)?$/.test(path)) {
    if (isCondaPrefix(prefix) && !isVenv(prefix)) {
      selectBase(search, prefix)
      activate(search, { tool: 'conda', name })
    } else if (file.includes('*') && /conda|CONDA_EXE/.test(substitutionIn(search))) {
      // Nextflow takes the base from `conda info`.
      addTool(search, 'conda')
      activate(search, { tool: 'conda', name })
      shell.functions.add('conda')
    } else activateVenv(search, prefix)
  } else followSetupScript(search, path)
}

/** Returns the command substitution or variable with which the current line starts a path. */
function substitutionIn({ scan, shell: { origin } }: Search): string {
  const lines = scan.scripts.find(({ file }) => file === origin?.file)?.lines
  const text = lines?.find(({ line }) => line === origin?.line)?.text ?? ''
  return /\$\([^)]*|`[^`]*|\$\{?CONDA_(EXE|PREFIX)/.exec(text)?.[0] ?? ''
}

function activateVenv(search: Search, path: string): void {
  const { shell } = search
  const isKnown = exists(path) || isCreated(search, path)
  shell.active = [isKnown ? path : '', ...shell.active]
  if (isVenv(path)) addInstallation(search, path)
  else if (isKnown) addFile(search, join(path, 'bin/activate'))
  else if (!path.includes('*')) {
    // The script may unpack or copy an environment.
    const isWritten = search.scan.paths.some(
      (one) => one.use === 'write' && (isInside(path, one.path) || isInside(one.path, path)),
    )
    if (!isWritten) addObstacle(search, `the virtual environment ${path} was not found`)
  } else if (!shell.hasModules) {
    addObstacle(search, 'the path of the virtual environment is not known before the job runs')
  }
}

/** Follows a command of virtualenvwrapper. */
function followWrapper(search: CondaSearch, [program, ...args]: readonly string[]): void {
  const { shell, startup, request, home } = search
  const [name] = fromOperand(args, /^-[pair]$/)
  if (name === undefined) return
  const set = [shell.env, startup.locations, request.env].map((one) => one['WORKON_HOME'])
  const directory = listOf(set.join(':'))[0] ?? join(home, '.virtualenvs')
  if (program === 'mkvirtualenv') search.created.add(join(directory, name))
  activateVenv(search, join(directory, name))
  search.setup.add(`workon() { . ${quotedWord(directory)}/"$1"/bin/activate; }`)
  if (!shell.functions.has('workon')) search.needsShellSetup = true
}

function followNextflow(search: Search, args: readonly string[]): void {
  const { env } = search.shell
  const root = listOf(env['NXF_HOME'])[0] ?? join(search.home, '.nextflow')
  const assets = listOf(env['NXF_ASSETS'])[0] ?? join(root, 'assets')
  addProgram(search, 'java')
  // Without these the launcher downloads them, which compute nodes often cannot do.
  for (const path of entriesOf(root, /^(framework|plugins)$/)) {
    for (const version of entriesOf(path)) addPath(search, version)
  }
  for (const word of args.includes('run') ? args : []) {
    const name = /^(?:https:\/\/[^/]+\/)?(\w[\w.-]*(?:\/\w[\w.-]*?)?)(?:\.git)?$/.exec(word)?.[1]
    if (name === undefined) continue
    const path = join(assets, name.includes('/') ? name : `nextflow-io/${name}`)
    addDirectory(search, { path, kind: 'Nextflow pipeline' })
  }
}

/** Adds the installations of the paths that are run, sourced or searched other than as commands. */
function followPath(search: Search, named: NamedPath): void {
  const { path, use, isGuess, file, line } = named
  if ((use !== 'run' && use !== 'search') || systemDirectories.test(path) || !exists(path)) return
  search.shell.origin = { file, line }
  const commands = search.scan.commands.filter((one) => one.file === file && one.line === line)
  // The scan looks names up in the submitter's PATH, which an activation or a module may change.
  if (use === 'run' && commands.some(({ words }) => isNamedBy(words, basename(path)))) return
  const isOnPath = listOf(search.request.env['PATH']).includes(dirname(path))
  if (use === 'run' && isOnPath && isFromModule(search, path)) return
  if (installationOf(search, path) !== undefined && !isFound(search, path)) addFile(search, path)
  if (use === 'search' && path.endsWith('/.local/bin')) {
    for (const program of entriesOf(path)) addProgram(search, program)
  } else if (use === 'run' && !isGuess && isExecutable(path)) {
    // The `#!` line of a script does not apply if a command names the interpreter.
    const isOperand = commands.some(({ words, directory = search.request.directory }) =>
      words.some((word) => resolve(directory, word) === path),
    )
    if (!isOperand) addProgram(search, path)
  }
}

function isNamedBy([program, first = '']: readonly string[], name: string): boolean {
  return program === name || (/^(activate|conda\.sh)$/.test(name) && basename(first) === name)
}

function resultOf(search: Search): FoundSoftware {
  const all = [...search.installations.values()].filter(({ path }) => !isCreated(search, path))
  const installations = all.filter(
    (one) => !all.some((other) => other !== one && sendsPath(other, one.path)),
  )
  const paths = [...search.paths].filter(
    (path) => !installations.some((one) => sendsPath(one, path)),
  )
  return {
    installations,
    paths: paths.filter((path) => !paths.some((one) => one !== path && isInside(path, one))),
    ...(search.settings.size > 0 && { settings: [...search.settings] }),
    shellSetup: [...search.setup].map((line) => `${line}\n`).join(''),
    needsShellSetup: search.needsShellSetup,
    needsDistribution: search.needsDistribution,
    systemPrograms: [...search.systemPrograms],
    modules: [...search.modules],
    sitePrograms: [...search.sitePrograms],
    obstacles: [...search.obstacles],
    variables: search.variables,
    programs: [...search.programs],
  }
}
