// Generates an emulation of a scheduler's launcher (srun, jsrun, aprun) for hosts that lack it: a
// POSIX shell script on the task's PATH. It starts a command once per task of the job, all on the
// script's node, forwards signals, and exits with the highest exit code. It uses mpiexec if that is
// available, so that MPI processes find each other. Unsupported requests are rejected with a
// message on standard error.

import { awaitChild } from '../../scheduler/processes/await-child.ts'
import { execCommand } from './step.ts'

interface LauncherSpec {
  readonly name: string
  /** Name of the software that the host lacks, for error messages. */
  readonly missing: string
  /** Shell code that exports the variables of task number `$task` of `$GN_TASKS`. */
  readonly numbers: string
  /**
   * Shell code that parses and removes the options. It sets `GN_TASKS` and `nodes` (the number of
   * nodes required), and may set:
   *
   * - `GN_OUT`, `GN_ERR`: files for the streams;
   * - `GN_GPUS`: GPUs per `GN_SHARE` tasks;
   * - `GN_PROGRAMS`: the argument is a list of programs;
   * - `mpi`: `none` to disable mpiexec.
   */
  readonly read: string
}

/** Shell variables of the emulations. If the job exports one, the command gets the job's value. */
const ownNames =
  'task tasks line from to gn mpi nodes file signal code got value each depth ' +
  'here hosts slots word number sets cores'

/** Returns the program without its first line. */
export function launcherProgram({ name, missing, numbers, read }: LauncherSpec): string {
  return `# Emulates ${name} on a host without it: starts a command once per task of the job,
# on this node. Uses mpiexec if available, so that MPI processes find each other.
gn_restore=
for gn_name in ${ownNames}; do
  eval "[ -n \\"\\\${$gn_name+set}\\" ] && gn_was_$gn_name=\\$$gn_name" &&
    gn_restore="$gn_restore $gn_name=\\$gn_was_$gn_name"
done
fail() {
  printf '${name}: error: %s\\n' "$1" >&2
  exit 1
}
# Runs one task. The arguments are its number and the command.
one() {
  task=$1
  shift
  ${numbers}
  if [ -n "$GN_PROGRAMS" ]; then
    line=$(awk -v task="$task" '!/^[ \\t]*(#|$)/ {
      for (i = split($1, part, ","); i > 0; i--) {
        many = split(part[i], end, "-")
        if (part[i] != "*" && (task < end[1] + 0 || task > end[many] + 0)) continue
        offset = task - (part[i] == "*" ? 0 : end[1])
        sub(/^[ \\t]*[^ \\t]+[ \\t]+/, ""); gsub(/%t/, task); gsub(/%o/, offset); print; exit
      }
    }' "$1")
    [ -n "$line" ] || fail "$1 specifies no program for task $task"
    eval "set -- $line"
  fi
  if [ -n "$GN_GPUS" ] && [ -n "$CUDA_VISIBLE_DEVICES" ]; then
    from=$((task / \${GN_SHARE:-1} * GN_GPUS + 1))
    to=$((from + GN_GPUS - 1))
    CUDA_VISIBLE_DEVICES=$(printf %s "$CUDA_VISIBLE_DEVICES" | cut -d, -f "$from-$to")
  fi
  [ -z "$GN_OUT" ] || exec >>"$(named "$GN_OUT")" || exit 1
  if [ -n "$GN_ERR" ]; then exec 2>>"$(named "$GN_ERR")" || exit 1
  elif [ -n "$GN_OUT" ]; then exec 2>&1; fi
  unset GN_TASKS GN_PROGRAMS GN_GPUS GN_SHARE GN_OUT GN_ERR
  eval "$gn_restore"
  ${execCommand}
}
named() {
  printf %s "$1" | sed -e "s/%[0-9]*t/$task/g" -e "s/%[0-9]*[jA]/$SLURM_JOB_ID$LSB_JOBID/g" \\
    -e "s/%[0-9]*a/$SLURM_ARRAY_TASK_ID/g" -e 's/^none$/\\/dev\\/null/'
}
if [ -n "$GN_STEP" ]; then
  unset GN_STEP
  one "\${OMPI_COMM_WORLD_RANK:-\${PMI_RANK:-\${PMIX_RANK:-0}}}" "$@"
fi
gn=\${0%/bin/*}
# Records this process, so that signals can be sent to all steps.
echo $$ >>"$gn/steps"
GN_TASKS= GN_PROGRAMS= GN_GPUS= GN_SHARE= GN_OUT= GN_ERR= mpi= nodes=
${read}
[ $# -gt 0 ] || fail 'no command given'
case $GN_TASKS in *[!0-9]* | 0) fail "expected a number of tasks, got '$GN_TASKS'" ;; esac
if [ "$GN_TASKS" -gt 1 ] && [ "\${nodes:-1}" -gt 1 ]; then
  fail "cannot start tasks on $nodes nodes: this host has no ${missing}"
fi
for file in "$GN_OUT" "$GN_ERR"; do
  case $file in '' | *%*) ;; *) : >"$file" || exit 1 ;; esac
done
export GN_TASKS GN_PROGRAMS GN_GPUS GN_SHARE GN_OUT GN_ERR
[ "$GN_TASKS" -gt 1 ] || one 0 "$@"
if [ "$mpi" != none ] && command -v mpiexec >/dev/null 2>&1; then
  # Several steps may run concurrently, each with the process count that it requests.
  export GN_STEP=yes OMPI_MCA_rmaps_base_oversubscribe=true \\
    OMPI_MCA_hwloc_base_binding_policy=none PRTE_MCA_hwloc_default_binding_policy=none \\
    PRTE_MCA_rmaps_default_mapping_policy=:oversubscribe
  [ "$(id -u)" -gt 0 ] || export OMPI_ALLOW_RUN_AS_ROOT=1 OMPI_ALLOW_RUN_AS_ROOT_CONFIRM=1
  eval "$gn_restore"
  exec mpiexec -n "$GN_TASKS" "$0" "$@"
fi
tasks=
for signal in HUP INT TERM USR1 USR2; do trap "kill -$signal \\$tasks 2>/dev/null" "$signal"; done
task=0
while [ "$task" -lt "$GN_TASKS" ]; do
  one "$task" "$@" &
  tasks="$tasks $!" task=$((task + 1))
done
code=0
for task in $tasks; do
  ${awaitChild({ child: 'task', code: 'got' })}
  [ "$got" -le "$code" ] || code=$got
done
exit "$code"
`
}
