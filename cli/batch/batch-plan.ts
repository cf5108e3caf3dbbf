// Selects the files of a batch job and completes its handling [HANDLE-1], without reading any of them.

import { realpathSync } from 'node:fs'
import { resolve } from 'node:path'
import { assert } from '../../protocol/base/assert.ts'
import { jobOfDecimal } from '../../protocol/base/decimal-id.ts'
import { handlingOf, mayRunInPlace } from '../../protocol/handling/handling.ts'
import type { JobFacts } from '../../protocol/handling/job-facts.ts'
import type { Dialect } from '../../protocol/rules/jobs/job.ts'
import type { ResolvedDependencies } from '../../protocol/scripts/job-document.ts'
import { optionLayers } from '../../protocol/scripts/option-layers.ts'
import {
  overrideJobOptions,
  type DependenciesOption,
  type JobOptions,
} from '../../protocol/scripts/options/job-options.ts'
import type { Context } from '../base/command.ts'
import { failure, staying } from '../base/failure.ts'
import { planFactsOf, planWithMissedDatasets, withCheck } from '../results/check/request.ts'
import { lackingVariables } from '../results/check/variables/select-variables.ts'
import { openRecords, type JobRecord } from '../results/records.ts'
import { resolveInputs, type JobInputs } from '../submit/data/job-inputs.ts'
import type { JobShare } from '../submit/plan/job-share.ts'
import { siteDefaults } from '../submit/site-defaults.ts'
import { withSiteNames } from '../submit/site-names.ts'
import { findParents } from '../submit/start-conditions.ts'
import type { Invocation } from '../submit/submission-record.ts'
import { defaultOptions } from './defaults.ts'
import type { HomePlan } from './in-place.ts'
import { readId, resolveIds } from './job-ids.ts'
import { variableOptions } from './variables.ts'

export interface BatchJob {
  readonly dialect: Dialect
  readonly options: JobOptions
  readonly rerunOf?: string
  readonly script: string
  /** See script-text.ts. */
  readonly isUtf8: boolean
  readonly args: readonly string[]
  readonly fallbackName: string
  /** The absolute path where the task starts. */
  readonly directory: string
  /**
   * The job requested `/`, so `directory` is empty and the task need not see it under that path.
   */
  readonly hasNoDirectory?: true
  /** Exports all eligible variables of the submitter, not only those listed in the options. */
  readonly wholeEnvironment: boolean
  readonly streams: JobRecord['streams']
  readonly command: string
  readonly slurmFields?: Pick<JobRecord, 'comment' | 'submitLine'>
  /** The command blocks until the job has finished. */
  readonly waits: boolean
  /** Absent if the job does not come from a command line. */
  readonly invocation?: Invocation
}

/** What differs for a job that is prepared long after its command has exited. */
export interface Deferred {
  readonly way: 'batch' | 'overflow'
  /** The process that prepares the job. Unlike the job's variables, its own select the scheduler. */
  readonly owner: Context
  /** The result of `variableOptions` at submission. */
  readonly variables: JobOptions
  /** It is one task of a forwarded array. */
  readonly isTask: boolean
  /** Its scheduler limits the running tasks of its array. */
  readonly isThrottled: boolean
  /** Throws if the job must not be sent. It is called before anything is uploaded. */
  check(planned: JobShare): void
  /** Receives the final plan, and returns the one that is sent. */
  adjust?(planned: JobShare): JobShare
}

export type BatchPlan = Awaited<ReturnType<typeof planBatch>>

export async function inputsOf(context: Context, batch: BatchJob): Promise<JobInputs> {
  const { merged } = await withSiteNames(
    context,
    optionLayers({
      site: await siteDefaults(context),
      user: defaultOptions(context.terminal.env),
      script: batch.options,
    }),
  )
  return resolveInputs(context, {
    options: merged,
    script: batch.script,
    directoryOf: () => realpathSync(batch.directory),
  })
}

/**
 * @param inputs has a plan for the home unless the job is `deferred`
 * @throws CommandFailure `stays_home` if a job that can run in place must do so
 */
export async function planBatch(
  context: Context,
  batch: BatchJob,
  inputs: JobInputs & Partial<HomePlan>,
  deferred?: Deferred,
) {
  const { terminal } = context
  const directory = realpathSync(batch.directory)
  const { data, policy, asOwner } = inputs
  const epochMs = terminal.nowEpochMs()
  const facts = inputs.facts ?? queuedFacts(context, inputs.options, deferred)
  const unchecked = await planWithMissedDatasets(context, batch, {
    script: batch.script,
    args: batch.args,
    directory,
    options: overrideJobOptions(
      inputs.options,
      deferred?.variables ?? variableOptions(batch, { directory, env: terminal.env }),
    ),
    inheritsEnvironment: batch.wholeEnvironment,
    dialect: batch.dialect,
    queuedBy: deferred?.owner,
    sends: 'directory',
    ...(policy && { policy, asOwner }),
    declared: inputs.local.map(({ from, path }) => resolve(from, path)),
    isMoved: batch.hasNoDirectory ?? false,
    handling: handlingOf(facts),
    // A local image is sent once as the image, and not again as part of the directory.
    ...(data?.localImage && { image: realpathSync(resolve(directory, inputs.options.image!)) }),
  })
  const plan = {
    ...planFactsOf(unchecked),
    isBare: batch.hasNoDirectory ?? false,
    ...lackingVariables(context, unchecked),
  }
  const handling = handlingOf({ ...facts, plan })
  const [stay] = handling.stays
  if (stay && mayRunInPlace(handling)) throw staying(stay.cause, stay.text, 'stays_home')
  deferred?.check(unchecked)
  const { isTask, isThrottled } = deferred ?? {}
  const { planned, ...check } = handling.unchecked
    ? { planned: unchecked }
    : withCheck(context, unchecked, { ...batch, handling, epochMs, isTask, isThrottled })
  return { planned: deferred?.adjust?.(planned) ?? planned, handling, check, directory }
}

function queuedFacts({ terminal }: Context, options: JobOptions, deferred?: Deferred): JobFacts {
  assert(deferred, 'a job without a plan for its home is in the scheduler')
  return { way: deferred.way, isQueued: true, options, env: terminal.env, site: '' }
}

export async function parentsOf(
  context: Context,
  { dialect }: BatchJob,
  { dependencies }: JobOptions,
): Promise<ResolvedDependencies> {
  const isPending = (job: string): boolean =>
    openRecords(context.terminal).get(job)?.whole === false
  return findParents(
    context,
    await plainIds(context, dependencies, dialect),
    dialect === 'grid_engine' ? isPending : undefined,
  )
}

/** Normalizes dependency ids: `12.server` and `12[]` refer to job 12, never to a prefix. */
async function plainIds(
  context: Context,
  dependencies: DependenciesOption | undefined,
  dialect: Dialect,
): Promise<DependenciesOption | undefined> {
  if (!dependencies) return undefined
  const whole = dependencies.list.map(({ job }) => job).filter((job) => !readId(job)?.tasks)
  const named = await resolveIds(context, whole)
  const list = dependencies.list.map((one) => {
    const written = readId(one.job)
    if (!written || written.tasks) return one
    const job = named.get(one.job)?.job
    if (job !== undefined) return { ...one, job }
    // Grid Engine ignores a job that it does not know.
    if (dialect === 'grid_engine') return { ...one, job: jobOfDecimal(written.id)! }
    throw failure(
      'unknown_job',
      `dependency ${one.job} not found among your jobs at this site; run 'gridnode status' to list them`,
    )
  })
  return { ...dependencies, list }
}
