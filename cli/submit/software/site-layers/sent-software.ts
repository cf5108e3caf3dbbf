// [SOFT-1] Decides whether a job takes its home's software along, matches modules by name, or stays.

import { binaryNeeds, readElf } from '../../../../node/packing/elf.ts'
import type { SharePolicy } from '../../../../protocol/api/quotes.ts'
import type { SiteLayer } from '../../../../protocol/api/site-software.ts'
import { type JobFacts } from '../../../../protocol/rules/jobs/job-facts.ts'
import {
  isSchedulerVariable,
  isSessionVariable,
  isPossibleVariable,
} from '../../../../protocol/rules/jobs/job-variables.ts'
import { systemLayerPath } from '../../../../protocol/rules/jobs/platform/home-software.ts'
import { systemDirectories } from '../../../../protocol/rules/jobs/roots.ts'
import { looksSecret } from '../../../../protocol/rules/jobs/secret-variables.ts'
import { containerProgram } from '../../../../protocol/scripts/container-calls.ts'
import { sizeOf } from '../../../../protocol/scripts/job-document.ts'
import type { JobOptions } from '../../../../protocol/scripts/options/job-options.ts'
import { requiredRepositories } from '../../../../protocol/scripts/script-modules.ts'
import type { Context } from '../../../base/command.ts'
import { messageOf } from '../../../base/failure.ts'
import { isOwn, statusOf } from '../../local-paths.ts'
import { isUnder, type Obstacle } from '../../share/share-draft.ts'
import { realPathOf } from '../file-lookup.ts'
import { findSoftware } from '../find-software.ts'
import type { FoundSoftware } from '../found-software.ts'
import { homeCpuFeatures } from '../home-setup/home-cpu.ts'
import { personalized } from '../home-setup/module-login.ts'
import { loads, type ModuleJob } from '../home-setup/module-versions.ts'
import { listOf } from '../search.ts'
import { collectLayers, sends, type Collected, type Exports } from './collect-layers.ts'
import { loginObstacle, loginProgram, programLinks } from './login-programs.ts'
import { moduleObstacle } from './module-obstacles.ts'
import { addedModules, pathsOfModuleSystem, pathsOfSteps, wanted } from './module-paths.ts'
import { resolveModules, type ResolvedModules } from './resolve-modules.ts'

interface Job extends ModuleJob {
  readonly directory: string
  readonly own: Exports['own']
  readonly options: JobOptions
}

/** [SOFT-6] What the check of a run must know. It is stored with the job's record. */
export interface SoftwareSnapshot {
  readonly layers: readonly Pick<SiteLayer, 'path' | 'omitted' | 'listedEpochMs'>[]
  /** The directories whose files must be the home's, except for those in `ofHost`. */
  readonly trees: readonly string[]
  readonly ofHost: readonly string[]
  /** Paths that every shell or module command looks for. */
  readonly probed: readonly string[]
}

export interface SentSoftware extends Pick<Collected, 'layers' | 'links' | 'repositories'> {
  /** The job's other software. */
  readonly found: FoundSoftware
  readonly collections: ResolvedModules['collections']
  /** The names of the variables that the login and the modules define. */
  readonly variables: readonly string[]
  readonly facts: Pick<JobFacts, 'home_login' | 'module_steps'>
  readonly platform: NonNullable<JobOptions['platform']>
  readonly snapshot: SoftwareSnapshot
  /** The host must provide this runtime, even if a module does at the home. */
  readonly container?: string | undefined
}

/** With neither `sent` nor `obstacle`, modules match by name, at sites with `stack` if that is set. */
export interface SoftwarePlan {
  readonly sent?: SentSoftware
  readonly obstacle?: Obstacle
  readonly stack?: string
}

interface PlanOptions {
  readonly policy: SharePolicy
  readonly waits: boolean
}

const mpiLauncher = /^mpi(run|exec)/

/** @throws CommandFailure `software_pending`, unless the caller `waits` */
export async function planSoftware(
  context: Context,
  job: Job,
  options: PlanOptions,
): Promise<SoftwarePlan> {
  const plan = await planLayers(context, job, options)
  const { hosts, stack } = options.policy.software ?? {}
  if (plan.sent || plan.obstacle || plan.stack || !hosts || hosts.stack === hosts.all) return plan
  const obstacle = await loginObstacle(context, job)
  return !obstacle ? plan : stack && hosts.stack > 0 ? { stack } : { obstacle }
}

async function planLayers(
  context: Context,
  job: Job,
  { policy, waits }: PlanOptions,
): Promise<SoftwarePlan> {
  if (!policy.software) return {}
  const { hosts, stack, licensed, licensedPaths } = policy.software
  // A container runtime needs the host's installation and settings.
  const container = containerProgram({ ...job.scan, moduleCalls: [] })
  const hasSystem = policy.software.hasSystem && hosts.system > 0 && container === undefined
  const trees = policy.keepsModules ? [] : policy.exportedSoftware.map(realPathOf)
  const mayUseModules = job.scan.moduleCalls.length > 0 || !!job.env['LOADEDMODULES']
  if (hosts.modules === 0 || hosts.stack === hosts.all) return {}
  if (!hasSystem && (trees.length === 0 || !mayUseModules)) return {}
  const stays = (obstacle: Obstacle): SoftwarePlan =>
    stack && hosts.stack > 0 ? { stack } : { obstacle }
  const resolved = await resolveModules(context, job, trees).catch(messageOf)
  if (typeof resolved === 'string') {
    const text = `its modules cannot be determined (${resolved})`
    return { obstacle: { text, cause: { code: 'modules_unknown' } } }
  }
  const chosen = resolved.steps.filter(({ isChosen }) => isChosen).flatMap(addedModules)
  const directories = new Set(resolved.steps.flatMap(({ after }) => after.directories))
  const isExporting =
    [...directories].some((one) => isUnder(realPathOf(one), trees)) ||
    (hasSystem && chosen.every(({ file }) => systemDirectories.test(realPathOf(file))))
  if (!isExporting) return {}
  if (resolved.obstacle) return stays(resolved.obstacle)
  const hasModules =
    chosen.length > 0 ||
    resolved.steps.some(({ origin }) => origin) ||
    (!hasSystem && loginProgram(job, resolved) !== undefined)
  const isOfRepository = chosen.length === 0 && requiredRepositories(job.scan).length > 0
  if (resolved.isLacking || isOfRepository || !(hasModules || hasSystem)) return {}
  const obstacle = moduleObstacle(resolved.steps, { licensed, env: job.env })
  if (obstacle) return stays(obstacle)
  const site = { trees, licensedPaths, hasSystem, waits, own: job.own }
  const sent = await selectSoftware(context, job, { resolved, site, hasModules })
  if ('text' in sent) return stays(sent)
  // A distribution is built for all processors of its architecture.
  const isTuned =
    hasModules ||
    sent.layers.some(
      ({ content, arch }) => content === 'installation' && arch && resolved.login.loaded.length > 0,
    )
  const homeCpu = isTuned ? homeCpuFeatures(policy, job.options) : []
  return { sent: { ...sent, container, platform: { ...sent.platform, homeCpu } } }
}

async function selectSoftware(
  context: Context,
  job: Job,
  { resolved, site, hasModules }: { resolved: ResolvedModules; site: Exports; hasModules: boolean },
): Promise<SentSoftware | Obstacle> {
  const { login, steps, collections, otherDirectories } = resolved
  const { trees, hasSystem } = site
  const ofModules = [...pathsOfSteps(steps, trees), ...pathsOfModuleSystem(login, hasModules)]
  const paths = [...new Set(ofModules.flatMap(({ path, isRequired }) => (isRequired ? path : [])))]
  const found = findSoftware(job.scan, { ...job, sentModules: { steps, paths } })
  const named = found.installations
    .map(({ path, origin }) => wanted(path, { isRequired: true, origin }))
    .filter(({ path }) => isUnder(path, trees) && !isOwn(statusOf(path)))
  const system = hasSystem ? [wanted(systemLayerPath, { content: 'system', isRequired: true })] : []
  const collected = await collectLayers(context, [...system, ...ofModules, ...named], site)
  const { layers, obstacles, ofHost } = collected
  const obstacle = obstacles[0] ?? siteMpi(job, layers, found) ?? foreignProgram(layers, found)
  if (obstacle) return obstacle
  const isSent = (path: string): boolean => layers.some((one) => sends(one, realPathOf(path)))
  const { MODULESHOME, MODULES_CMD, BASH_ENV, LMOD_CMD } = login.env
  const [own, interpreter] = LMOD_CMD ? ['lmod', 'lua'] : ['modulecmd', 'tclsh']
  const program = isSent(MODULESHOME ?? '/') ? interpreter : own
  const programs = listOf(`${MODULESHOME}:${MODULES_CMD}`).map(realPathOf)
  // A module system reads the modulefiles again to unload them.
  const modulefiles = hasModules && job.inheritsEnvironment ? listOf(job.env['_LMFILES_']) : []
  return {
    ...collected,
    links: [...collected.links, ...programLinks(job, isSent)],
    found: {
      ...found,
      installations: found.installations.filter(({ path }) => !isSent(path)),
      paths: [...found.paths, ...modulefiles.filter((one) => isOwn(statusOf(one)))],
    },
    collections,
    variables: [...new Set(steps.flatMap(({ after }) => Object.keys(after.env)))],
    facts: { home_login: loginVariables(job, resolved), ...moduleSteps(resolved) },
    platform: hasSystem
      ? { software: 'system' }
      : { software: 'modules', distribution: true, programs: [...found.systemPrograms, program] },
    snapshot: {
      layers: layers.map(({ path, omitted, listedEpochMs }) => ({ path, omitted, listedEpochMs })),
      trees: [...trees, ...programs],
      ofHost: [...ofHost],
      probed: [
        ...new Set([
          ...steps.flatMap(({ after }) => after.directories),
          ...otherDirectories,
          ...(hasModules ? [] : listOf(BASH_ENV)),
        ]),
      ].map(realPathOf),
    },
  }
}

/** [SOFT-8] A command without an effect is left out, because each takes time at the start of a task. */
function moduleSteps({ steps }: ResolvedModules): SentSoftware['facts'] {
  const changes = steps.flatMap((step) => {
    const { origin, before, after } = step
    const [first, last] = [before, after].map((one) => [...one.loaded, ...one.directories].join())
    if (!origin || first === last) return []
    const names = addedModules(step).map(({ name }) => name)
    const action = loads.test(origin.action) ? 'load' : origin.action
    return { action, argument: origin.name, loads: names }
  })
  return changes.length > 0 ? { module_steps: changes } : {}
}

/** [SOFT-5] A site builds its MPI for its own interconnect and launcher. */
function siteMpi(
  { options, scan }: Job,
  layers: readonly SiteLayer[],
  found: FoundSoftware,
): Obstacle | undefined {
  const nodes = sizeOf(options).chunks?.reduce((sum, one) => sum + one.nodes, 0) ?? 1
  const layer = layers.find(({ hasMpi, content }) => hasMpi && content === 'installation')
  // A script of the system, which the scan does not read, may add the launcher to PATH.
  const isProvided = (name: string): boolean =>
    requiredRepositories(scan).length > 0 ||
    found.installations.some(({ path }) => statusOf(`${path}/bin/${name}`)) ||
    scan.paths.some(({ path }) => path.endsWith(`/${name}`) && !systemDirectories.test(path))
  const usesSystem =
    found.systemPrograms.some((name) => mpiLauncher.test(name)) ||
    scan.wrappers.some(({ words: [name = ''] }) => mpiLauncher.test(name) && !isProvided(name))
  if (nodes === 1 || !(layer || usesSystem)) return undefined
  return {
    text: `it runs on several nodes with the MPI of this site${layer ? ` (${layer.path})` : ''}`,
    cause: { code: 'site_mpi', subject: layer?.path },
  }
}

/** A cluster may have nodes of several architectures, and publishes the system of only one. */
function foreignProgram(layers: readonly SiteLayer[], found: FoundSoftware): Obstacle | undefined {
  const system = layers.find(({ content }) => content === 'system')?.arch
  const arch = system && binaryNeeds(found.programs.map(readElf)).arch
  if (!arch || arch === system || (arch === 'i686' && system === 'x86_64')) return undefined
  return { text: `its programs are for ${arch}, but the published system is for ${system}` }
}

/** A job that inherits the submitter's variables lacks only those that are named like a session's. */
function loginVariables({ env, inheritsEnvironment }: Job, { login, steps }: ResolvedModules) {
  const isInherited = inheritsEnvironment && env['MODULEPATH'] !== undefined
  const isOfModule = (name: string, value: string): boolean =>
    /^XDG_\w+_DIRS$/.test(name) || (value !== login.env[name] && !isSchedulerVariable(name))
  return Object.entries(steps[1]!.after.env)
    .filter(([name, value]) => (isSessionVariable(name) ? isOfModule(name, value) : !isInherited))
    .map(([name, value]) => [name, (isInherited && env[name]) || personalized(value, env)] as const)
    .filter(([name, value]) => !looksSecret(name, value) && !/LICEN[CS]E/.test(name))
    .flatMap(([name, value]) => (isPossibleVariable(name, value) ? { name, value } : []))
}
