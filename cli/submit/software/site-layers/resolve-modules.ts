// [SOFT-2] Repeats a job's module commands with the site's module system, and lists what they load.

import { mayAccess } from '../../../../node/system/access.ts'
import { repositoryAt } from '../../../../protocol/rules/jobs/platform/cvmfs.ts'
import { resetsModules } from '../../../../protocol/scripts/script-modules.ts'
import type { ModuleCall } from '../../../../protocol/scripts/shell/scan-result.ts'
import type { Context } from '../../../base/command.ts'
import { isOwn, statusOf } from '../../local-paths.ts'
import { isUnder, type Obstacle } from '../../share/share-draft.ts'
import { realPathOf } from '../file-lookup.ts'
import {
  isModuleName,
  runModules,
  type ModuleRun,
  type ModuleState,
  type ModuleSteps,
} from '../home-setup/module-login.ts'
import {
  callsOf,
  ownDefaultsFiles,
  loadedAs,
  loads,
  mayHave,
  unlistedLoad,
  type ModuleJob,
} from '../home-setup/module-versions.ts'
import { cached } from '../home-setup/recent.ts'
import { untrustedModule } from '../home-setup/untrusted-modules.ts'
import { listOf } from '../search.ts'
import { scanStartup, startupNames } from '../startup-file.ts'
import { withCollections } from './collections.ts'

/** The effect of a login, of the modules of the submitting shell, or of one command. */
export interface ModuleStep {
  readonly before: ModuleState
  readonly after: ModuleState
  /** The user has asked for these modules, so the job cannot do without them. */
  readonly isChosen: boolean
  readonly origin?: ModuleCall
}

export interface ResolvedModules {
  readonly login: ModuleState
  readonly steps: readonly ModuleStep[]
  /** The directories of the module path that are not evaluated here. */
  readonly otherDirectories: readonly string[]
  /** The user's collections, with their content. */
  readonly collections: readonly (readonly [path: string, text: string])[]
  /** A module that the job requires does not load here. */
  readonly isLacking: boolean
  readonly obstacle?: Obstacle | undefined
}

const noState: ModuleState = { loaded: [], directories: [], env: {} }
const cause = { code: 'modules_unknown' } as const

/**
 * @param exported the real paths of `data.export_software`, in which a job may `use` directories
 * @throws if the login shell does not finish
 */
export async function resolveModules(
  context: Context,
  job: ModuleJob,
  exported: readonly string[],
): Promise<ResolvedModules> {
  const { env, maintainers } = job
  const run = (steps: ModuleSteps): Promise<ModuleRun> =>
    cached(context, JSON.stringify([steps, maintainers]), () =>
      runModules({ ...steps, maintainers }),
    )
  const first = await run({ loaded: [], commands: [] })
  const { login } = first
  const isOfSite = (path: string): boolean =>
    login.directories.includes(path) || (isUnder(realPathOf(path), exported) && !isUsers(path))
  const { scan, files: collections } = withCollections(job.scan, { ...login.env, ...env })
  const calls = callsOf(scan, ({ action, name }) => action === 'use' && isOfSite(name))
  const isInherited = job.inheritsEnvironment && env['MODULEPATH'] !== undefined
  const submitted = isInherited ? listOf(env['MODULEPATH']) : login.directories
  const loaded = isInherited
    ? (env['LOADEDMODULES']?.split(':').filter(Boolean) ?? [])
    : login.loaded
  // Code may repeat a command of the script, whose module is sent anyway.
  const lines = job.lines.map((one) => ({
    ...one,
    text: one.text.replaceAll(/(["'])module +load +([^\s"']+)\1/g, (text, _, module: string) =>
      calls.some(({ action, name }) => action === 'load' && name === module) ? '' : text,
    ),
  }))
  const unlisted = unlistedLoad({ ...job, scan, lines }, calls) ?? startupLoad(job)
  const commands = (unlisted ? [] : calls).map(
    ({ action, name }) => [loads.test(action) ? 'load' : action, name] as const,
  )
  const last =
    commands.length === 0 && loaded.join() === login.loaded.join()
      ? first
      : await run({ loaded, directories: submitted.filter(isOfSite), commands })
  const { states } = last
  const steps = commands.map((_, at) => ({
    before: states[at]!,
    after: states[at + 1]!,
    isChosen: true,
    origin: calls[at]!,
  }))
  const used = scan.moduleCalls.flatMap(({ action, name }) => (action === 'use' ? name : []))
  const otherDirectories = [...new Set([...submitted, ...used])].filter(
    (path) => !states.some(({ directories }) => directories.includes(path)) && !repositoryAt(path),
  )
  const isKept = !resetsModules(job.scan)
  const loading = steps.filter(({ origin }) => loads.test(origin.action) && !origin.mayBeOwn)
  const isTested = (name: string): boolean =>
    scan.moduleCalls.some((one) => one.action === 'is-avail' && one.name === name)
  const doubts = loading.flatMap((step) => doubtOf(step, job, otherDirectories) ?? [])
  return {
    login,
    steps: [
      { before: noState, after: login, isChosen: false },
      { before: login, after: states[0]!, isChosen: isKept },
      ...steps,
    ],
    otherDirectories,
    collections,
    isLacking: loading.some(
      ({ origin: { action, name, isFailureHandled }, before, after }) =>
        action === 'load' && !isFailureHandled && !isTested(name) && !loadedAs(name, before, after),
    ),
    obstacle:
      unlisted ??
      untrustedModule(last, { loaded, commands }) ??
      doubts[0] ??
      (isInherited && isKept ? unrepeated(job, states[0]!) : undefined),
  }
}

/** Root owns the site's files too. */
function isUsers(path: string): boolean {
  return (isOwn(statusOf(path)) || mayAccess(path, 'write')) && process.getuid?.() !== 0
}

function doubtOf(
  { origin, before, after }: ModuleStep & { readonly origin: ModuleCall },
  { env }: ModuleJob,
  otherDirectories: readonly string[],
): Obstacle | undefined {
  const { name } = origin
  const other = otherDirectories.find((one) => mayHave(one, name))
  if (other && !isUsers(other)) {
    const text = `the module ${name} is in ${other}, which this site does not export`
    return { text, origin, cause: { code: 'software_not_exported' } }
  }
  const isDefault = ownDefaultsFiles(env).length > 0 && loadedAs(name, before, after) !== name
  if (isModuleName(name) && !other && !isDefault) return undefined
  const remedy = other ? `add 'module use ${other}' to the script` : 'state the full version'
  const text = `the version of the module ${name} is not known before the job runs`
  return { text, advice: `to let the job run elsewhere, ${remedy}`, origin, cause }
}

/** Finds a module of the site that the submitting shell has, but that did not load in the same way. */
function unrepeated({ env }: ModuleJob, state: ModuleState): Obstacle | undefined {
  const [files, repeated] = [listOf(env['_LMFILES_']), listOf(state.env['_LMFILES_'])]
  const at = files.findIndex(
    (one) => !repeated.includes(one) && !isUsers(one) && !repositoryAt(one),
  )
  const name = env['LOADEDMODULES']?.split(':')[at]
  if (name === undefined) return undefined
  return {
    text: `the module ${name} was loaded at submission, but a login shell cannot load it`,
    cause,
  }
}

/** A host does not run the user's login. A job that inherits the submitter's modules has their effect. */
function startupLoad({ env, scan, inheritsEnvironment }: ModuleJob): Obstacle | undefined {
  const home = env['HOME'] ?? '/'
  const isPurged = scan.commands.some(({ words }) =>
    /^(module|ml) .*\b(purge|reset|restore)\b/.test(words.join(' ')),
  )
  if (isPurged || inheritsEnvironment) return undefined
  const call = scanStartup(home, env, startupNames).moduleCalls.find(
    ({ action, name }) => action === 'load' && !scan.moduleCalls.some((one) => one.name === name),
  )
  const advice = 'to let the job run elsewhere, load it in the job script'
  return (
    call && {
      text: `the module ${call.name} comes from a shell start-up file, which is not sent`,
      advice,
      cause,
    }
  )
}
