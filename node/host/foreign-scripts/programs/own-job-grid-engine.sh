# Implements the Grid Engine commands for a task's own job. It follows own-job.sh.
# shellcheck shell=sh

command_qmod() {
  [ "$1" != -f ] || shift
  case $1 in -r | -rj) ;; *)
    fail "only 'qmod -rj \$JOB_ID' is available inside a gridnode job" ;;
  esac
  require_own "$2"
  requeue
}
command_qdel() { require_own "$1"; end_job cancelled; }
command_qstat() {
  [ "$1" = -j ] || fail "only 'qstat -j \$JOB_ID' is available inside a gridnode job"
  require_own "$2"
  cat <<END
==============================================================
job_number:                 $gn_id
owner:                      $gn_user
cwd:                        $gn_directory
hard resource_list:         h_rt=$gn_walltime
job_name:                   $gn_name
END
}
