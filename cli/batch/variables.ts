// Builds the environment options of a job that a batch command submits.

import { exceedsBytes } from '../../protocol/base/encoding.ts'
import { quotedWord } from '../../protocol/base/shell-word.ts'
import {
  isPlainName,
  isPossibleVariable,
  isSchedulerVariable,
} from '../../protocol/rules/jobs/job-variables.ts'
import type { Dialect } from '../../protocol/rules/jobs/job.ts'
import type { ResourceLimit } from '../../protocol/rules/jobs/process-settings.ts'
import { privateVariablesBytesMax } from '../../protocol/rules/jobs/users/as-owner.ts'
import { inheritedVariables } from '../../protocol/scripts/job-environment.ts'
import type { EnvironmentOption, JobOptions } from '../../protocol/scripts/options/job-options.ts'
import { ownUmask } from '../base/file-modes.ts'
import type { JobRecord } from '../results/records.ts'
import { propagatedLimits } from '../submit/resource-limits.ts'

type Environment = Readonly<Record<string, string | undefined>>

export interface BatchVariables {
  readonly dialect: Dialect
  readonly options: JobOptions
  readonly wholeEnvironment: boolean
  readonly streams: JobRecord['streams']
  readonly command: string
}

interface Submitter {
  readonly directory: string
  readonly env: Environment
  /** The PBS server of a native job. */
  readonly server?: string | undefined
  /** Set if the submitter is another process. */
  readonly process?: { readonly umask: number; readonly limits: readonly ResourceLimit[] }
}

const whereVariables: Readonly<Record<Dialect, string>> = {
  slurm: 'SLURM_SUBMIT_DIR',
  pbs: 'PBS_O_WORKDIR',
  torque: 'PBS_O_WORKDIR',
  grid_engine: 'SGE_O_WORKDIR',
  lsf: 'LS_SUBCWD',
}

export function variableOptions(
  batch: BatchVariables,
  { directory, env, server, process }: Submitter,
): JobOptions {
  const named = resolved(batch.options.environment ?? [], env)
  const { out, error, join } = batch.streams
  const isSlurm = batch.dialect === 'slurm'
  const isJoined = out !== '' && out !== '/dev/null' && (join || error === out)
  const paths = { command: batch.command, directory, out, error: join ? out : error }
  return {
    // The submission directory may differ from the share root.
    environment: [{ name: whereVariables[batch.dialect], value: directory }, ...named],
    facts: {
      process: {
        umask: (process?.umask ?? ownUmask()).toString(8).padStart(3, '0'),
        ...(isJoined && { joins_streams: 1 }),
        limits: process?.limits ?? (isSlurm ? propagatedLimits(batch.options.propagate) : []),
      },
      ...(server !== undefined && { pbs_server: server }),
      ...(isSlurm && { slurm_paths: paths }),
    },
    ...(batch.wholeEnvironment && { wholeEnvironment: true }),
  }
}

/** Every scheduler sets these, whatever a job exports. */
const loginNames = /^(HOME|USER|LOGNAME|SHELL)$/
/** The task's shell or gridnode sets these. */
const taskNames = new RegExp(
  '^(_|PWD|OLDPWD|SHLVL|HOSTNAME|BASHOPTS|SHELLOPTS|PPID|E?UID|OPTIND|NODE_(DISABLE_)?COMPILE_CACHE|' +
    'GRIDNODE_(?!(DIR|USER_KEY|BATCH_.*|SHARE.*)$).*)$',
)

/**
 * [OWNER-3] Returns shell code that exports what the plain scheduler would pass to the job, and the
 * signed job omits because other sites may read it.
 */
export function privateVariables(options: JobOptions, env: Environment): string {
  const { sent, withheld } = inheritedVariables({ options, env })
  const named = new Set(
    [...(options.runVariables ?? []), ...(options.environment ?? [])].map(({ name }) => name),
  )
  let code = ''
  for (const [name, value] of Object.entries(env)) {
    if (value === undefined || sent.has(name) || named.has(name)) continue
    if (!isPlainName(name) || !isPossibleVariable(name, value) || taskNames.test(name)) continue
    if (!options.wholeEnvironment && !loginNames.test(name)) continue
    // Those of a scheduler's job describe the job from which this one is submitted.
    const isScheduler = isSchedulerVariable(name)
    if (isScheduler && !withheld.scheduler.includes(name) && name !== 'SLURM_CONF') continue
    const line = `${isScheduler ? `[ -n "$${name}" ] || ` : ''}export ${name}=${quotedWord(value)}\n`
    if (!exceedsBytes(code + line, privateVariablesBytesMax)) code += line
  }
  return code
}

function resolved(named: readonly EnvironmentOption[], env: Environment): EnvironmentOption[] {
  return named.flatMap(({ name, value = env[name] }) =>
    value === undefined ? [] : { name, value },
  )
}
