// Provides the commands with which a task queries, requeues and cancels its own job, and rejects
// submissions. The host's commands would act on the host's scheduler, where the job has a different
// id and a new job would not be charged to any user. The commands are POSIX shell scripts and need
// no connection to the daemon: a request is a marker file, which the daemon reads after the task
// has finished.

import { shownId, shownTaskId, type NumberedJob } from '../../../protocol/base/decimal-id.ts'
import { quotedWord } from '../../../protocol/base/shell-word.ts'
import type { Dialect, JobDocument } from '../../../protocol/rules/jobs/job.ts'
import type { OwnCommands } from './own-commands.ts'
import { gridEngineCommands, lsfCommands, pbsCommands } from './own-job-others.ts'
import { slurmCommands } from './own-job-slurm.ts'

/** Names of the marker files in `.gridnode/`. Each is the final state that it requests. */
export const endMarkers = ['cancelled', 'requeued'] as const

interface OwnJob extends NumberedJob {
  readonly document: JobDocument
  readonly task: number
  /** Number of restarts. Absent if the home does not accept checkpoints. */
  readonly restarts?: number | undefined
}

const commandsOf: Readonly<Record<Dialect, OwnCommands>> = {
  slurm: slurmCommands,
  pbs: pbsCommands,
  torque: pbsCommands,
  lsf: lsfCommands,
  grid_engine: gridEngineCommands,
}

const submitCommands = ['sbatch', 'salloc', 'qsub', 'qresub', 'bsub', 'condor_submit']

export const noSubmission =
  'a gridnode job cannot submit jobs unless it was submitted with --may-submit. To continue a ' +
  'long run, requeue the job (scontrol requeue), or submit a chain beforehand ' +
  '(sbatch --dependency=singleton)'

const common = `fail() { printf '%s: error: %s\\n' "$gn_command" "$1" >&2; exit 1; }
gn_now=$(date +%s)
gn_used=$((gn_now - gn_started))
gn_left=$((gn_used < gn_walltime ? gn_walltime - gn_used : 0))
# Inside a step, the host's scheduler has set its own id.
require_own() {
  case $1 in
    '') fail 'no job id given' ;;
    "$gn_id" | "$gn_raw_id" | "$gn_id"[_.]"$gn_task" | "$gn_id[$gn_task]") ;;
    "$SLURM_JOB_ID" | "$PBS_JOBID" | "$LSB_JOBID" | "$JOB_ID") ;;
    *) fail "job $1 is not this job ($gn_id); a gridnode job can query and control only itself" ;;
  esac
}
clock() { printf '%02d:%02d:%02d' $(($1 / 3600)) $(($1 / 60 % 60)) $(($1 % 60)); }
# Lists the script and its descendants, excluding this command.
processes() {
  cat /proc/[0-9]*/stat 2>/dev/null | awk -v top="$gn_pid" -v self=$$ '
    { pid = $1; sub(/.*\\) /, ""); parent[pid] = $2 }
    END {
      for (pid in parent) {
        for (at = pid; at + 0 > 1 && at != top && at != self; ) at = parent[at]
        if (at == top) print pid
      }
    }'
}
is_first_node() { [ "$(uname -n)" = "$gn_node" ]; }
end_job() {
  [ ! -e "$gn_own/$1" ] || exit 0
  : >"$gn_own/$1" || exit 1
  is_first_node || {
    echo "$gn_command: this takes effect when the job's script ends" >&2
    exit 0
  }
  others=$(processes)
  (
    trap '' TERM
    for second in 1 2 3 4 5 6 7 8 9 10; do kill -0 "$gn_pid" && sleep 1 || exit; done
    kill -s KILL $(processes)
  ) </dev/null >/dev/null 2>&1 &
  kill -s TERM "$gn_pid" $others 2>/dev/null
  exit 0
}
requeue() {
  [ -z "$gn_no_requeue" ] || fail "$gn_no_requeue"
  end_job requeued
}
command_submit() { fail ${quotedWord(noSubmission)}; }`

/** Shell code that rejects submissions, for a task without a preface on a host with a scheduler. */
export const refuseSubmissions = `mkdir -p .gridnode/bin
for gn_name in ${submitCommands.join(' ')}; do
  ! command -v $gn_name >/dev/null || printf '#!/bin/sh\\necho %s: error: %s >&2; exit 1\\n' \\
    $gn_name ${quotedWord(quotedWord(noSubmission))} >.gridnode/bin/$gn_name
done
chmod -R 700 .gridnode/bin
PATH=$PWD/.gridnode/bin:$PATH`

/** Shell code that removes the commands with which the preface rejects submissions. */
export const allowSubmissions = `rm -f ${submitCommands.map((name) => `.gridnode/bin/${name}`).join(' ')}`

/**
 * Returns shell code for the preface that writes the commands to `.gridnode/bin`. It must run
 * before that directory is added to PATH and before the variables of the host's scheduler are
 * removed.
 */
export function ownJobCommands(own: OwnJob): string {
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
  }
  const lines = Object.entries(facts).map(([name, value]) => `gn_${name}=${quotedWord(value)}`)
  const handlers = [
    ...submitCommands.map((name) => `${name}:submit`),
    ...names.map((name) => `${name}:${name}`),
  ]
  return `mkdir -p .gridnode/bin
gn_started=$(date +%s) gn_scontrol=
[ -z "$SLURM_JOB_ID" ] || gn_scontrol=$(PATH=\${GRIDNODE_HOST_PATH:-$PATH}; command -v scontrol)
printf '%s\\n' "$gn_started" $$ "$(uname -n)" "$GRIDNODE_WALLTIME_SECONDS" "$gn_scontrol" \\
  "$PWD" >.gridnode/job
cat >.gridnode/commands <<'GN_PROGRAM_END'
{ read -r gn_started; read -r gn_pid; read -r gn_node; read -r gn_walltime; read -r gn_scontrol
  read -r gn_directory; } <"$gn_own/job"
${lines.join('\n')}
${common}
${functions}
GN_PROGRAM_END
for gn_name in ${handlers.join(' ')}; do
  printf '%s\\n' '#!/bin/sh' "gn_command=\${gn_name%:*}"' gn_own=\${0%/*}/..' \\
    '. "$gn_own/commands"' "command_\${gn_name#*:}"' "$@"' >".gridnode/bin/\${gn_name%:*}"
done
chmod 700 .gridnode/bin/*
export GRIDNODE_COMMANDS="$PWD/.gridnode/bin"`
}

/** Returns the id that only this task has. It is long if the home assigns no numbers. */
export function ownId(own: OwnJob): string {
  return own.document.array === 1 ? shownTaskId(own, own.task) : shownId(own)
}

function requeueBlocker({ document, restarts }: OwnJob): string {
  if (document.rerun === 0) return 'this job was submitted as not rerunnable'
  return restarts !== undefined && document.inherits === 1
    ? ''
    : 'this job was submitted with an earlier version of gridnode, which cannot requeue it'
}
