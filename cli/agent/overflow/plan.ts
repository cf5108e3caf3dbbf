// [FORWARD-2] Restates a Slurm job as one of the batch commands, and registers it with the daemon.

import { realpathSync } from 'node:fs'
import { proxyPartitionOf } from '../../../node/overflow/settings.ts'
import { assert } from '../../../protocol/base/assert.ts'
import { clip } from '../../../protocol/base/clip.ts'
import { handlingOf } from '../../../protocol/handling/handling.ts'
import type { JobFacts } from '../../../protocol/handling/job-facts.ts'
import { jobIdOf, signJob } from '../../../protocol/rules/jobs/job.ts'
import { signalText } from '../../../protocol/rules/jobs/process-settings.ts'
import { unstatedSecondsMin } from '../../../protocol/rules/market/sibling-time.ts'
import { optionLayers } from '../../../protocol/scripts/option-layers.ts'
import {
  overrideJobOptions,
  type JobOptions,
} from '../../../protocol/scripts/options/job-options.ts'
import { sbatchComponents } from '../../../protocol/scripts/slurm/script.ts'
import { staying } from '../../base/failure.ts'
import { printable } from '../../base/output.ts'
import { openUser } from '../../base/user-key.ts'
import { defaultOptions } from '../../batch/defaults.ts'
import { gridOptions, hasOwnOptions, understood } from '../../batch/native/native-job.ts'
import type { TravelPlan } from '../../batch/native/native-records.ts'
import { lightDocument } from '../../batch/native/submit-native.ts'
import { readBatchScript } from '../../batch/script.ts'
import { variableOptions } from '../../batch/variables.ts'
import { storeHandling } from '../../results/check/handlings.ts'
import { openRecords } from '../../results/records.ts'
import { attempt } from '../../submit/local-paths.ts'
import { limitsFromSlurm } from '../../submit/resource-limits.ts'
import { scriptText } from '../../submit/script-text.ts'
import { siteDefaults } from '../../submit/site-defaults.ts'
import { withSiteNames } from '../../submit/site-names.ts'
import { defaultedLimits, planQueued } from '../native/snapshot.ts'
import type { Start } from './forecast.ts'
import type { Agent, Examined } from './forwarded.ts'
import {
  arrayTaskOf,
  identityOptions,
  sbatchArguments,
  submittersVariables,
  unsendableVariable,
  recordFacts,
} from './job-request.ts'
import { polledPartitions } from './nextflow.ts'
import { arrayOutputs, outputPattern } from './output-files.ts'
import type { Partition } from './partitions.ts'
import type { Launch } from './spool.ts'

export interface Candidate {
  readonly id: number
  /** That of its entry in the service's list. */
  readonly key: string
  readonly start: Start
  readonly hasComputePartition: boolean
  readonly homeQueue?: string | undefined
  /** Its time limit is what Slurm gives to a job that requests none. */
  readonly hasUsualLimit?: boolean | undefined
  /** It is a task of an array whose tasks may run in any order. */
  readonly isUnordered?: boolean
  /** Absent if the limit on its array's running tasks is unknown. */
  readonly isThrottled?: boolean
  readonly submittedEpochMs: number
}

type Plan = TravelPlan & {
  /** `signal` is the value of `--signal` that the host applies. */
  readonly forwarded: Omit<Candidate, 'hasComputePartition'> & {
    readonly signal: string | undefined
  }
}

/** Queues for the cores of a job whose launch is unknown. It has no files, and its gate never opens. */
const unknownLaunch: Launch = {
  script: Buffer.from('#!/bin/sh\nexit 1\n'),
  args: [],
  env: {},
  umask: 0o022,
  directory: '/',
  files: { stdin: '/dev/null', stdout: '/dev/null', stderr: '/dev/null' },
  empty: [],
}

const examinedMsMax = 30_000

export function planOfJob({ records }: Agent, job: string): Plan | undefined {
  return records.jobs.get(job)?.plan as Plan | undefined
}

/** Returns the job's id at the daemon. @throws CommandFailure if it cannot run at another site */
export async function registerJob(agent: Agent, candidate: Candidate): Promise<string> {
  const { context, records, partition } = agent
  const site = await siteDefaults(context)
  const plan = await planOf(agent, candidate, site)
  const { batch, unstatedLimit } = plan
  const { root, handling } = examinedFor(agent, candidate) ?? (await examine(agent, plan))
  const layers = optionLayers({ site, user: defaultOptions(plan.env), script: batch.options })
  const { queue: _, ...merged } = (await withSiteNames(context, layers)).merged
  // The daemon must find the sites that could take the job with its shortest limit. The plan keeps the
  // whole limit, from which each quote derives the one that a sibling gets [NATIVE-17].
  const shortest = unstatedLimit && {
    walltimeSeconds: Math.min(unstatedSecondsMin, unstatedLimit.seconds ?? Infinity),
  }
  const named = { ...batch, name: batch.fallbackName }
  const document = lightDocument(context, 'slurm', named, { ...merged, ...shortest })!
  const { note, sid } = signJob(
    { ...document, ...arrayTaskOf(candidate.start.job.fields), place: 'remote' },
    openUser(context.terminal).signer,
  )
  const proxy = { partition, has_home: Number(candidate.hasComputePartition) }
  await context
    .client()
    .call('POST /v1/native-jobs', { body: { job: note, id: candidate.id, proxy } })
  records.jobs.put(jobIdOf(sid), { plan })
  await storeHandling(context, jobIdOf(sid), handling)
  openRecords(context.terminal).supersedeOverdue(root)
  return jobIdOf(sid)
}

/** [FORWARD-13] The quote for each task plans it anyway, and finds an obstacle that only this task has. */
export function examinedFor(
  { examined, activeMs }: Agent,
  { key }: Candidate,
): Examined | undefined {
  return examined?.key === key && activeMs < examined.untilMs ? examined : undefined
}

async function examine(agent: Agent, plan: Plan): Promise<Examined> {
  const { planned, handling } = await planQueued({ context: agent.context, plan })
  const { key, isTask } = plan.forwarded
  const examined = {
    key,
    untilMs: agent.activeMs + examinedMsMax,
    root: planned.share.root,
    handling,
  }
  if (isTask && key !== '') agent.examined = examined
  return examined
}

type Planner = Pick<Agent, 'context' | 'partition'> & {
  readonly slurm: Pick<Agent['slurm'], 'partitions'>
}

/** @throws CommandFailure if the job must run at its home */
export async function planOf(
  agent: Planner,
  candidate: Candidate,
  site: JobOptions,
): Promise<Plan> {
  const { terminal } = agent.context
  const { job, launch = unknownLaunch } = candidate.start
  const { directory, umask, args } = launch
  const env = {
    ...submittersVariables(launch.env),
    HOME: terminal.env['HOME'],
    ...(candidate.isUnordered && arrayOutputs(job)),
  }
  const err = { ...terminal.err, write: async () => undefined }
  const context = { ...agent.context, terminal: { ...terminal, env, cwd: directory, err } }
  const text = scriptText(launch.script)
  const request = sbatchArguments(job, launch.env, candidate.homeQueue)
  const polled = partitionsThatHide(agent, candidate, launch)
  const facts = factsOf({ job, launch }, { script: text?.text, request, site, polled })
  const info = facts.options.sites?.length
    ? await agent.context.client().call('GET /v1/info')
    : undefined
  const [stay] = handlingOf({ ...facts, site: info?.site ?? '' }).stays
  if (stay) throw staying(stay.cause, stay.text)
  assert(text, 'a job whose script is not a text file stays')
  const { text: script, isUtf8 } = text
  // Slurm's record does not show --signal.
  const { warningSignal } = understood('slurm', [], script).options
  const { job: read } = await readBatchScript(context, 'slurm', request, {
    script,
    command: job.fields.Command || '(null)',
    options: {
      ...gridOptions(script),
      name: clip(printable(job.fields.Name), 120) || 'job',
      place: 'remote',
      stdoutPath: outputPattern(job, launch, 'stdout'),
      stderrPath: outputPattern(job, launch, 'stderr'),
      ...(launch.empty.length < 2 && { appendStdout: true, appendStderr: true }),
      ...(launch === unknownLaunch && { workDirectory: '/' }),
      ...(warningSignal && { warningSignal }),
    },
  })
  const defaulted = defaultedLimits(read.options)
  const partitions = defaulted.length > 0 ? await agent.slurm.partitions() : []
  const usual = partitions.find(({ isDefault }) => isDefault)?.defaults ?? {}
  const unstatedLimit = unstatedLimitOf(candidate, script, partitions)
  const batch = { ...read, options: overrideJobOptions(usual, read.options), isUtf8, args }
  const variables = overrideJobOptions(
    variableOptions(batch, { directory, env, process: { umask, limits: limitsFromSlurm(env) } }),
    identityOptions(job, { ...launch.env, SLURM_JOB_PARTITION: agent.partition }),
  )
  const { STDOUT, STDERR, ArrayTaskID } = job.fields
  const { hasComputePartition, ...rest } = candidate
  const forwarded = {
    ...rest,
    hasHome: hasComputePartition,
    signal: warningSignal && signalText(warningSignal),
    defaulted,
    isTask: ArrayTaskID !== '',
    isThrottled: candidate.isThrottled ?? true,
    ...(ArrayTaskID !== '' && { arrayId: job.fields.ArrayJobID }),
    outputs: /%\d*[jJAaN]/.test(STDOUT + STDERR) ? [launch.files.stdout, launch.files.stderr] : [],
  }
  const plan = { batch, env, cwd: directory, variables, umask, beginEpochMs: 0, forwarded }
  return { ...plan, ...(unstatedLimit && { unstatedLimit }) }
}

/** [NATIVE-17] Slurm's record does not show whether it has filled in the limit. */
function unstatedLimitOf(
  { start, hasUsualLimit, homeQueue }: Candidate,
  script: string,
  partitions: readonly Partition[],
): TravelPlan['unstatedLimit'] {
  if (gridOptions(script)?.walltimeSeconds !== undefined) return undefined
  const { minutes } = start.job
  const isStated =
    sbatchComponents(script)[0]?.has('time') || 'SBATCH_TIMELIMIT' in (start.launch?.env ?? {})
  if (minutes !== undefined)
    return hasUsualLimit && !isStated ? { seconds: minutes * 60 } : undefined
  // The job shows the limit of the overflow partition, or has requested unlimited time.
  const home = partitions.find(({ name, isDefault }) =>
    homeQueue ? name === homeQueue : isDefault,
  )
  return { seconds: isStated ? undefined : home?.seconds, isGuess: true }
}

/** [FORWARD-11] A job without a compute partition would be hidden at home too, in the default one. */
function partitionsThatHide(
  { context, partition }: Planner,
  { hasComputePartition }: Candidate,
  launch: Launch,
): string | undefined {
  const polled =
    hasComputePartition && polledPartitions(launch, context.terminal.env['HOME'] ?? '/')
  if (!polled) return undefined
  return polled.split(',').includes(proxyPartitionOf({ partition })) ? undefined : polled
}

/** [HANDLE-1] */
function factsOf(
  { job, launch }: { readonly job: Start['job']; readonly launch: Launch },
  {
    script,
    request,
    site,
    polled,
  }: {
    script: string | undefined
    request: readonly string[]
    site: JobOptions
    polled: string | undefined
  },
): JobFacts {
  const { env } = launch
  const { WorkDir } = job.fields
  // Slurm starts such a job in /tmp.
  const isHidden =
    launch !== unknownLaunch && attempt(() => realpathSync(WorkDir)) !== launch.directory
  const defaults = { ...site, ...defaultOptions(env) }
  const slurm = {
    ...recordFacts(job, launch),
    isText: script !== undefined,
    hasOwnOptions: hasOwnOptions(script ?? '', defaults),
    hiddenDirectory: isHidden ? WorkDir : undefined,
    unsendableVariable: unsendableVariable(script ?? '', env),
    polledPartitions: polled,
  }
  const requested = understood('slurm', request, '').options
  const options = { ...defaults, ...requested, ...gridOptions(script ?? '') }
  return { way: 'overflow', options, env, site: '', slurm }
}
