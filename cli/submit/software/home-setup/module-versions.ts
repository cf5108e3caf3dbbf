// [PLATFORM-9] Determines the version of each module that a job would load at its home. The default
// version at another site is usually a different one.

import { basename, dirname, join } from 'node:path'
import { loadsOf } from '../../../../protocol/rules/jobs/platform/module-list.ts'
import { requiredModules } from '../../../../protocol/scripts/script-modules.ts'
import type { ModuleCall, Origin, Scan } from '../../../../protocol/scripts/shell/scan-result.ts'
import type { Terminal } from '../../../base/terminal.ts'
import { statusOf } from '../../local-paths.ts'
import type { Obstacle } from '../../share/share-draft.ts'
import { entriesOf, exists, textOf } from '../file-lookup.ts'
import { listOf } from '../search.ts'
import type { JobLine } from './added-uses.ts'
import { isModuleName, type ModuleRun, type ModuleState, type ModuleSteps } from './module-login.ts'
import { withFullName } from './pin-modules.ts'
import { untrustedModule } from './untrusted-modules.ts'

export interface ModuleJob extends Pick<ModuleSteps, 'maintainers'> {
  readonly script: string
  readonly scan: Scan
  readonly lines: readonly JobLine[]
  readonly env: Terminal['env']
  readonly inheritsEnvironment: boolean
}

export type ModuleVersions =
  | { readonly kind: 'known'; readonly script: string; readonly modules: readonly string[] }
  | { readonly kind: 'unknown'; readonly obstacle: Obstacle }
  /** The home lacks a module, so the job is meant for another site. */
  | { readonly kind: 'lacking' }

const commandsMax = 100
export const loads = /^(load|try-load|try-add)$/
const unloads = /^(unload|rm|del|delete|purge|reset)$/
/** What these load depends on the user's files, or on the order in which the site finds modules. */
const unresolvable = /^(restore|r|load-any)$/
const commandInCode = /["']module +(load|add) /
/** A job that takes its modules along needs no certain versions. */
const unexported = { code: 'software_not_exported' } as const
const ownDefaults = ['.modulerc', '.modulerc.lua']

/**
 * Returns the commands with which `moduleVersions` expects the module system to be run. Past the
 * limit there are none, because the job stays whatever they load.
 */
export function moduleSteps(job: ModuleJob): ModuleSteps {
  const { env, inheritsEnvironment } = job
  const calls = callsOf(job.scan)
  return {
    maintainers: job.maintainers,
    loaded: inheritsEnvironment ? (env['LOADEDMODULES']?.split(':') ?? []) : [],
    commands: (calls.length > commandsMax ? [] : calls).map(({ action, name }) => [
      loads.test(action) ? 'load' : action,
      name,
    ]),
  }
}

export function moduleVersions(job: ModuleJob, run: ModuleRun): ModuleVersions {
  const { hasModules, states } = run
  const untrusted = untrustedModule(run, moduleSteps(job))
  if (untrusted) return { kind: 'unknown', obstacle: untrusted }
  const { scan, env } = job
  const calls = callsOf(scan)
  if (!hasModules && !env['MODULEPATH']) return { kind: 'lacking' }
  const tests = scan.moduleCalls.filter(({ action }) => action === 'is-avail')
  const others = otherDirectories(job, states[0]!)
  const modules = new Set<string>()
  const pinned = new Map<string, string>()
  let { script } = job
  let obstacle = unlistedLoad(job, calls)
  let isBranched = false
  for (const [at, call] of calls.entries()) {
    const { name, line, mayBeOwn } = call
    const [before, after] = [states[at]!, states[at + 1]!]
    const stay = (text: string, advice?: string): void =>
      void (obstacle ??= { text, cause: unexported, origin: call, ...(advice && { advice }) })
    const isAfterBranch = isBranched
    isBranched ||=
      isConditional(scan, call) && before.directories.join() !== after.directories.join()
    if (!loads.test(call.action)) continue
    const fullName = loadedAs(name, before, after)
    if (mayBeOwn && isModuleName(name) && (fullName ?? name) === name) continue
    const [required] = requiredModules({ ...scan, moduleCalls: [...tests, call] })
    const isIn = (directory: string): boolean => mayHave(directory, required ?? name)
    const isShadowed = others.some(isIn)
    const isMissing =
      fullName === undefined &&
      hasModules &&
      isModuleName(required ?? name) &&
      !isShadowed &&
      !before.directories.some(isIn)
    if (isMissing && required !== undefined) return { kind: 'lacking' }
    if (isMissing) continue
    const isUncertain = isShadowed || isAfterBranch || mayBeOwn || ownDefaultsFiles(env).length > 0
    const key = `${line} ${name}`
    if (fullName === undefined || (fullName !== name && isUncertain)) {
      const mayHelp = fullName !== undefined || name.includes('*')
      stay(
        `the version of the module ${name} is not known before the job runs`,
        mayHelp ? 'to let the job run elsewhere, state the full version' : undefined,
      )
    } else if (!fullName.includes('/')) {
      stay(`the module ${name} has no version, so it may be other software at another site`)
    } else if (fullName !== name && (call.file !== '' || pinned.get(key) !== fullName)) {
      const changed = call.file === '' ? withFullName(script, { line, name, fullName }) : undefined
      if (changed === undefined) {
        stay(
          `the module ${name} may be another version at another site`,
          `to let the job run elsewhere, load ${fullName}`,
        )
      }
      script = changed ?? script
      pinned.set(key, fullName)
    }
    if (fullName !== undefined) modules.add(fullName)
  }
  return obstacle ? { kind: 'unknown', obstacle } : { kind: 'known', script, modules: [...modules] }
}

/** Returns a command that loads modules which the scan does not list. */
export function unlistedLoad(
  { scan, lines, env }: ModuleJob,
  calls = callsOf(scan),
): Obstacle | undefined {
  const advice = 'to let the job run elsewhere, load each module in the job script'
  const isShell = ({ file }: Origin): boolean => scan.scripts.some((one) => one.file === file)
  const origin =
    scan.moduleCalls.find(({ action }) => unresolvable.test(action)) ??
    lines.find((one) => commandInCode.test(one.text) && !isShell(one))
  const cause = { code: 'modules_unknown' } as const
  if (origin)
    return { text: 'its modules are not known before the job runs', advice, origin, cause }
  if (scan.isTruncated && env['MODULEPATH'])
    return { text: 'its scripts are too long to find all of their modules', cause }
  if (calls.length > commandsMax)
    return { text: `it has more than ${commandsMax} module commands`, cause }
  return undefined
}

/** The user's modulefiles are sent, but the modules that they load are the site's. */
export function callsOf(
  { moduleCalls, paths }: Scan,
  isAlsoKept = (_: ModuleCall) => false,
): ModuleCall[] {
  const directories = paths.flatMap(({ use, path }) => (use === 'search' ? path : []))
  const filesOf = (name: string): string[] =>
    directories
      .map((one) => join(one, name))
      .flatMap((path) => [path, `${path}.lua`, ...entriesOf(path)])
  const nested = (call: ModuleCall): ModuleCall[] =>
    (call.mayBeOwn && isModuleName(call.name) ? filesOf(call.name) : []).flatMap((file) =>
      loadsOf(textOf(file)).map((name) => ({
        ...call,
        name,
        file,
        line: 1,
        mayBeOwn: filesOf(name).some(exists),
      })),
    )
  return moduleCalls
    .filter(
      (call) =>
        (loads.test(call.action) && call.name !== '') ||
        unloads.test(call.action) ||
        isAlsoKept(call),
    )
    .flatMap((call) => [...nested(call), call])
}

/** A module is listed after those that it loads. An alias has another name than its module. */
export function loadedAs(
  word: string,
  before: ModuleState,
  after: ModuleState,
): string | undefined {
  const name = word.replace('@', '/').replace(/\/(default)?$/, '')
  const isMatch = (one: string): boolean =>
    `${one}/`.startsWith(`${name}/`) ||
    (name.includes('/') && one.startsWith(name) && /[.+_-]/.test(one[name.length]!))
  const added = after.loaded.filter((one) => !before.loaded.includes(one))
  if (added.length > 0) return added.findLast(isMatch) ?? added.at(-1)
  const matches = after.loaded.filter(isMatch)
  return matches.includes(name) ? name : matches.at(-1)
}

/** Returns the directories that the job searches and the login does not, or the reverse. */
function otherDirectories(job: ModuleJob, { directories }: ModuleState): string[] {
  const { scan, env, inheritsEnvironment } = job
  const submitted = env['MODULEPATH'] ? listOf(env['MODULEPATH']) : directories
  const used = [
    ...submitted,
    ...scan.assignments.flatMap(({ name, value }) => (name === 'MODULEPATH' ? listOf(value) : [])),
  ]
  const named = scan.commands.flatMap(({ words }) =>
    /^(module|ml) (un)?use /.test(words.join(' ')) ? listOf(words.join(':')) : [],
  )
  return [
    ...named,
    ...used.filter((one) => !directories.includes(one)),
    ...(inheritsEnvironment ? directories.filter((one) => !submitted.includes(one)) : []),
  ]
}

export function mayHave(directory: string, name: string): boolean {
  const path = join(directory, name.replace('@', '/'))
  const start = `${basename(path)}.`
  return entriesOf(dirname(path)).some((one) => `${basename(one)}.`.startsWith(start))
}

export function ownDefaultsFiles(env: Terminal['env']): string[] {
  const home = env['HOME'] ?? '/'
  const named = ['MODULERCFILE', 'LMOD_MODULERC', 'LMOD_MODULERCFILE'].flatMap((name) =>
    listOf(env[name]),
  )
  const isOwn = (path: string): boolean => statusOf(path)?.uid === process.getuid?.()
  return [...ownDefaults.map((name) => join(home, name)).filter(exists), ...named.filter(isOwn)]
}

function isConditional({ commands }: Scan, { file, line }: Origin): boolean {
  return commands.some((one) => one.file === file && one.line === line && one.isConditional)
}
