// Writes a stand-in for a scheduler's launcher (srun, jsrun, aprun), for hosts that do not have it:
// a program in plain sh on the task's PATH. It starts a command once for each task of the job, all
// on the script's node, and passes signals on. Its exit code is the highest of theirs. If there is
// an mpiexec it uses that, so that MPI processes find each other. It refuses what it cannot honour,
// with a line on standard error.

import { execCommand } from './step.ts'

export interface LauncherWords {
  readonly name: string
  /** What the host does not have. */
  readonly missing: string
  /** Shell text that exports the variables of task number `$task` of `$GN_TASKS`. */
  readonly numbers: string
  /**
   * Shell text that takes the options off the arguments. It sets `GN_TASKS` and `nodes`, how many
   * nodes they need, and may set
   *
   * - `GN_OUT`, `GN_ERR`: files for the streams;
   * - `GN_GPUS`: graphics processors for each `GN_SHARE` tasks;
   * - `GN_PROGRAMS`: the argument is a list of programs;
   * - `mpi`: `none` for no mpiexec.
   */
  readonly read: string
}

/** The stand-ins' shell variables. If the job exports one, the command gets the job's value. */
const ownNames =
  'task tasks line from to gn mpi nodes file signal code got value each depth ' +
  'here hosts slots word number sets cores'

/** Returns the program without its first line. */
export function launcherProgram({ name, missing, numbers, read }: LauncherWords): string {
  return `# Stands in for ${name} at a host without it: starts a command as often as the job has
# tasks, on this node; by mpiexec where there is one, so that processes of an MPI find each other.
gn_restore=
for gn_name in ${ownNames}; do
  eval "[ -n \\"\\\${$gn_name+set}\\" ] && gn_was_$gn_name=\\$$gn_name" &&
    gn_restore="$gn_restore $gn_name=\\$gn_was_$gn_name"
done
fail() {
  printf '${name}: error: %s\\n' "$1" >&2
  exit 1
}
# One task: its number, then the command.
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
    [ -n "$line" ] || fail "$1 names no program for task $task"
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
# Who sends a signal to all that was started finds it here.
echo $$ >>"$gn/steps"
GN_TASKS= GN_PROGRAMS= GN_GPUS= GN_SHARE= GN_OUT= GN_ERR= mpi= nodes=
${read}
[ $# -gt 0 ] || fail 'a command is missing'
case $GN_TASKS in *[!0-9]* | 0) fail "expected a number of tasks, got '$GN_TASKS'" ;; esac
if [ "$GN_TASKS" -gt 1 ] && [ "\${nodes:-1}" -gt 1 ]; then
  fail "this host has no ${missing}, and nothing is started on other nodes: it takes $nodes"
fi
for file in "$GN_OUT" "$GN_ERR"; do
  case $file in '' | *%*) ;; *) : >"$file" || exit 1 ;; esac
done
export GN_TASKS GN_PROGRAMS GN_GPUS GN_SHARE GN_OUT GN_ERR
[ "$GN_TASKS" -gt 1 ] || one 0 "$@"
if [ "$mpi" != none ] && command -v mpiexec >/dev/null 2>&1; then
  # Several may run at once, each with as many processes as it says.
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
  # A signal ends the waiting, not the task.
  while wait "$task"; got=$?; kill -0 "$task" 2>/dev/null; do :; done
  [ "$got" -le "$code" ] || code=$got
done
exit "$code"
`
}
