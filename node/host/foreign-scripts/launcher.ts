// Generates an emulation of a scheduler's launcher (srun, jsrun, aprun) for hosts that lack it: a
// POSIX shell script on the task's PATH. It starts a command once per task of the job, all on the
// script's node, forwards signals, and exits with the highest exit code. It uses mpiexec if that is
// available, so that MPI processes find each other. Unsupported requests are rejected with a
// message on standard error.

import { awaitChild } from '../../scheduler/processes/await-child.ts'
import { readProgram } from '../../system/program-file.ts'
import { refusalFunctions } from './own-job.ts'
import { execFunction, patternFunction } from './step.ts'

interface LauncherSpec {
  readonly name: string
  /** Name of the software that the host lacks, for error messages. */
  readonly missing: string
  /** Shell code that exports the variables of task number `$task` of `$GN_TASKS`. */
  readonly numbers: string
  /** Shell code that parses the options for launcher-start.sh. */
  readonly read: string
}

const setup = readProgram('./programs/launcher-setup.sh', import.meta.url)
const start = readProgram('./programs/launcher-start.sh', import.meta.url)

export const srunProgram = launcherProgram({
  name: 'srun',
  missing: 'Slurm',
  numbers:
    'export SLURM_PROCID="$task" SLURM_LOCALID="$task" SLURM_NTASKS="$GN_TASKS" ' +
    'SLURM_NPROCS="$GN_TASKS"',
  read: readProgram('./programs/srun.sh', import.meta.url),
})

export const jsrunProgram = launcherProgram({
  name: 'jsrun',
  missing: 'jsrun',
  numbers: `export JSM_NAMESPACE_RANK="$task" JSM_NAMESPACE_LOCAL_RANK="$task" PMIX_RANK="$task"
  export OMPI_COMM_WORLD_RANK="$task" OMPI_COMM_WORLD_LOCAL_RANK="$task"
  export JSM_NAMESPACE_SIZE="$GN_TASKS" OMPI_COMM_WORLD_SIZE="$GN_TASKS"`,
  read: readProgram('./programs/jsrun.sh', import.meta.url),
})

export const aprunProgram = launcherProgram({
  name: 'aprun',
  missing: 'aprun',
  numbers: 'export ALPS_APP_PE="$task"',
  read: readProgram('./programs/aprun.sh', import.meta.url),
})

/** Returns the program without its first line. */
function launcherProgram({ name, missing, numbers, read }: LauncherSpec): string {
  return `# Emulates ${name} on a host without it: starts a command once per task of the job,
# on this node. Uses mpiexec if available, so that MPI processes find each other.
gn_command=${name} gn_missing=${missing}
gn_numbers() {
  ${numbers}
}
${refusalFunctions}
${execFunction}
${patternFunction}
${setup}
${read}
${start}
code=0
for task in $tasks; do
  ${awaitChild({ child: 'task', code: 'got' })}
  [ "$got" -le "$code" ] || code=$got
done
exit "$code"
`
}
