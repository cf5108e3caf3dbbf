// Provides the commands with which a task queries, requeues and cancels its own job, and rejects
// submissions. The host's commands would act on the host's scheduler, where the job has a different
// id and a new job would not be charged to any user. The commands are POSIX shell scripts and need
// no connection to the daemon: a request is a marker file, which the daemon reads after the task
// has finished.

import { posix } from 'node:path'
import { shownId, shownTaskId, type NumberedJob } from '../../../protocol/base/decimal-id.ts'
import { quotedWord, singleQuoted } from '../../../protocol/base/shell-word.ts'
import type { JobVariables } from '../../../protocol/rules/jobs/job-variables.ts'
import type { Dialect, JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { expandPattern } from '../../../protocol/rules/jobs/output-paths.ts'
import { refusedDirectory, submitCommands } from '../../../protocol/rules/jobs/refused-commands.ts'
import { readProgram } from '../../system/program-file.ts'

/** Names of the marker files in `.gridnode/`. Each is the final state that it requests. */
export const endMarkers = ['cancelled', 'requeued'] as const

interface OwnJob extends NumberedJob {
  readonly document: JobDocument
  readonly task: number
  readonly site: string
  readonly restarts?: number | undefined
}

/** Command names, and a shell function `command_NAME` for each. */
interface OwnCommands {
  readonly names: readonly string[]
  readonly functions: string
}

const pbsCommands: OwnCommands = {
  names: ['qstat', 'qrerun', 'qdel'],
  functions: readProgram('./programs/own-job-pbs.sh', import.meta.url),
}

const commandsOf: Readonly<Record<Dialect, OwnCommands>> = {
  slurm: {
    names: ['scontrol', 'squeue', 'scancel', 'sacct', 'sstat', 'seff'],
    functions: readProgram('./programs/own-job-slurm.sh', import.meta.url),
  },
  pbs: pbsCommands,
  torque: pbsCommands,
  lsf: {
    names: ['bjobs', 'brequeue', 'bkill'],
    functions: readProgram('./programs/own-job-lsf.sh', import.meta.url),
  },
  grid_engine: {
    names: ['qstat', 'qmod', 'qdel'],
    functions: readProgram('./programs/own-job-grid-engine.sh', import.meta.url),
  },
}

const noSubmission =
  'a gridnode job cannot submit jobs unless it was submitted with --may-submit. To continue a ' +
  'long run, requeue the job (scontrol requeue), or submit a chain beforehand ' +
  '(sbatch --dependency=singleton)'

/** [VAR-2] Defines the functions of a stand-in command, whose caller may ignore its exit code. */
export const refusalFunctions = `note_refusal() { [ -e "${refusedDirectory}/$gn_command" ] || :; }
fail() { note_refusal; printf '%s: error: %s\\n' "$gn_command" "$1" >&2; exit 1; }`

/** Shell code that writes the command `$gn_name`, which rejects submissions. */
export const writeRefusal = `printf '#!/bin/sh\\ngn_command=%s\\n%s\\n' $gn_name ${singleQuoted(
  `${refusalFunctions}\nfail ${quotedWord(noSubmission)}`,
)} >.gridnode/bin/$gn_name`

const common = readProgram('./programs/own-job.sh', import.meta.url)

/** Keeps the group's read access, without which the daemon needs sudo to collect a task. */
export const makeExecutable = 'LC_ALL=C chmod -R u=rwx,g-w,o='

/** Shell code that rejects submissions, for a task without a preface on a host with a scheduler. */
export const refuseSubmissions = `mkdir -p .gridnode/bin
for gn_name in ${submitCommands.join(' ')}; do
  ! command -v $gn_name >/dev/null || ${writeRefusal}
done
${makeExecutable} .gridnode/bin
PATH=$PWD/.gridnode/bin:$PATH`

/** Shell code that removes the commands with which the preface rejects submissions. */
export const allowSubmissions = `rm -f ${submitCommands.map((name) => `.gridnode/bin/${name}`).join(' ')}`

/**
 * Returns shell code for the preface that writes the commands to `.gridnode/bin`. It must run
 * after `nodesSetup`, before that directory is added to PATH, and before the variables of the host's
 * scheduler are removed. `stepSetup` makes them executable.
 */
export function ownJobCommands(own: OwnJob, named: JobVariables['named']): string {
  const { document, task, restarts } = own
  const { names = [], functions = '' } = document.dialect ? commandsOf[document.dialect] : {}
  const facts = {
    id: shownId(own),
    raw_id: ownId(own),
    task: document.array === 1 ? String(task) : '',
    name: document.name,
    user: document.user,
    queue: document.queue ?? 'gridnode',
    project: document.project ?? '',
    cores: String(document.cores),
    memory_mib: String(document.memory_mib),
    restarts: String(restarts ?? 0),
    no_requeue: requeueBlocker(own),
    no_submission: noSubmission,
    ...(document.dialect === 'slurm' && slurmFacts(own, named)),
  }
  const lines = Object.entries(facts).map(([name, value]) => `gn_${name}=${quotedWord(value)}`)
  const handlers = [
    ...submitCommands.map((name) => `${name}:submit`),
    ...names.map((name) => `${name}:${name}`),
  ]
  const commands = `{ read -r gn_started; read -r gn_pid; read -r gn_node; read -r gn_walltime; read -r gn_scontrol
  read -r gn_directory; } <"$gn_own/job"
${lines.join('\n')}
${refusalFunctions}
${common}
${functions}`
  return `[ -d .gridnode/bin ] || mkdir -p .gridnode/bin
gn_started=$(LC_ALL=C date +%s) gn_scontrol=
[ -z "$SLURM_JOB_ID" ] || gn_scontrol=$(PATH=\${GRIDNODE_HOST_PATH:-$PATH}; command -v scontrol)
printf '%s\\n' "$gn_started" $$ "$gn_here" "$GRIDNODE_WALLTIME_SECONDS" "$gn_scontrol" \\
  "$PWD" >.gridnode/job
printf '%s\\n' ${singleQuoted(commands)} >.gridnode/commands
for gn_name in ${handlers.join(' ')}; do
  printf '%s\\n' '#!/bin/sh' "gn_command=\${gn_name%:*}"' gn_own=\${0%/*}/..' \\
    '. "$gn_own/commands"' "command_\${gn_name#*:}"' "$@"' >".gridnode/bin/\${gn_name%:*}"
done
export GRIDNODE_COMMANDS="$PWD/.gridnode/bin"`
}

/** [VAR-12] Returns the facts that the home's Slurm would report, as far as the home has sent them. */
function slurmFacts(own: OwnJob, named: JobVariables['named']): Record<string, string> {
  const { document, task, site } = own
  const { name, user, array } = document
  const paths = document.slurm_paths
  const naming = { ...own, dialect: 'slurm', name, user, array: array === 1 } as const
  const file = (pattern: string): string =>
    posix.resolve('/', paths!.directory, expandPattern(naming, { task, site }, pattern))
  const facts = {
    // A forwarded array task is a job of its own.
    ...(array === 0 && {
      id: named.get('SLURM_ARRAY_JOB_ID'),
      task: named.get('SLURM_ARRAY_TASK_ID'),
    }),
    name: named.get('SLURM_JOB_NAME'),
    queue: named.get('SLURM_JOB_PARTITION'),
    project: named.get('SLURM_JOB_ACCOUNT'),
    script: paths?.command,
    work_directory: paths?.directory,
    stdout: paths && file(paths.out),
    stderr: paths && file(paths.error),
  }
  return Object.fromEntries(
    Object.entries(facts).filter((fact): fact is [string, string] => fact[1] !== undefined),
  )
}

/** Returns the id that only this task has. */
export function ownId(own: OwnJob): string {
  return own.document.array === 1 ? shownTaskId(own, own.task) : shownId(own)
}

function requeueBlocker({ document }: OwnJob): string {
  if (document.rerun === 0) return 'this job was submitted as not rerunnable'
  return document.inherits === 1
    ? ''
    : 'this job keeps no files between runs, so it cannot be requeued'
}
