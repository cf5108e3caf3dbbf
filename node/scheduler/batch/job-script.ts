// Generates the job script for all command-line schedulers. Pure.
//
// The script claims its task by creating a record with O_EXCL, so that the task runs at most once.
// It enforces the walltime to the second; the scheduler's own limit usually expires slightly later.
// It records how the task finished. If time remains, it then starts another task of the tranche
// that no job has claimed.

import { quotedWord } from '../../../protocol/base/shell-word.ts'
import { inputsMissingCode } from '../../../protocol/rules/jobs/run.ts'
import type { Resources, Submission } from '../driver.ts'
import { awaitChild } from '../processes/await-child.ts'
import { copyInputs, lacksInputs } from '../processes/input-check.ts'
import { nodeCleanup } from '../processes/leftovers.ts'
import { acceptExecRequest, waitForWakeup } from './exec-channel.ts'
import { gateWait } from './gate/script.ts'
import { scriptHeader } from './inherited-state.ts'
import { cgroupMeasurement } from './metrics/job-cgroup.ts'
import { sampleFunction } from './metrics/sampler.ts'
import { nextTaskLoop, selectLatestTask } from './next-task.ts'
import { startWait } from './rentals/start-wait.ts'
import { checkedStart } from './setup-check.ts'
import { shareResults } from './share-results.ts'
import { taskStart } from './view.ts'

// Task records are named <directory>/.gridnode/<tag>, with these extensions:
//   .start   `start JOB POSITION`, where POSITION is that of the job that runs the task
//   .end     the supervisor's format, with optional `peak BYTES FILES` and `cpu MICROSECONDS`
//   .setup   not empty until the command starts (setup-check.ts)
//   .node    the node, unless the scheduler's rows name it
//   .usage   the latest sample of a running task (metrics/sampler.ts)
//   .closed  the paths that the script has opened for the account's group (share-results.ts)
//   .next    per job: the positions that it tried to claim after its own
//   .now     per job: the position, process ID and start time of its current task
//   .bell    a FIFO that wakes the script from the same machine
//   .idle    a job has cancelled the jobs that have no task left
//   .lane    no unclaimed task is left in the lane that ends with this task (next-task.ts)
//   .last    written by the driver, per job: do not start further tasks
//   .main    written by the driver: the only job that may start the task after a job hold
//   .again   written by the driver on requeue: the task may run one more time
//   .twice   the scheduler restarted the job on its own and abandoned the first run
//   .signal  written by the driver: signal names for the task, one per line

/** Exit code of a job whose task was started by another job. */
export const claimedElsewhereCode = 121

/** Exit code of a job that cannot change to its task's directory. It writes no start record. */
export const noDirectoryCode = 126

export interface ScriptDialect {
  /**
   * POSIX shell lines that set `position` (the task's zero-based position in the submission) and
   * `job` (the job ID as `readSubmitted` returns it) from the scheduler's variables.
   */
  readonly identity: readonly string[]
  /**
   * How the script detects `<tag>.signal`. `sent`: the scheduler sends USR1 to the script only.
   * `looked`: the script polls for the file. In both cases the script forwards the signals to the
   * task's processes.
   */
  readonly signals: 'sent' | 'looked'
  /**
   * Which processes the scheduler terminates and suspends: `all` processes of the job, or only the
   * script's process `group`. In the latter case the task stays in that group.
   */
  readonly reaches: 'all' | 'group'
  /**
   * Exit code with which a script requests that the scheduler requeue the job. If set, the script
   * checks for `<tag>.again`, terminates its task and requeues itself.
   */
  readonly requeueCode?: number
  /**
   * Shell expression for the name of the job's cgroup, which sites may configure. Its CPU time is
   * written to each end record, and its peak memory to that of the job's first task.
   */
  readonly cgroup?: string
  /**
   * The scheduler suspends jobs in favor of local jobs and extends their time limit accordingly.
   * The script therefore counts only the time during which the task ran.
   */
  readonly suspendsForLocalJobs?: true
  /**
   * The scheduler's time limit has no margin and counts from the start of the job's session, so it
   * can expire before the script's. The scheduler may forget why it terminated the job, so the
   * script records that.
   */
  readonly limitsSession?: true
  /**
   * The scheduler may kill a job's processes one at a time, the script last. It reports the kill
   * only if the script has not exited first.
   */
  readonly killsScriptLast?: true
  /**
   * Exit codes that the scheduler interprets. If a task exits with such a code, the script exits
   * with 1.
   */
  readonly reservedCodes?: readonly number[]
  /**
   * Shell command with which a job cancels other jobs of its array `$job`. `$positions` lists
   * them, separated by commas.
   */
  readonly cancelCommand?: string
  /** Shell lines that limit the scheduler's launcher to one task's share of a job (packing/). */
  readonly shareVariables?: (resources: Resources) => readonly string[]
  /** Shell command that prints the node's name, in the form in which `excludedNodes` needs it. */
  readonly printNode?: string
}

export interface ScriptOptions {
  readonly graceSeconds: number
  /**
   * File that the script touches when a task starts or finishes, so that the driver polls sooner.
   * It may be inaccessible to the script.
   */
  readonly hintPath: string
  /** Time after its start during which a job starts additional tasks. 0: only its own task. */
  readonly worklifeSeconds?: number
  /** The daemon's TZ variable. */
  readonly timeZone?: string | undefined
  /** The daemon reads the results through the group of the job's account. */
  readonly isReadByGroup?: boolean
  /** If other tasks run in the job concurrently: code for each poll, and for the task's exit. */
  readonly sharing?: { readonly watch: string; readonly classify: string }
}

export function batchScript(
  submission: Submission,
  dialect: ScriptDialect,
  { graceSeconds, hintPath, worklifeSeconds = 0, timeZone, isReadByGroup, sharing }: ScriptOptions,
): string {
  const { tag, tasks, resources, account, assignedEpochMs, gateSeconds = 0 } = submission
  const cleanup = account && assignedEpochMs ? nodeCleanup(account, assignedEpochMs) : ''
  const { cancelCommand } = dialect
  const shared = dialect.reaches === 'group'
  const reserved = dialect.reservedCodes?.join(' | ')
  const isRental = submission.startsEpochMs !== undefined
  // A rental ends at its promised time, even if it was suspended.
  const isExtended = dialect.suspendsForLocalJobs && !isRental
  const watchesLimit = dialect.limitsSession && !isRental
  const isPolled = dialect.signals === 'looked'
  const hasKeeper = isExtended || !isPolled
  const timed = isExtended ? '0' : '$walltime'
  // Only a task with a view starts with the modes of its owner's directories.
  const sharesResults = account && isReadByGroup && submission.seenAt !== undefined
  const start = checkedStart(submission, taskStart(submission, 0).prefix)
  return `${scriptHeader(tag, account)}
${cleanup}${dialect.identity.join('\n')}
${taskLookup(submission)}
hint() { { true >${quotedWord(hintPath)}; } 2>/dev/null || :; }
make_own() { [ -d "$own" ] || mkdir "$own" || [ -d "$own" ]; }
create() {
  set -C
  { echo "$2" >"$1"; } 2>/dev/null
  set -- $?
  set +C
  return $1
}
claim() { make_own && create "$base.start" "start $job $position"; }
place "$position" || exit ${claimedElsewhereCode}
cd "$directory" && make_own || exit ${noDirectoryCode}
${startWait(submission, timeZone)}${gateWait(submission, claimedElsewhereCode)}
job_base=$base
how= child= watcher= task_path=
${signalHandlers}
read -r began idle </proc/uptime
${watchesLimit ? sessionLimit(resources.walltimeSeconds + worklifeSeconds + gateSeconds) : ''}
released() {
  [ ! -f "$base.main" ] || { read -r word <"$base.main" && [ "$word" = "$job" ]; } || return
  # The scheduler does not start held jobs, so a running job has been released.
  read -r word <"$base.start" && [ "$word" = held ] && mv "$base.start" "$base.held"
} 2>/dev/null
claim || ${sharing ? '' : '{ released && claim; } || '}{
  # After a requeue, the last task of this job may run again.
  ${worklifeSeconds === 0 ? '' : selectLatestTask}
  [ -e "$base.again" ] && mv "$base.again" "$base.used" 2>/dev/null || {
    # The scheduler restarted the job and abandoned the first run.
    read -r word first <"$base.start" && [ "$first" = "$job $position" ] && echo >"$base.twice"
    exit ${claimedElsewhereCode}
  } 2>/dev/null
  rm -f "$base.end" "$base.usage"
  echo "start $job $position" >|"$base.start"
}
hint
grace=${graceSeconds}
walltime=${isRental ? '$remaining' : resources.walltimeSeconds}
limit=$(command -v timeout) && limit="$limit${shared ? ' --foreground' : ''} -k $grace ${timed}"
task_variables() {
${exports(submission)}
  export GRIDNODE_TASK_ID
  [ -z "$task_path" ] || export PATH="$task_path"
}
${sampleFunction(resources)}
${dialect.cgroup === undefined ? '' : cgroupMeasurement(dialect.cgroup)}
${hasKeeper ? keeper({ samples: !isPolled, expires: isExtended === true }) : ''}
run() {
  cd "$directory" || return
  unset OLDPWD
  ${submission.pathSetup === undefined ? '' : pathPreparation(submission.pathSetup)}
  read -r up idle </proc/uptime
  (
  ${submission.inputTree || submission.hasLargeInputs ? `${copyInputs()} || exit ${inputsMissingCode}` : ''}
  if ${lacksInputs}; then exit ${inputsMissingCode}; fi
  ${dialect.printNode === undefined ? '' : `${dialect.printNode} >"$base.node"`}
  ${start.lines}
  set -- $limit
  task_variables
  exec "$@" ${start.argv.map(quotedWord).join(' ')}
  ) </dev/null >>"$own/stdout" 2>>"$own/stderr" &
  child=$! term_sent=
  group=$child
  ${shared ? '' : '[ -n "$limit" ] || '}own_group
  ${isPolled ? 'echo "$placed $child $up" >"$job_base.now"' : ''}
  ${
    hasKeeper
      ? `keeper=
  [ -z "$limit" ] || { keep_walltime "$child" </dev/null >/dev/null 2>&1 & keeper=$!; }`
      : ''
  }
  [ -z "$how" ] || halt
  # A signal may have arrived before the child was started.
  [ ! -f "$base.signal" ] || pass
  ${awaitChild({ child: 'child', code: 'code' })}
  ${hasKeeper ? '[ -z "$keeper" ] || kill -s KILL "$keeper" 2>/dev/null' : ''}
  read -r down idle </proc/uptime
  elapsed=$((\${down%.*}\${down#*.} - \${up%.*}\${up#*.}))
  ended=$how
  if [ "$elapsed" -ge $((walltime * 100)) ]; then
    case $code in 124) ended=walltime code=143 ;; 137 | 143) ended=walltime ;; esac
  fi
  ${watchesLimit ? 'note_limit' : ''}${sharing?.classify ?? ''}
  # Slurm and others signal the task's processes first, and this script last.
  [ -z "$ended" ] && [ "$code" -ne 143 ] || linger
  [ "$ended" != walltime ] || elapsed=$((elapsed < walltime * 100 ? walltime * 100 : elapsed))
  ${dialect.requeueCode === undefined ? '' : `[ "$how" != again ] || finish ${dialect.requeueCode}`}
  ${sharesResults ? shareResults(account) : ''}
  [ ! -e "$base.end" ] && [ ! -h "$base.end" ] || rm -rf "$base.end"
  peak= files= gn_cpu=
  ${dialect.cgroup === undefined ? '' : 'measure'}
  until {
    echo "end \${ended:-exited} $code $elapsed"; times
    [ -z "$peak" ] || echo "peak $peak \${files:-0}"
    [ -z "$gn_cpu" ] || echo "cpu $gn_cpu"
    echo done
  } >"$base.end"; do
    # Retry while the disk is full. If the directory was removed, no record is needed.
    [ -d "$own" ] || finish "$code"
    sleep 5
  done
}
${awaitRemaining}
finish() {
  [ -z "$watcher" ] || kill "$watcher" 2>/dev/null
  ${dialect.killsScriptLast ? killWait : ''}
  # This code would indicate that the task ran elsewhere and is not to be charged.
  [ "$1" -ne ${claimedElsewhereCode} ] || exit 1
  exit "$1"
}
${isPolled ? pollLoop(sharing?.watch) : ''}
run
${sharing ? 'if [ -n "$limit" ]; then kill -s KILL -- "-$child"; else deliver KILL; fi 2>/dev/null' : ''}
${worklifeSeconds === 0 ? '' : nextTaskLoop({ tasks: tasks.length, worklifeSeconds, shared, cancelCommand })}
hint
${reserved === undefined ? '' : `case $code in ${reserved}) code=1 ;; esac`}
finish "$code"
`
}

/** Sets `$task_path`, unless the directory that an earlier task of the job created still exists. */
function pathPreparation(setup: string): string {
  return `[ -d "\${task_path%%:*}" ] ||
  task_path=$(task_path=; task_variables; eval ${quotedWord(setup)} 2>>"$own/stderr"; printf %s "$PATH")`
}

/**
 * Generates the function that attributes a termination to the scheduler's time limit if that has
 * expired. The session's leader may be a login shell that the same signal terminates, so its start
 * time is read at once. Times are in hundredths of a second since boot.
 */
function sessionLimit(limitSeconds: number): string {
  return `expires=
{
  read -r line </proc/$$/stat && set -- \${line##*) } && read -r line <"/proc/$4/stat" &&
    set -- \${line##*) } && expires=$((\${20} + ${limitSeconds * 100}))
} 2>/dev/null
note_limit() {
  [ -n "$expires" ] && [ "\${down%.*}\${down#*.}" -ge "$expires" ] || return
  case $ended:$code in cancelled:137) ended=walltime ;; cancelled:* | :143) ended=walltime code=143 ;; esac
}`
}

/** Delays the exit after the task was killed externally, because the script may be killed next. */
const killWait = '[ "$1$ended" != 137 ] || sleep 3'

/**
 * Waits for the task's remaining processes until the grace period expires. The shell of a user's
 * script often exits on the signal immediately, while its program is still saving data.
 */
const awaitRemaining = `linger() {
  read -r now idle </proc/uptime
  # At the walltime, timeout(1) has signaled its process group or only its command.
  [ -n "$term_sent" ] || [ "$group" = "$child" ] || deliver TERM
  term_sent=\${term_sent:-$now}
  while [ "$code" -ne 137 ] && [ $((\${now%.*} - \${term_sent%.*})) -lt "$grace" ]; do
    delivered=
    deliver 0
    [ -n "$delivered" ] || break
    sleep 0.2 || sleep 1
    read -r now idle </proc/uptime
  done
  deliver KILL
  elapsed=$((\${now%.*}\${now#*.} - \${up%.*}\${up#*.})) down=$now
}`

/**
 * Generates the function that counts a task's run time. With `samples` it takes the samples, and
 * with `expires` it sends SIGALRM to timeout(1) at the walltime. A sleep that took much longer
 * than requested spanned a suspension, which is not counted. The first sleeps are short, because
 * the last sleep outlives the task. The function is stopped with SIGKILL, because dash may lose any
 * other signal that arrives while it forks. Loading a locale would double the cost of sleep(1).
 */
function keeper({ samples, expires }: Readonly<Record<'samples' | 'expires', boolean>>): string {
  return `keep_walltime() {
  left=$((walltime * 100)) nap=1
  while [ "$left" -gt 0 ]; do
    pause=$((left > nap * 100 ? nap : (left + 99) / 100))
    read -r from idle </proc/uptime
    LC_ALL=C sleep "$pause"
    read -r to idle </proc/uptime
    took=$((\${to%.*}\${to#*.} - \${from%.*}\${from#*.}))
    [ "$took" -le $((pause * 100 + 200)) ] || took=$((pause * 100))
    left=$((left - took))
    ran=$((walltime * 100 - left))
    nap=$((ran < 2700 ? ran / 300 + 1 : 10))
    ${samples ? 'gn_sample "$1" "$base" "$ran"' : ''}
  done
  ${expires ? 'until_waiting "$1"; kill -s ALRM "$1"' : ''}
}`
}

/**
 * Generates the shell function that sets the index, directory and record path of the task at a
 * position. Most tranches are regular and need no lookup table, which would slow down every start.
 */
function taskLookup({ tag, tasks }: Submission): string {
  const first = tasks[0]!
  const number = String(first.taskIndex)
  const stem = first.directory.slice(0, first.directory.length - number.length)
  const isRegular = tasks.every(
    ({ taskIndex, directory }, position) =>
      taskIndex === first.taskIndex + position && directory === `${stem}${taskIndex}`,
  )
  const root = isRegular ? stem : commonPrefix(tasks.map(({ directory }) => directory))
  const found = isRegular
    ? `  [ "$1" -lt ${tasks.length} ] || return
  GRIDNODE_TASK_ID=$((${number} + $1))
  rest=$GRIDNODE_TASK_ID`
    : `  case $1 in
${tasks
  .map(
    ({ taskIndex, directory }, position) =>
      `  ${position}) GRIDNODE_TASK_ID=${taskIndex} rest=${quotedWord(directory.slice(root.length))} ;;`,
  )
  .join('\n')}
  *) return 1 ;;
  esac`
  return `place() {
${found}
  directory=${quotedWord(root)}$rest own=${quotedWord(root)}$rest/.gridnode
  base=$own/${tag} placed=$1
}`
}

/**
 * Signal handlers. Schedulers terminate a job with TERM and INT. Other signals must not terminate
 * the script, because it would write no end record. They are forwarded to the task's process group
 * except timeout(1), which would exit on most signals and leave the command running.
 */
const signalHandlers = `until_waiting() {
  # A signal between fork and wait would terminate timeout(1) but not its command.
  while read -r state <"/proc/$1/stat"; do
    case \${state##*) } in [RD]*) sleep 0.1 || sleep 1 ;; *) break ;; esac
  done
} 2>/dev/null
own_group() {
  read -r line </proc/$$/stat
  set -- \${line##*) }
  group=$3
}
deliver() {
  signal=$1
  for stat in /proc/[0-9]*/stat; do
    read -r line <"$stat" || continue
    process=\${line%% *}
    set -- \${line##*) }
    [ "$3" = "$group" ] && [ "$2" != "\${watcher:-0}" ] && [ "$1" != Z ] || continue
    [ "$2" != "\${spared:-0}" ] || continue
    case $process in $$ | "\${watcher:-0}" | "\${limit:+$child}") continue ;; esac
    kill -s "$signal" "$process" && delivered=1
  done
} 2>/dev/null
halt() {
  how=\${how:-cancelled}
  [ -n "$child" ] && [ -z "$term_sent" ] || return
  read -r term_sent idle </proc/uptime
  # timeout(1) forwards the signal to its process group or only to its command.
  [ -z "$limit" ] || { until_waiting "$child"; kill -s TERM "$child"; }
  spared=\${limit:+$child}
  [ -n "$limit" ] && [ "$group" = "$child" ] || deliver TERM
  spared=
} 2>/dev/null
pass() {
  [ -n "$child" ] || return
  [ ! -f "$base.again" ] || { how=again; halt; return; }
  mv "$base.signal" "$base.taken" || return
  # The command may not have started yet, or may have left its process group.
  delivered= tries=50
  while [ "$tries" -gt 0 ] && read -r stat <"/proc/$child/stat"; do
    case \${stat##*) } in Z*) break ;; esac
    while read -r name; do deliver "$name"; done <"$base.taken"
    [ -z "$delivered" ] || break
    tries=$((tries - 1))
    sleep 0.2 || sleep 1
  done
} 2>/dev/null
trap halt TERM INT
trap pass USR1
trap : HUP QUIT USR2 ALRM XCPU`

/** Background loop that polls for control files and `exec` requests, and takes the samples. */
const pollLoop = (watch = ''): string => `${waitForWakeup}
(
  trap - TERM INT USR1 HUP QUIT USR2 ALRM XCPU
  visited= pause=1 rung=$placed
  mkfifo "$job_base.bell"
  while doze "$job_base.bell" && kill -0 $$; do
    # Read the current task of this job.
    read -r running child up <"$job_base.now" && place "$running" || continue
    [ "$running" = "$rung" ] || { rung=$running; ln "$job_base.bell" "$base.bell"; }
    [ ! -f "$base.signal" ] && [ ! -f "$base.again" ] || kill -s USR1 $$
    ${watch}
    ${acceptExecRequest}
    read -r now idle </proc/uptime
    # The task can write the file, and an invalid number would terminate this loop.
    case \${up%.*}\${up#*.} in '' | 0* | *[!0-9]*) continue ;; esac
    gn_sample "$child" "$base" $((\${now%.*}\${now#*.} - \${up%.*}\${up#*.}))
  done
) </dev/null >/dev/null 2>&1 &
watcher=$!`

function exports(submission: Submission): string {
  return Object.entries(taskStart(submission, 0).variables)
    .filter(([name]) => name !== 'GRIDNODE_TASK_ID')
    .map(([name, value]) => `export ${name}=${quotedWord(value)}`)
    .join('\n')
}

/** Returns the job name by which a submission is looked up: `gn-<tag>`. */
export function jobNameOf(tag: string): string {
  return `gn-${tag}`
}

/** Extracts the tag from a job name. Returns undefined for jobs that gridnode did not submit. */
export function tagOfName(name: string): string | undefined {
  return /^gn-([0-9a-f]{16})$/.exec(name.trim())?.[1]
}

/** Builds the job comment that the scheduler displays, with the owner and the owner's job name. */
export function commentOf({ tag, jobName, owner }: Submission): string {
  const ownerPrefix = owner ? `${ownerText(owner)} ` : ''
  return `gridnode ${tag} ${ownerPrefix}${plainName(jobName)}`
}

/** Formats the owner as in `ada@b.example`, using only characters that all schedulers accept. */
export function ownerText({ user, home }: NonNullable<Submission['owner']>): string {
  return `${plainName(user)}@${plainName(home)}`
}

/** Sanitizes the user's job name to characters that all schedulers accept. */
export function plainName(jobName: string): string {
  return jobName.replaceAll(/[^\w. :/-]/g, '_').slice(0, 100)
}

function commonPrefix(strings: readonly string[]): string {
  let prefix = strings[0] ?? ''
  for (const text of strings) {
    while (!text.startsWith(prefix)) prefix = prefix.slice(0, -1)
  }
  return prefix
}
