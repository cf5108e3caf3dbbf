# The part of an emulated launcher (launcher.ts) that starts the tasks. The part before it has
# parsed and removed the options. It has set `GN_TASKS` and `nodes` (the number of nodes required),
# and may have set:
#
# - `GN_IN`, `GN_OUT`, `GN_ERR`: files for the streams, and `gn_mode`, which is `append` to keep them;
# - `GN_GPUS`: GPUs per `GN_SHARE` tasks;
# - `GN_PROGRAMS`: the argument is a list of programs;
# - `mpi`: `none` to disable mpiexec.
#
# Parameter: `gn_missing`, the software that the host lacks.
# shellcheck shell=sh

[ $# -gt 0 ] || fail 'no command given'
case $GN_TASKS in *[!0-9]* | 0) fail "expected a number of tasks, got '$GN_TASKS'" ;; esac
if [ "$GN_TASKS" -gt 1 ] && [ "${nodes:-1}" -gt 1 ]; then
  fail "cannot start tasks on $nodes nodes: this host has no $gn_missing"
fi
case $GN_IN$GN_OUT$GN_ERR in
  *%*) GN_INDEX=$(awk -v own=$$ '$1 == own { at = NR - 1 } END { print at + 0 }' "$gn/steps") ;;
esac
for file in "$GN_OUT" "$GN_ERR"; do
  case $gn_mode in [aA]*) break ;; esac
  # Symbols such as %p are not expanded, so several steps may share such a file.
  case $gn_command:$file in jsrun:*%*) continue ;; esac
  task=0
  while [ -n "$file" ] && [ "$task" -lt "$GN_TASKS" ]; do
    : >"$(named "$file")" || exit 1
    case $file in *%*t*) task=$((task + 1)) ;; *) break ;; esac
  done
done
export GN_INDEX GN_TASKS GN_PROGRAMS GN_GPUS GN_SHARE GN_IN GN_OUT GN_ERR
[ "$GN_TASKS" -gt 1 ] || one 0 "$@"
if [ "$mpi" != none ] && command -v mpiexec >/dev/null 2>&1; then
  # Several steps may run concurrently, each with the process count that it requests.
  export OMPI_MCA_rmaps_base_oversubscribe=true \
    OMPI_MCA_hwloc_base_binding_policy=none PRTE_MCA_hwloc_default_binding_policy=none \
    PRTE_MCA_rmaps_default_mapping_policy=:oversubscribe
  [ "$(id -u)" -gt 0 ] || export OMPI_ALLOW_RUN_AS_ROOT=1 OMPI_ALLOW_RUN_AS_ROOT_CONFIRM=1
  eval "$gn_restore"
  exec mpiexec -n "$GN_TASKS" "$0" gridnode-rank "$@"
fi
tasks=
# shellcheck disable=SC2064 # Each trap needs the signal of its iteration.
for signal in HUP INT TERM USR1 USR2; do trap "kill -$signal \$tasks 2>/dev/null" "$signal"; done
task=0
while [ "$task" -lt "$GN_TASKS" ]; do
  one "$task" "$@" &
  tasks="$tasks $!" task=$((task + 1))
done
