// Implements the PBS, Torque, LSF and Grid Engine commands for a task's own job, as shell functions
// for own-job.ts.

import type { OwnCommands } from './own-commands.ts'

/** These commands take the job as their last argument. */
const lastArgument = 'require_last() { word=; for word; do :; done; require_own "$word"; }'

export const pbsCommands: OwnCommands = {
  names: ['qstat', 'qrerun', 'qdel'],
  functions: `${lastArgument}
command_qrerun() { require_last "$@"; requeue; }
command_qdel() { require_last "$@"; end_job cancelled; }
command_qstat() {
  case $1 in -f | -f1 | -fw | -fx | -xf) ;; *)
    fail "only 'qstat -f \\$PBS_JOBID' is available inside a gridnode job" ;;
  esac
  require_last "$@"
  cat <<END
Job Id: $word
    Job_Name = $gn_name
    Job_Owner = $gn_user@$GRIDNODE_HOME
    resources_used.walltime = $(clock "$gn_used")
    job_state = R
    queue = $gn_queue
    Resource_List.mem = \${gn_memory_mib}mb
    Resource_List.ncpus = $gn_cores
    Resource_List.walltime = $(clock "$gn_walltime")
    Walltime.Remaining = $gn_left
    run_count = $((gn_restarts + 1))

END
}`,
}

export const lsfCommands: OwnCommands = {
  names: ['bjobs', 'brequeue', 'bkill'],
  functions: `${lastArgument}
command_brequeue() { require_last "$@"; requeue; }
command_bkill() {
  [ $# -le 1 ] || fail "only 'bkill \\$LSB_JOBID' is available inside a gridnode job"
  require_own "$1"
  end_job cancelled
}
command_bjobs() {
  fields='jobid user stat queue job_name' header=yes head= row=
  while [ $# -gt 0 ]; do
    case $1 in
      -noheader) header= ;;
      -o) fields=$2; shift ;;
      -*) fail "$1 is not available inside a gridnode job, which sees only itself" ;;
      *) require_own "$1" ;;
    esac
    shift
  done
  for word in $(printf %s "$fields" | tr A-Z a-z); do
    case \${word%%:*} in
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
    head="\${head:+$head }\${word%%:*}" row="\${row:+$row }$value"
  done
  [ -z "$header" ] || printf '%s\\n' "$head" | tr a-z A-Z
  printf '%s\\n' "$row"
}`,
}

export const gridEngineCommands: OwnCommands = {
  names: ['qstat', 'qmod', 'qdel'],
  functions: `command_qmod() {
  [ "$1" != -f ] || shift
  case $1 in -r | -rj) ;; *)
    fail "only 'qmod -rj \\$JOB_ID' is available inside a gridnode job" ;;
  esac
  require_own "$2"
  requeue
}
command_qdel() { require_own "$1"; end_job cancelled; }
command_qstat() {
  [ "$1" = -j ] || fail "only 'qstat -j \\$JOB_ID' is available inside a gridnode job"
  require_own "$2"
  cat <<END
==============================================================
job_number:                 $gn_id
owner:                      $gn_user
cwd:                        $gn_directory
hard resource_list:         h_rt=$gn_walltime
job_name:                   $gn_name
END
}`,
}
