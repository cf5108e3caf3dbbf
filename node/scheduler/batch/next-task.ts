// Generates the part of the job script that runs further tasks of a tranche in the same job. Pure.
//
// The code uses the variables and functions that job-script.ts defines.

export interface LoopOptions {
  readonly tasks: number
  readonly worklifeSeconds: number
  /** The task stays in the script's process group. */
  readonly shared: boolean
  /** See `ScriptDialect`. */
  readonly cancelCommand: string | undefined
}

/** Sets the variables for the task that this job started last. */
export const selectLatestTask = `[ ! -f "$job_base.next" ] || while read -r next; do
    case $next in *[!0-9]* | '') ;; *) place "$next" ;; esac
  done <"$job_base.next"`

/** Number of lanes that the tasks are divided into. Each lane is searched backward. */
const lanes = 32

/**
 * Generates the loop that starts unclaimed tasks as long as the scheduler's time limit leaves each
 * its full walltime. The scheduler starts an array from the front, so the loop takes tasks from the
 * back. Each job visits the lanes in a different order, so that few jobs contend for the same task.
 */
export function nextTaskLoop({
  tasks,
  worklifeSeconds,
  shared,
  cancelCommand,
}: LoopOptions): string {
  return `last=${tasks - 1} lanes=0 at=-1 followed= searched=
${cancelCommand === undefined ? '' : idleJobCancellation(cancelCommand)}
follow() {
  [ -z "$how" ] && [ ! -e "$job_base.last" ] && [ ! -s "$base.setup" ] || return
  # The job may be about to be terminated too. The other tasks have their own jobs.
  case $code in 137 | 143) return 1 ;; esac
  read -r now idle </proc/uptime
  [ $((\${now%.*} - \${began%.*})) -lt ${worklifeSeconds} ] || return
  while :; do
    while [ "$at" -ge 0 ]; do
      next=$at at=$((at - ${lanes}))
      place "$next" && [ ! -e "$base.start" ] && [ -d "$directory" ] || continue
      # Record the position first, so that the driver finds every claimed task.
      echo "$next" >>"$job_base.next"
      claim && return
    done
    [ -z "$searched" ] || create "$searched" ''
    searched=
    [ "$lanes" -lt ${lanes} ] || break
    lane=$(((position + lanes * (2 * position + 1)) % ${lanes})) lanes=$((lanes + 1))
    [ "$lane" -le "$last" ] || continue
    at=$((last - (last - lane) % ${lanes}))
    # Mark a lane that has no task left, so that not every job has to visit every task.
    [ "$at" -ge ${lanes} ] && place "$at" || continue
    if [ -e "$base.lane" ]; then at=-1; else searched=$base.lane; fi
  done
  ${cancelCommand === undefined ? '' : '[ -z "$followed" ] || cancel_idle'}
  return 1
}
while hint && follow; do
  # Processes left by the previous task would use the resources of this task.
  ${shared ? '' : 'if [ -n "$limit" ]; then kill -s KILL -- "-$child"; else'} deliver KILL${
    shared ? '' : '; fi'
  }
  child= followed=1
  run
done 2>/dev/null`
}

/**
 * Generates the function that cancels the jobs whose tasks other jobs have claimed. It runs once no
 * task is left, because the scheduler would start those jobs in the freed slots before the driver's
 * next poll. Only the job that creates `.idle` for the first such task issues the command. If the
 * command fails, the driver cancels the jobs.
 */
function idleJobCancellation(command: string): string {
  return `cancel_idle() {
  positions= at=-1
  while at=$((at + 1)); [ "$at" -le "$last" ]; do
    place "$at" && [ -f "$base.start" ] && read -r word owner owner_at <"$base.start" || continue
    [ "$word $owner" = "start $job" ] && [ "\${owner_at:-$at}" != "$at" ] || continue
    [ -n "$positions" ] || create "$base.idle" '' || return
    positions=\${positions:+$positions,}$at
  done
  [ -z "$positions" ] || [ -z "$limit" ] || timeout 5 ${command} </dev/null >/dev/null
}`
}
