# The functions that the commands for a task's own job share. Each dialect's file adds a function
# `command_NAME` for each command.
#
# Parameters: `gn_command`, `gn_own`, and `refusalFunctions` and the facts of the job in own-job.ts.
# shellcheck shell=sh

gn_now=$(date +%s)
gn_used=$((gn_now - gn_started))
gn_left=$((gn_used < gn_walltime ? gn_walltime - gn_used : 0))
# Inside a step, the host's scheduler has set its own id.
is_own() {
  case $1 in
    '') false ;;
    "$gn_id" | "$gn_raw_id" | "$gn_id"[_.]"$gn_task" | "${gn_id}[$gn_task]") ;;
    "$SLURM_JOB_ID" | "$PBS_JOBID" | "$LSB_JOBID" | "$JOB_ID") ;;
    *) false ;;
  esac
}
require_own() {
  [ -n "$1" ] || fail 'no job id given'
  is_own "$1" || fail "job $1 is not this job ($gn_id); a gridnode job can query and control only itself"
}
# For commands that take the job as their last argument.
require_last() { word=; for word; do :; done; require_own "$word"; }
clock() { printf '%02d:%02d:%02d' $(($1 / 3600)) $(($1 / 60 % 60)) $(($1 % 60)); }
# Lists the script and its descendants, excluding this command.
processes() {
  cat /proc/[0-9]*/stat 2>/dev/null | awk -v top="$gn_pid" -v self=$$ '
    { pid = $1; sub(/.*\) /, ""); parent[pid] = $2 }
    END {
      for (pid in parent) {
        for (at = pid; at + 0 > 1 && at != top && at != self; ) at = parent[at]
        if (at == top) print pid
      }
    }'
}
is_first_node() { [ "$(uname -n)" = "$gn_node" ]; }
# shellcheck disable=SC2046,SC2086 # Lists of process IDs.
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
command_submit() { fail "$gn_no_submission"; }
