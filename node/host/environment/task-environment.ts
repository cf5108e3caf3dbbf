// Combines a job's variables with those of the host. Pure.
//
// [VAR-7] In order of precedence: the scheduler's allocation; variables that the user specified;
// the submitter's shell, as under plain `sbatch`; the host's login. See foreign-scripts/README.md for
// the variables that locate a site's software.

import { posix } from 'node:path'
import { type JobFacts } from '../../../protocol/rules/jobs/job-facts.ts'
import {
  decodeVariables,
  isPlainName,
  isSlurmLauncherSetting,
  searchPathNames,
} from '../../../protocol/rules/jobs/job-variables.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { spansNodes } from '../../../protocol/rules/jobs/metrics/task-metrics.ts'
import { systemLayerPath } from '../../../protocol/rules/jobs/platform/home-software.ts'
import { isInside, rootPaths, systemDirectories } from '../../../protocol/rules/jobs/roots.ts'
import {
  installationNames,
  isSharedScratch,
  isSiteVariable,
  moduleNames,
  parameterNames,
  scratchNames,
} from '../../../protocol/rules/jobs/site-variables.ts'
import type { SubmitCommands } from '../children/task-commands.ts'
import { providedAdditions, type ProvidedAdditions } from '../facts/provided-additions.ts'
import type { OwnerIdentity } from './account-files.ts'

export interface TaskHost {
  readonly login: ReadonlyMap<string, string>
  readonly isHome: boolean
  readonly isSandboxed: boolean
  /** [IMAGE-6] A task without an image of its own runs in the site's default image. */
  readonly hasDefaultImage?: true
}

export interface TaskEnvironment {
  /** The variables that the driver sets. */
  readonly variables: ReadonlyMap<string, string>
  /** The PATH of the host's login. */
  readonly hostPath: string
  /** Exported functions, and other names that a shell cannot set. */
  readonly special: ReadonlyMap<string, string>
  /** Set only if the scheduler has not set them. */
  readonly defaults: ReadonlyMap<string, string>
  /** Entries that are appended to a search path if they exist on the compute node. */
  readonly fallbacks: ReadonlyMap<string, readonly string[]>
  /** The PATH entries inside the job's directory, which stay ahead of those that modules add. */
  readonly ownPath: readonly string[]
  /** Variables that are set to a temporary directory of the task. */
  readonly scratch: readonly string[]
  readonly additions?: ProvidedAdditions
  /** Variables that the host's profile must not change: they lead to the job's files, or it sets them. */
  readonly planned: readonly string[]
  /** A job account may have no home directory. The task then gets a temporary one. */
  readonly mayLackHome?: true
  /** The task runs in an image, which has none of the host's programs. */
  readonly hasImage?: true
  /** The task sees the submitter's home directory, so it also has the submitter's name. */
  readonly hasRoots?: true
  /** [HOST-11] The task's entries in /etc/passwd and /etc/group. */
  readonly owner?: OwnerIdentity
  /** The submitter's modules that the host has to load. */
  readonly modules: readonly string[]
  /** [SOFT-7] The variables of the home's modules, if a login shell would run the host's profile. */
  readonly moduleState?: readonly string[]
  /** [SOFT-7] Variables of the host's software and storage. PBS runs the host's profile before every job. */
  readonly removed?: readonly string[]
  /** [SOFT-8] */
  readonly moduleSteps?: NonNullable<JobDocument['module_steps']>
  /** [HOST-14] */
  readonly logicalDirectory?: string
  /** [OWNER-2] The original directory, if the script runs in place. */
  readonly directory?: string | undefined
  readonly submitCommands?: SubmitCommands | undefined
  /** [MISS-1] */
  readonly recordsLookups?: boolean
}

type Job = Pick<
  JobDocument,
  'environment' | 'dialect' | 'script' | 'seen_at' | 'data' | 'roots' | 'chunks'
> &
  JobFacts

const allocationNames = new RegExp(
  '^((CUDA|ROCR|HIP|NVIDIA|HABANA)_VISIBLE_DEVICES|' +
    'GPU_DEVICE_ORDINAL|ZE_AFFINITY_MASK|CUDA_MPS_[A-Z_]*|' +
    'NSLOTS|NHOSTS|NQUEUES|PE_HOSTFILE|_CONDOR_.*)$',
)
/** The state of conda in a shell, which applies if the job has that conda or its environment. */
const condaNames = /^(_?CONDA_.*|_CE_.*|MAMBA_.*|BASH_FUNC_(_*conda.*|_*mamba.*)(%%|\(\)))$/
/** Variables that name programs outside the image. */
const hostOnlyNames = /^(SHELL|JAVA_HOME|R_HOME|CUDA_(HOME|PATH)|CC|CXX|FC)$/
const proxyNames = /_proxy$/i
/** The settings of MPI and its transports describe the devices of a node. */
const fabricNames = /^(UCX|NCCL|FI|(OMPI|PMIX|PRTE)_MCA)_/

export function taskEnvironmentOf(job: Job, host: TaskHost): TaskEnvironment {
  const { named: given, inherited } = decodeVariables(job)
  const hasImage = job.data?.image !== undefined || host.hasDefaultImage === true
  // The record shows if the task needs the user's scratch directory. The host's would lose its files.
  const isOwnScratch = (name: string): boolean =>
    isSharedScratch(name) && job.check !== undefined && !hasImage
  const isUsers = ([name, value]: readonly [string, string]): boolean =>
    isOwnScratch(name) ||
    (parameterNames.test(name) && !value.includes(inherited.get('MODULESHOME') ?? '\0'))
  const named = new Map([...[...inherited].filter(isUsers), ...given])
  const homeLogin = job.home_login?.map(({ name, value }) => [name, value] as const)
  const moduleSteps = !host.isHome && !hasImage && job.module_steps
  const merged = hasImage
    ? inImage(job, inherited)
    : host.isHome
      ? atHome(inherited, host)
      : homeLogin === undefined
        ? elsewhere(job, inherited, host)
        : withHomeSoftware(job, atHome(inherited, { login: new Map(homeLogin) }), host)
  const unset = host.isHome ? [] : [...host.login.keys()].filter(isOwnScratch)
  const all = [
    ...[...merged.values].filter(([name]) => !allocationNames.test(name) && !unset.includes(name)),
    ...named,
  ]
  const removed = [...(merged.removed ?? []), ...unset].filter((name) => !named.has(name))
  const where = (keep: (name: string) => boolean) => new Map(all.filter(([name]) => keep(name)))
  // In a sandbox, the host's scratch file system is read-only.
  const scratch = [...new Set([...inherited.keys(), ...host.login.keys()])].filter((name) => {
    const value = merged.values.get(name)
    return (
      scratchNames.test(name) &&
      !named.has(name) &&
      !isOwnScratch(name) &&
      (value === undefined || (host.isSandboxed && !leadsToJob(job, name, value)))
    )
  })
  const planned = all
    .filter(([name]) => isPlainName(name) && !searchPathNames.test(name))
    .filter(
      ([name, value]) =>
        (job.roots && named.has(name) && /^(USER|LOGNAME)$/.test(name)) ||
        (!host.isHome && (host.login.get(name) ?? value) !== value && !moduleNames.test(name)) ||
        (named.has(name) && isAboveJob(job, value)) ||
        (value.startsWith('/') && !installationNames.test(name) && leadsToJob(job, name, value)),
    )
  return {
    variables: where((name) => isPlainName(name) && !allocationNames.test(name)),
    hostPath: host.login.get('PATH') ?? '',
    special: where((name) => !isPlainName(name)),
    defaults: where((name) => allocationNames.test(name)),
    fallbacks: new Map([...merged.fallbacks].filter(([name]) => !named.has(name))),
    ownPath: named.get('PATH')?.split(':') ?? merged.ownPath,
    scratch,
    ...(!host.isHome && job.additions && { additions: providedAdditions(job.additions) }),
    ...(job.logical_directory !== undefined && { logicalDirectory: job.logical_directory }),
    planned: hasImage ? [] : [...new Set([...planned.map(([name]) => name), ...scratch])],
    modules: merged.modules,
    ...(merged.moduleState && { moduleState: merged.moduleState }),
    ...(removed.length > 0 && { removed }),
    ...(moduleSteps && { moduleSteps }),
    ...(hasImage && { hasImage }),
    ...(job.roots && { hasRoots: true }),
    ...(!hasImage && ownerOf(job, new Map([...inherited, ...named]))),
  }
}

/** ssh, qrsh and blaunch would try to reach the other nodes of a task under its owner's name. */
function ownerOf(
  { roots, chunks = [], groups = [] }: Job,
  variables: ReadonlyMap<string, string>,
): Pick<TaskEnvironment, 'owner'> {
  const field = (value = ''): string | undefined =>
    /^[^:\n+#-][^:\n]{0,999}$/.test(value) ? value : undefined
  const [name, home] = [field(variables.get('USER')), field(roots?.home)]
  if (name === undefined || home === undefined || spansNodes(chunks)) return {}
  const [group, ...others] = groups.map((one) => (one.length > 256 ? undefined : field(one)))
  const shell = field(variables.get('SHELL')) ?? '/bin/sh'
  const otherGroups = others.flatMap((one) => one ?? [])
  return { owner: { name, group, otherGroups, home, shell } }
}

interface Merged extends Pick<
  TaskEnvironment,
  'fallbacks' | 'ownPath' | 'modules' | 'moduleState' | 'removed'
> {
  readonly values: ReadonlyMap<string, string>
}

/**
 * [IMAGE-5] The image provides the software, so neither the host's login nor the locations in the
 * submitter's shell apply. Search path entries inside the job's directory follow the image's.
 */
function inImage(job: Job, inherited: ReadonlyMap<string, string>): Merged {
  const values = new Map<string, string>()
  const fallbacks = new Map<string, string[]>()
  for (const [name, value] of inherited) {
    if (searchPathNames.test(name)) {
      const own = value.split(':').filter((entry) => /^[^/]/.test(entry) || isInJob(job, entry))
      if (own.length > 0) fallbacks.set(name, own)
    } else if (
      leadsToJob(job, name, value) ||
      !(isSiteVariable(name) || hostOnlyNames.test(name))
    ) {
      values.set(name, value)
    }
  }
  return { values, fallbacks, ownPath: [], modules: [] }
}

function atHome(
  inherited: ReadonlyMap<string, string>,
  { login }: Pick<TaskHost, 'login'>,
): Merged {
  // The state of a module system must come from one shell.
  const fromLogin = [...login].filter(
    ([name]) =>
      !inherited.has('MODULEPATH') || !moduleNames.test(name) || name.startsWith('BASH_FUNC_'),
  )
  const values = new Map([...fromLogin, ...inherited])
  return { values, fallbacks: new Map(), ownPath: [], modules: [] }
}

/** [SOFT-7] The task has the variables that it would have at its home, except for the host's resources. */
function withHomeSoftware(job: Job, home: Merged, { login }: TaskHost): Merged {
  const isOfHost = (name: string): boolean =>
    scratchNames.test(name) || proxyNames.test(name) || name.startsWith('LSF_')
  const hasConda = hasCondaOf(job, home.values)
  const applies = ([name, value]: readonly [string, string]): boolean => {
    if (leadsToJob(job, name, value)) return true
    if (condaNames.test(name)) return hasConda
    // Some sites preload a library for their statistics, and do not export it.
    if (name === 'LD_PRELOAD') return !value.startsWith('/') || systemDirectories.test(value)
    return !isOfHost(name) && name !== 'ZDOTDIR' && !isSlurmLauncherSetting(name, value)
  }
  const values = new Map([
    ...[...login].filter(([name]) => isOfHost(name)),
    ...[...home.values].filter(applies),
  ])
  // Lmod's caches are not sent.
  if (values.has('LMOD_CMD')) values.set('LMOD_IGNORE_CACHE', '1')
  const removed = [...login.keys()]
    .filter((name) => moduleNames.test(name) || installationNames.test(name))
    .filter((name) => isPlainName(name) && !values.has(name))
  const path = values.get('PATH') ?? '/usr/local/bin:/usr/bin:/bin'
  if (isInLayer(job, systemLayerPath)) return { ...home, removed, values: values.set('PATH', path) }
  values.set('PATH', [...new Set([path, login.get('PATH') ?? path].join(':').split(':'))].join(':'))
  const moduleState = [...values.keys()].filter(
    (name) => isPlainName(name) && (moduleNames.test(name) || searchPathNames.test(name)),
  )
  return { ...home, removed, values, moduleState }
}

function hasCondaOf(job: Job, variables: ReadonlyMap<string, string>): boolean {
  return ['CONDA_PREFIX', 'CONDA_EXE', 'MAMBA_EXE'].some((name) =>
    isInLayer(job, variables.get(name) ?? ''),
  )
}

function elsewhere(job: Job, inherited: ReadonlyMap<string, string>, { login }: TaskHost): Merged {
  const values = new Map(login)
  const fallbacks = new Map<string, string[]>()
  let ownPath: string[] = []
  const hasConda = hasCondaOf(job, inherited)
  for (const [name, value] of inherited) {
    if (isSlurmLauncherSetting(name, value)) continue
    if (searchPathNames.test(name)) {
      const entries = value.split(':').filter((entry) => entry !== '')
      const own = entries.filter((entry) => !entry.startsWith('/') || isInJob(job, entry))
      const hosts = login.get(name)?.split(':') ?? []
      const others = entries.filter((entry) => !own.includes(entry) && !hosts.includes(entry))
      if (own.length > 0) values.set(name, [...own, ...hosts].join(':'))
      if (others.length > 0) fallbacks.set(name, others)
      if (name === 'PATH') ownPath = own
    } else if (leadsToJob(job, name, value)) values.set(name, value)
    else if (hasConda && condaNames.test(name)) values.set(name, value)
    else if (job.check && isOfOtherModule(name, inherited, login)) values.set(name, value)
    else if (
      !isSiteVariable(name) &&
      !(login.has(name) && (proxyNames.test(name) || fabricNames.test(name)))
    )
      values.set(name, value)
  }
  const loaded = (variables: ReadonlyMap<string, string>): string[] =>
    (variables.get('LOADEDMODULES') ?? '').split(':').filter((name) => /^\w\S*$/.test(name))
  const defaults = inherited.get('LMOD_SYSTEM_DEFAULT_MODULES')?.split(':') ?? []
  const modules = loaded(inherited).filter(
    (module) =>
      !loaded(login).includes(module) &&
      !defaults.some((one) => `${module}/`.startsWith(`${one}/`)),
  )
  return { values, fallbacks, ownPath, modules }
}

/**
 * Returns whether the variable describes a module that the host's login lacks. Loading the module
 * replaces it. Otherwise a use of its path is an ordinary miss, and an unused one has no effect.
 */
function isOfOtherModule(
  name: string,
  inherited: ReadonlyMap<string, string>,
  login: ReadonlyMap<string, string>,
): boolean {
  const [, module] = /^EB(?:ROOT|VERSION|DEVEL)(.+)/.exec(name) ?? []
  if (module === undefined) return false
  return !login.has(name) || login.get(`EBVERSION${module}`) !== inherited.get(`EBVERSION${module}`)
}

function seenPaths({ seen_at: seenAt, roots }: Job): string[] {
  return [...(seenAt === undefined ? [] : [seenAt]), ...(roots ? rootPaths(roots) : [])]
}

function isInJob(job: Job, path: string): boolean {
  return seenPaths(job).some((one) => isInside(posix.normalize(path), one))
}

function isAboveJob(job: Job, path: string): boolean {
  return /^\/./.test(path) && seenPaths(job).some((one) => isInside(one, path.replace(/\/$/, '')))
}

/** A path that is in no root may lead into a layer through a link. */
function isInLayer({ roots }: Job, path: string): boolean {
  return [...(roots?.layers ?? []), ...(roots?.links ?? [])].some((one) => isInside(path, one.path))
}

/**
 * Returns whether the value is a path in the job's directory, or the script reaches that directory
 * through the variable, as in `cd $SCRATCH/project`.
 */
function leadsToJob(job: Job, name: string, value: string): boolean {
  if (moduleNames.test(name)) return false
  // The home directory is a root even if the software that a variable refers to is not sent.
  if (job.roots && installationNames.test(name) && !isInside(value, job.seen_at!)) {
    return isInLayer(job, value)
  }
  if (isInJob(job, value)) return true
  if (!value.startsWith('/') || !job.seen_at?.startsWith(`${value}/`)) return false
  const [next] = job.seen_at.slice(value.length + 1).split('/')
  const script = job.script.replaceAll(/["{}]/g, '')
  return script.includes(`$${name}/${next}`)
}
