// Builds the environment options of a job that a batch command submits.

import type { Dialect } from '../../../protocol/rules/jobs/job.ts'
import {
  encodeProcessSettings,
  processVariable,
  propagateVariable,
} from '../../../protocol/rules/jobs/process-settings.ts'
import type {
  EnvironmentOption,
  JobOptions,
} from '../../../protocol/scripts/options/job-options.ts'
import { ownUmask } from '../../base/file-modes.ts'
import type { JobRecord } from '../../results/records.ts'
import { propagatedLimits } from '../../submit/resource-limits.ts'

type Environment = Readonly<Record<string, string | undefined>>

interface Batch {
  readonly dialect: Dialect
  readonly options: JobOptions
  readonly wholeEnvironment: boolean
  readonly streams: JobRecord['streams']
}

const whereVariables: Readonly<Record<Dialect, string>> = {
  slurm: 'SLURM_SUBMIT_DIR',
  pbs: 'PBS_O_WORKDIR',
  torque: 'PBS_O_WORKDIR',
  grid_engine: 'SGE_O_WORKDIR',
  lsf: 'LS_SUBCWD',
}

export function variableOptions(
  batch: Batch,
  { directory, env }: { readonly directory: string; readonly env: Environment },
): JobOptions {
  const named = resolved(batch.options.environment ?? [], env)
  const propagate = named.findLast(({ name }) => name === propagateVariable)?.value
  const { out, error, join } = batch.streams
  const settings = encodeProcessSettings({
    umask: ownUmask().toString(8).padStart(3, '0'),
    joinsStreams: out !== '' && out !== '/dev/null' && (join || error === out),
    limits: batch.dialect === 'slurm' ? propagatedLimits(propagate) : [],
  })
  return {
    environment: [
      // The submission directory may differ from the share root.
      { name: whereVariables[batch.dialect], value: directory },
      ...named.filter(({ name }) => name !== propagateVariable),
      { name: processVariable, value: settings },
    ],
    ...(batch.wholeEnvironment && { wholeEnvironment: true }),
  }
}

function resolved(named: readonly EnvironmentOption[], env: Environment): EnvironmentOption[] {
  return named.flatMap(({ name, value = env[name] }) =>
    value === undefined ? [] : { name, value },
  )
}
