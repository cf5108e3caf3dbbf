// Creates a job document, ready to be signed. The command line overrides the script's directives,
// which override the defaults.

import { ok, refuse, type Outcome } from '../base/outcome.ts'
import { formatRanges } from '../base/ranges.ts'
import { shaped, unshape } from '../base/shape.ts'
import { defaultBudgetMin } from '../rules/jobs/budget.ts'
import { checkpointPatternsMax } from '../rules/jobs/checkpoint.ts'
import type { JobData } from '../rules/jobs/data/job-data.ts'
import { withGpuModel } from '../rules/jobs/gpu-model.ts'
import { type JobFacts } from '../rules/jobs/job-facts.ts'
import { jobDocumentShape, type Dialect, type JobDocument } from '../rules/jobs/job.ts'
import { describeStageRefusal } from '../rules/jobs/manifest.ts'
import { changedFilesPattern } from '../rules/jobs/output-names.ts'
import { parseOutputPatterns } from '../rules/jobs/output-patterns.ts'
import {
  systemPrograms,
  platformFrom,
  type Platform,
  type StatedPlatform,
} from '../rules/jobs/platform/job-platform.ts'
import type { JobChange } from '../rules/jobs/request.ts'
import type { Roots } from '../rules/jobs/roots.ts'
import { sitesRequired } from '../rules/jobs/users/task-token.ts'
import { requirementWithContainers } from './container-calls.ts'
import { environmentOf, inheritedVariables } from './job-environment.ts'
import { isPerNode, type JobOptions } from './options/job-options.ts'
import { layoutError } from './options/node-layout.ts'
import type { ScriptFacts } from './options/share-option.ts'
import { nodeOf, slotsOf } from './options/uniform-nodes.ts'
import { factsWithoutFiles } from './script-facts.ts'
import { shellModules } from './script-modules.ts'

export const jobDefaults = {
  cores: 1,
  memoryMib: 1_024,
  walltimeSeconds: 3_600,
  policy: 'balanced',
  budget: defaultBudgetMin,
  place: 'anywhere',
  startWithinSeconds: 7 * 86_400,
} as const

/** Dependencies whose jobs have been resolved to their ids at the home. */
export type ResolvedDependencies = NonNullable<JobDocument['after']>

export interface JobRequest {
  readonly options: JobOptions
  /** The job's name if no option sets it. */
  readonly fallbackName: string
  readonly script: string
  readonly args: readonly string[]
  readonly inputs: { readonly treeHash: string; readonly sizeBytes: number }
  /** [DATA-3] The summary of the data list, which is part of `inputs`. */
  readonly data?: JobData | undefined
  readonly user: { readonly name: string; readonly publicKeyHex: string }
  readonly nonce: string
  readonly rerunOf?: string | undefined
  readonly env: Readonly<Record<string, string | undefined>>
  /** The scheduler whose environment variables are set at run time. */
  readonly dialect?: Dialect | undefined
  /** The resolved jobs of `options.dependencies`, in the same order. */
  readonly after?: ResolvedDependencies
  /** The resolved time of `options.begin`. */
  readonly beginEpochMs?: number | undefined
  /** The absolute path under which the job sees its directory. */
  readonly seenAt?: string | undefined
  readonly roots?: Roots | undefined
  /** The distribution of the submitting machine, for `options.platform`. */
  readonly distribution?: string | undefined
  /** That of the job which this one repeats with the same files. It replaces the derived one. */
  readonly platform?: Platform | undefined
}

interface BadJob {
  readonly reason: 'bad_job'
  readonly detail: string
}

const bad = (detail: string) => refuse<BadJob>({ reason: 'bad_job', detail })

export function jobDocument(request: JobRequest): Outcome<JobDocument, BadJob> {
  const { options } = request
  const size = sizeOf(options)
  const invalid = isPerNode(options) ? nodesError(options) : undefined
  if (invalid !== undefined) return bad(invalid)
  const facts = options.scriptFacts ?? factsWithoutFiles(request)
  const environment = environmentOf(request)
  if (!environment.ok) return environment
  // On a cluster, the files that a job writes persist, so users expect them back.
  const outputs = [...new Set(options.outputs ?? [changedFilesPattern])]
  const patterns = parseOutputPatterns(outputs)
  if (!patterns.ok) return bad(`--out: ${describeStageRefusal(patterns.refusal)}`)
  const document = {
    name: options.name ?? request.fallbackName,
    user: request.user.name,
    key: request.user.publicKeyHex,
    nonce: request.nonce,
    script: request.script,
    args: request.args,
    environment: environment.value,
    tasks: options.array ? formatRanges(options.array.tasks) : '0',
    array: options.array ? 1 : 0,
    tasks_at_once: options.array?.atOnce ?? 0,
    cores: size.cores,
    memory_mib: size.memory_mib,
    walltime_seconds: options.walltimeSeconds ?? jobDefaults.walltimeSeconds,
    inputs: request.inputs.treeHash,
    inputs_bytes: request.inputs.sizeBytes,
    ...(request.data && { data: request.data }),
    outputs,
    requirements: requirementsOf(options, facts),
    platform: request.platform ?? platformFrom(withHomeFacts(platformFor(request, facts), options)),
    ...factsFor(request, facts),
    rerun_of: request.rerunOf,
    ...(options.rank !== undefined && { rank: options.rank }),
    policy: options.policy ?? jobDefaults.policy,
    budget: options.budget ?? jobDefaults.budget,
    ...(options.allocation !== undefined && { allocation: options.allocation }),
    place: options.place ?? jobDefaults.place,
    sites: options.sites ?? [],
    start_within_seconds: options.startWithinSeconds ?? jobDefaults.startWithinSeconds,
    ...(size.gpus > 0 && { gpus: size.gpus }),
    ...(size.chunks && { chunks: size.chunks }),
    ...whenOf(request),
    ...whereOf(request),
  }
  const checked = shaped(jobDocumentShape, unshape(document))
  return checked.ok ? checked : bad(`invalid job: ${checked.refusal.detail}`)
}

/**
 * Returns the constraints that accompany a job, except for times, which depend on the submitter's
 * time zone.
 */
export function timelessConstraints(options: JobOptions): Outcome<JobChange, BadJob> {
  const { deadline, startBy, late, atMost, sitesMax, maySubmit, notify, notifyTo } = options
  if (maySubmit && options.place !== 'home' && !options.sites?.length) return bad(sitesRequired)
  const checkpoint = checkpointConstraint(options)
  if (!checkpoint.ok) return checkpoint
  if (late !== undefined && !deadline && !startBy) {
    return bad('--late requires --deadline or --start-by; it applies to tasks that miss that time')
  }
  return ok({
    ...(late !== undefined && { late }),
    ...(atMost && { at_most: atMost }),
    ...(sitesMax !== undefined && { sites_max: sitesMax }),
    ...(options.interruptible === true && { interruptible: 1 }),
    ...(maySubmit && { may_submit: maySubmit }),
    ...checkpoint.value,
    ...(notify && { notify }),
    ...(notify && notifyTo !== undefined && { notify_to: notifyTo }),
  })
}

function checkpointConstraint(options: JobOptions): Outcome<JobChange, BadJob> {
  if (!options.checkpoint) return ok({})
  const checkpoint = [...new Set(options.checkpoint)]
  if (options.rerun === false) {
    return bad('--checkpoint: the job is not rerunnable, so it has no next attempt')
  }
  if (checkpoint.length > checkpointPatternsMax) {
    return bad(
      `--checkpoint: expected at most ${checkpointPatternsMax} patterns, got ${checkpoint.length}`,
    )
  }
  const patterns = parseOutputPatterns(checkpoint)
  return patterns.ok
    ? ok({ checkpoint })
    : bad(`--checkpoint: ${describeStageRefusal(patterns.refusal)}`)
}

/** Returns the total resources of a task, and its chunks if it spans several nodes. */
export function sizeOf(options: JobOptions): {
  cores: number
  memory_mib: number
  gpus: number
  chunks?: NonNullable<JobDocument['chunks']>
} {
  const { nodes: count = 1 } = options
  const each = isPerNode(options) ? nodeOf(options).cores : (options.cores ?? jobDefaults.cores)
  if (options.chunks === undefined && count === 1) {
    return { cores: each, memory_mib: memoryMibOf(options, each), gpus: options.gpus ?? 0 }
  }
  const requested = options.chunks ?? [{ nodes: count, cores: each, memoryMib: 0, gpus: 0 }]
  const chunks = requested.map(({ nodes, cores, memoryMib, gpus }) => ({
    nodes,
    cores,
    gpus: options.gpus ?? gpus,
    memory_mib: memoryMib > 0 ? memoryMib : memoryMibOf(options, cores),
  }))
  const sum = (of: (chunk: (typeof chunks)[number]) => number): number =>
    chunks.reduce((total, chunk) => total + chunk.nodes * of(chunk), 0)
  return {
    cores: sum((chunk) => chunk.cores),
    memory_mib: sum((chunk) => chunk.memory_mib),
    gpus: sum((chunk) => chunk.gpus),
    chunks,
  }
}

function nodesError(options: JobOptions): string | undefined {
  const { nodes = 1, gpus = 0 } = options
  const { cores, processes } = nodeOf(options)
  if (processes > cores) {
    return `--ntasks-per-node ${processes} needs at least ${processes} cores per node, but --cores is ${cores}`
  }
  const error = layoutError([{ nodes, cores, gpus, memoryMib: memoryMibOf(options, cores) }])
  return error && `--nodes: ${error}`
}

function memoryMibOf(options: JobOptions, cores: number): number {
  if (options.memoryMibPerCore !== undefined) return options.memoryMibPerCore * cores
  return options.memoryMib ?? jobDefaults.memoryMib
}

function requirementsOf(options: JobOptions, facts: ScriptFacts): string {
  const { gpuModel } = options
  const stated = requirementWithContainers(facts.containerProgram, options)
  return gpuModel === undefined ? (stated ?? '') : withGpuModel(stated, gpuModel)
}

/** The stored copy of a job keeps its redirections, which a client may have derived from more files. */
function factsFor({ options, dialect }: JobRequest, { redirections }: ScriptFacts): JobFacts {
  const { facts, warningSignal, umask, hasImpliedTasks } = options
  const slots = slotsOf(options, dialect)
  return {
    ...(redirections.length > 0 && { redirections }),
    ...facts,
    ...(slots && { slots }),
    ...(hasImpliedTasks && !isPerNode(options) && { implied_tasks: 1 }),
    ...(warningSignal && { signal: warningSignal }),
    ...(umask !== undefined && { process: { ...facts?.process, umask } }),
  }
}

/** [FACT-5] The home gets the job's own selection, and other sites what it means. */
function withHomeFacts(platform: StatedPlatform, options: JobOptions): StatedPlatform {
  const { place, homeNodes, needsAdditions, nodeSelection = [] } = options
  const selectors = nodeSelection.map(({ kind, value }) => ({ kind, value }))
  if (place === 'home') return { ...platform, node_selectors: selectors }
  return {
    ...platform,
    ...(homeNodes && place !== 'remote' && { node_selectors: selectors }),
    home_cpu: [...(platform.home_cpu ?? []), ...(homeNodes?.homeCpu ?? [])],
    home_gpus: homeNodes?.homeGpus,
    own_gpu: homeNodes?.ownGpu,
    additions: needsAdditions && 1,
  }
}

/** [PLATFORM-1] A job in an image uses none of a site's software. */
function platformFor(request: JobRequest, facts: ScriptFacts): StatedPlatform {
  const { platform = {}, cpuFeatures, image, place } = request.options
  const { datasets, arch, software, stack, homeCpu } = platform
  const none = { datasets, cpu_features: cpuFeatures }
  if (place === 'home') return none
  if (image !== undefined) return { ...none, arch }
  const common = { ...none, arch, software, stack, home_cpu: homeCpu, cvmfs: facts.cvmfs }
  if (software === 'system') return common
  const system = {
    ...common,
    libc: platform.libc,
    distribution: platform.distribution && (request.distribution ?? 'unknown'),
    programs: platform.programs?.filter((name) => systemPrograms.includes(name)),
  }
  if (software) return system
  const modules = [...facts.modules, ...(platform.modules ?? [])]
  const inherits = !facts.resetsModules && inheritedVariables(request).sent.has('LOADEDMODULES')
  const loaded = inherits ? shellModules(request.env) : []
  const hasFullNames = platform.hasFullNames && modules.length + loaded.length > 0
  return { ...system, modules, shell_modules: loaded, ...(hasFullNames && { full_names: 1 }) }
}

function whenOf({ options, after, beginEpochMs, seenAt, dialect }: JobRequest) {
  // A job in a shared directory also inherits files, because dependencies may be added later. A
  // scheduler script expects the files of its earlier runs after a requeue.
  const inherits =
    seenAt !== undefined ||
    dialect !== undefined ||
    (after?.length ?? 0) > 0 ||
    options.checkpoint !== undefined
  return {
    ...(after !== undefined && after.length > 0 && { after }),
    ...(inherits && { inherits: 1 }),
    ...(options.dependencies?.any === true && { after_any: 1 }),
    ...(options.hold === true && { hold: 1 }),
    ...(beginEpochMs !== undefined && { begin_ms: beginEpochMs }),
    ...(options.priority !== undefined && { priority: options.priority }),
    ...(options.rerun === false && { rerun: 0 }),
    ...(options.network && { network: options.network }),
  }
}

function whereOf({ options, dialect: own, seenAt, roots }: JobRequest) {
  // Hosts provide srun and the node list only to a job with a dialect.
  const dialect = own ?? (isPerNode(options) ? 'slurm' : undefined)
  const { stdoutPath: out, stderrPath: error, joinStreams: join } = options
  const placed = out !== undefined || error !== undefined || join !== undefined
  return {
    ...(options.licences && { licences: options.licences }),
    ...(options.queue !== undefined && { queue: options.queue }),
    ...(options.project !== undefined && { project: options.project }),
    ...(dialect !== undefined && { dialect }),
    ...(placed && { streams: { out: out ?? '', error: error ?? '', join: join === true ? 1 : 0 } }),
    ...(seenAt !== undefined && { seen_at: seenAt }),
    ...(roots && { roots }),
  }
}
