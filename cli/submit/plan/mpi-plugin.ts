// [VAR-11] Sends the MPI plugin that srun would use at the job's home.

import type { SharePolicy } from '../../../protocol/api/quotes.ts'
import { mpiTypeVariable } from '../../../protocol/rules/jobs/job-variables.ts'
import type { Terminal } from '../../base/terminal.ts'
import type { ScannedWork } from './scan-work.ts'

/** Returns the variable, unless the job has it already, or its home does not run Slurm. */
export function mpiVariables(
  { options, inheritsEnvironment, sends }: ScannedWork & { readonly sends: string },
  { mpiDefault }: SharePolicy,
  env: Terminal['env'],
): { name: string; value: string }[] {
  if (sends !== 'directory') return []
  const isNamed = options.environment?.some(({ name }) => name === mpiTypeVariable)
  if (isNamed) return []
  const value = (inheritsEnvironment && env[mpiTypeVariable]) || mpiDefault
  return value ? [{ name: mpiTypeVariable, value }] : []
}
