# Implements the PBS and Torque commands for a task's own job. It follows own-job.sh.
# shellcheck shell=sh

command_qrerun() { require_last "$@"; requeue; }
command_qdel() { require_last "$@"; end_job cancelled; }
command_qstat() {
  case $1 in -f | -f1 | -fw | -fx | -xf) ;; *)
    fail "only 'qstat -f \$PBS_JOBID' is available inside a gridnode job" ;;
  esac
  require_last "$@"
  # Further words select other jobs or another format.
  [ $# -eq 2 ] || note_refusal
  cat <<END
Job Id: $word
    Job_Name = $gn_name
    Job_Owner = $gn_user@$GRIDNODE_HOME
    resources_used.walltime = $(clock "$gn_used")
    job_state = R
    queue = $gn_queue
    Resource_List.mem = ${gn_memory_mib}mb
    Resource_List.ncpus = $gn_cores
    Resource_List.walltime = $(clock "$gn_walltime")
    Walltime.Remaining = $gn_left
    run_count = $((gn_restarts + 1))

END
}
