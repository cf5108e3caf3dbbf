# Implements the LSF commands for a task's own job. It follows own-job.sh.
# shellcheck shell=sh

command_brequeue() { require_last "$@"; requeue; }
command_bkill() {
  [ $# -le 1 ] || fail "only 'bkill \$LSB_JOBID' is available inside a gridnode job"
  require_own "$1"
  end_job cancelled
}
# shellcheck disable=SC2018,SC2019 # Field names are ASCII.
command_bjobs() {
  fields='jobid user stat queue job_name' header=yes head= row= asked=
  while [ $# -gt 0 ]; do
    case $1 in
      -noheader) header= ;;
      -o) fields=$2; shift ;;
      -*) fail "$1 is not available inside a gridnode job, which sees only itself" ;;
      *) require_own "$1"; asked=$1 ;;
    esac
    shift
  done
  # The home would also list other jobs.
  [ -n "$asked" ] || note_refusal
  for word in $(printf %s "$fields" | tr A-Z a-z); do
    case ${word%%:*} in
      jobid | id) value=$gn_id ;;
      user) value=$gn_user ;;
      stat) value=RUN ;;
      queue) value=$gn_queue ;;
      job_name | name) value=$gn_name ;;
      run_time) value="$gn_used second(s)" ;;
      time_left) value=$(printf '%d:%02d L' $((gn_left / 3600)) $((gn_left / 60 % 60))) ;;
      runtimelimit) value=$((gn_walltime / 60)).$((gn_walltime % 60 / 6)) ;;
      *) fail "the field $word is not available inside a gridnode job" ;;
    esac
    head="${head:+$head }${word%%:*}" row="${row:+$row }$value"
  done
  [ -z "$header" ] || printf '%s\n' "$head" | tr a-z A-Z
  printf '%s\n' "$row"
}
