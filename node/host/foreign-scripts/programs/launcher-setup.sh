# The first part of an emulated launcher (launcher.ts). It follows exec-command.sh and file-pattern.sh.
#
# Parameters: `gn_command`, its name; `refusalFunctions` of own-job.ts; and the function `gn_numbers`,
# which exports the variables of task number `$task` of `$GN_TASKS`.
# shellcheck shell=sh

# The shell variables of the emulations. If the job exports one, the command gets the job's value.
gn_restore=
for gn_name in task tasks line from to gn mpi nodes file signal code got value each depth \
  here hosts slots word number sets cores; do
  eval "[ -n \"\${$gn_name+set}\" ] && gn_was_$gn_name=\$$gn_name" &&
    gn_restore="$gn_restore $gn_name=\$gn_was_$gn_name"
done
# Runs one task. The arguments are its number and the command.
one() {
  task=$1
  shift
  gn_numbers
  if [ -n "$GN_PROGRAMS" ]; then
    line=$(awk -v task="$task" '!/^[ \t]*(#|$)/ {
      for (i = split($1, part, ","); i > 0; i--) {
        many = split(part[i], end, "-")
        if (part[i] != "*" && (task < end[1] + 0 || task > end[many] + 0)) continue
        offset = task - (part[i] == "*" ? 0 : end[1])
        sub(/^[ \t]*[^ \t]+[ \t]+/, ""); gsub(/%t/, task); gsub(/%o/, offset); print; exit
      }
    }' "$1")
    [ -n "$line" ] || fail "$1 specifies no program for task $task"
    eval "set -- $line"
  fi
  if [ -n "$GN_GPUS" ] && [ -n "$CUDA_VISIBLE_DEVICES" ]; then
    # shellcheck disable=SC2017 # The quotient is the number of the resource set.
    from=$((task / ${GN_SHARE:-1} * GN_GPUS + 1))
    to=$((from + GN_GPUS - 1))
    CUDA_VISIBLE_DEVICES=$(printf %s "$CUDA_VISIBLE_DEVICES" | cut -d, -f "$from-$to")
  fi
  [ -z "$GN_IN" ] || exec <"$(named "$GN_IN")" || exit 1
  [ -z "$GN_OUT" ] || exec >>"$(named "$GN_OUT")" || exit 1
  if [ -n "$GN_ERR" ]; then exec 2>>"$(named "$GN_ERR")" || exit 1
  elif [ -n "$GN_OUT" ]; then exec 2>&1; fi
  unset GN_TASKS GN_PROGRAMS GN_GPUS GN_SHARE GN_IN GN_OUT GN_ERR GN_INDEX
  eval "$gn_restore"
  gn_exec "$@"
}
named() {
  gn_expand "$1" "$task"
  case $1 in
    none) echo /dev/null ;;
    *\\*) printf %s "$1" | tr -d '\134' ;;
    *) printf %s "$gn_path" ;;
  esac
}
# A variable would also reach the `srun --version` that the mpiexec of Open MPI 5 runs.
if [ "$1" = gridnode-rank ]; then
  shift
  one "${OMPI_COMM_WORLD_RANK:-${PMI_RANK:-${PMIX_RANK:-0}}}" "$@"
fi
gn=${0%/bin/*}
# Records this process, so that signals can be sent to all steps.
[ "$1" = --version ] || echo $$ >>"$gn/steps"
GN_TASKS= GN_PROGRAMS= GN_GPUS= GN_SHARE= GN_IN= GN_OUT= GN_ERR= gn_mode= mpi= nodes=
