// Builds the environment options of a job that a batch command submits.

import type {
  EnvironmentOption,
  JobOptions,
} from '../../../protocol/scripts/options/job-options.ts'
import type { Dialect } from './records.ts'

type Environment = Readonly<Record<string, string | undefined>>

interface Batch {
  readonly dialect: Dialect
  readonly options: JobOptions
  readonly wholeEnvironment: boolean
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
  return {
    environment: [
      // The submission directory may differ from the share root.
      { name: whereVariables[batch.dialect], value: directory },
      ...resolved(batch.options.environment ?? [], env),
    ],
    ...(batch.wholeEnvironment && { wholeEnvironment: true }),
  }
}

function resolved(named: readonly EnvironmentOption[], env: Environment): EnvironmentOption[] {
  return named.flatMap(({ name, value = env[name] }) =>
    value === undefined ? [] : { name, value },
  )
}
