// Writes the job script for every command-line scheduler. Pure.
//
// The script claims its task with a record made by O_EXCL, so that the task runs at most once. It
// ends the task at its walltime, to the second; the scheduler's own limit comes a little later. It
// records how the task ended. While its time allows, it then begins another task of the tranche
// that no job has started.

import type { Submission } from '../driver.ts'
import { quote } from '../processes/quote.ts'
import { taskEnvironment } from '../tranche-store.ts'
import { viewArguments } from './view.ts'
import { dozing, openDoor } from './visit.ts'

// Records of a task, <directory>/.gridnode/<tag> and:
//   .start   `start JOB POSITION`, the position of the job that runs it
//   .end     as the supervisor's, perhaps with `peak BYTES FILES` before its `done`
//   .next    of a job: positions that it has tried after its own
//   .now     of a job: the position that it runs, and the process
//   .bell    a pipe that wakes the script, from the same machine
//   .last    from the driver, for a job: begin no further task
//   .again   from the driver: the task may run once more, a requeue
//   .twice   the scheduler has started the job again by itself, and given its first run up
//   .signal  from the driver: names of signals for the task, a line each

/**
 * Slurm 25.05 starts scripts with SIGCHLD blocked. Then dash waits for ever for processes in the
 * background. It unblocks the signal only after it has run a program in the foreground.
 */
const unblocking = '/bin/sh -c :'

/** Waits for `$child`, whatever signals interrupt the wait. `$code` is the exit code. */
const awaitChild = `wait "$child"
code=$?
while [ -n "$interrupted" ]; do
  interrupted=
  wait "$child"
  again=$?
  [ "$again" -eq 127 ] || code=$again
done`

/** The exit code of a job whose task was started by another job. */
export const claimedElsewhereCode = 121

/** The exit code of a job that cannot enter its task's directory. It leaves no start record. */
export const noDirectoryCode = 126

export interface ScriptDialect {
  /**
   * POSIX shell lines that set `position` (the task's place in the submission, from 0) and `job`
   * (the job's id as `readSubmitted` gives it) from the scheduler's variables.
   */
  readonly identity: readonly string[]
  /**
   * How the script learns of `<tag>.signal`. `sent`: the scheduler sends USR1 to the script, and to
   * nothing else of the job. `looked`: the script looks for the file every other second. Either way
   * it passes the signals on to the task's processes.
   */
  readonly signals: 'sent' | 'looked'
  /**
   * What the scheduler ends and suspends: `all` processes of the job, or only the process `group`
   * of the script. In the second case the task stays in that group.
   */
  readonly reaches: 'all' | 'group'
  /**
   * The exit code with which a script asks the scheduler to requeue the job. With one, the script
   * looks for `<tag>.again`, ends its task and requeues itself.
   */
  readonly requeueCode?: number
  /**
   * The name of a job's own memory control group, as the shell reads it, where sites may have one.
   * Its peak goes into the record of the job's first task.
   */
  readonly memoryGroup?: string
  /**
   * The scheduler suspends jobs for the site's own, and gives them the lost time back. So the
   * script counts the time for which the task ran.
   */
  readonly standsBack?: true
  /**
   * The scheduler may kill the processes of a job one by one, this script last. It then shows that
   * it did only if the script has not ended by itself.
   */
  readonly killsScriptLast?: true
  /** Exit codes with a meaning for the scheduler. A task that ends with one is shown to it as 1. */
  readonly reservedCodes?: readonly number[]
}

export interface ScriptOptions {
  readonly graceSeconds: number
  /**
   * A file that the script touches when a task starts or ends, so that the driver polls sooner. It
   * may be out of the script's reach.
   */
  readonly hintPath: string
  /** For so long after its start, a job begins further tasks; 0: it runs only its own. */
  readonly worklifeSeconds?: number
}

export function batchScript(
  submission: Submission,
  dialect: ScriptDialect,
  { graceSeconds, hintPath, worklifeSeconds = 0 }: ScriptOptions,
): string {
  const { tag, resources } = submission
  const shared = dialect.reaches === 'group'
  const reserved = dialect.reservedCodes?.join(' | ')
  const timed = dialect.standsBack ? '0' : '$walltime'
  return `#!/bin/sh
# gridnode tranche ${tag}
${unblocking}
${dialect.identity.join('\n')}
${placing(submission)}
hint() { { echo >${quote(hintPath)}; } 2>/dev/null || :; }
make_own() { [ -d "$own" ] || mkdir "$own" || [ -d "$own" ]; }
claim() {
  make_own || return
  set -C
  { echo "start $job $position" >"$base.start"; } 2>/dev/null
  set -- $?
  set +C
  return $1
}
place "$position" || exit ${claimedElsewhereCode}
cd "$directory" && make_own || exit ${noDirectoryCode}
job_base=$base
how= child= interrupted= watcher=
${signalling}
read -r began idle </proc/uptime
released() {
  # The scheduler starts no job that is held.
  read -r word <"$base.start" && [ "$word" = held ] && mv "$base.start" "$base.held"
} 2>/dev/null
claim || { released && claim; } || {
  # Requeued: what this job ran last may run once more.
  ${worklifeSeconds === 0 ? '' : latest}
  mv "$base.again" "$base.used" 2>/dev/null || {
    # Started a second time by the scheduler, which has given the first run up.
    read -r word first <"$base.start" && [ "$first" = "$job $position" ] && echo >"$base.twice"
    exit ${claimedElsewhereCode}
  } 2>/dev/null
  rm -f "$base.end"
  echo "start $job $position" >|"$base.start"
}
hint
grace=${graceSeconds}
walltime=${resources.walltimeSeconds}
limit=$(command -v timeout) && limit="$limit${shared ? ' --foreground' : ''} -k $grace ${timed}"
task_variables() {
${exports(submission)}
  export GRIDNODE_TASK_ID
}
${dialect.memoryGroup === undefined ? '' : measuring(dialect.memoryGroup)}
${dialect.standsBack ? suspendableWalltime : ''}
run() {
  cd "$directory" || return
  read -r up idle </proc/uptime
  (
  set -- $limit
  task_variables
  exec "$@" ${taskArguments(submission).map(quote).join(' ')}
  ) </dev/null >>"$own/stdout" 2>>"$own/stderr" &
  child=$! asked=
  group=$child
  ${shared ? '' : '[ -n "$limit" ] || '}own_group
  ${dialect.signals === 'looked' ? 'echo "$placed $child" >"$job_base.now"' : ''}
  ${
    dialect.standsBack
      ? `keeper=
  [ -z "$limit" ] || { keep_walltime "$child" </dev/null >/dev/null 2>&1 & keeper=$!; }`
      : ''
  }
  [ -z "$how" ] || halt
  # A signal may have come before there was a child.
  [ ! -f "$base.signal" ] || pass
  ${awaitChild}
  ${dialect.standsBack ? '[ -z "$keeper" ] || kill -s KILL "$keeper" 2>/dev/null' : ''}
  read -r down idle </proc/uptime
  elapsed=$((\${down%.*}\${down#*.} - \${up%.*}\${up#*.}))
  ended=$how
  if [ "$elapsed" -ge $((walltime * 100)) ]; then
    case $code in 124) ended=walltime code=143 ;; 137 | 143) ended=walltime ;; esac
  fi
  # Slurm and others signal the task's processes first, and this script last.
  [ -z "$ended" ] && [ "$code" -ne 143 ] || linger
  ${dialect.requeueCode === undefined ? '' : `[ "$how" != again ] || finish ${dialect.requeueCode}`}
  [ ! -e "$base.end" ] && [ ! -h "$base.end" ] || rm -rf "$base.end"
  peak= files=
  ${dialect.memoryGroup === undefined ? '' : '[ "$base" != "$job_base" ] || measure'}
  until {
    echo "end \${ended:-exited} $code $elapsed"; times
    [ -z "$peak" ] || echo "peak $peak \${files:-0}"
    echo done
  } >"$base.end"; do
    # A full disk is waited for; a directory that is gone will be read by nobody.
    [ -d "$own" ] || finish "$code"
    sleep 5
  done
}
${lingering}
finish() {
  [ -z "$watcher" ] || kill "$watcher" 2>/dev/null
  ${dialect.killsScriptLast ? killWait : ''}
  # It would say that the task ran elsewhere, and need not be paid for.
  [ "$1" -ne ${claimedElsewhereCode} ] || exit 1
  exit "$1"
}
${dialect.signals === 'looked' ? looking : ''}
run
${worklifeSeconds === 0 ? '' : following(submission.tasks.length, worklifeSeconds, shared)}
hint
${reserved === undefined ? '' : `case $code in ${reserved}) code=1 ;; esac`}
finish "$code"
`
}

/** For a task that somebody has killed: perhaps the script is next. */
const killWait = '[ "$1$ended" != 137 ] || sleep 3'

/**
 * Waits for programs that the script has started. The shell of a user's script often dies of the
 * signal at once, while its program still saves data. It gets until the end of the grace time.
 */
const lingering = `linger() {
  read -r now idle </proc/uptime
  # At the walltime timeout(1) has asked its process group, or its command alone.
  [ -n "$asked" ] || [ "$group" = "$child" ] || deliver TERM
  asked=\${asked:-$now}
  while [ "$code" -ne 137 ] && [ $((\${now%.*} - \${asked%.*})) -lt "$grace" ]; do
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
 * Sends timeout(1) its alarm when the task has run for its walltime. A sleep that took much longer
 * than it should was interrupted by a suspension, which does not count. The first sleeps are short,
 * because the last one goes on after the end of the task. The function is ended by SIGKILL: dash
 * may lose any other signal that comes while it forks.
 */
const suspendableWalltime = `keep_walltime() {
  left=$((walltime * 100)) nap=1
  while [ "$left" -gt 0 ]; do
    pause=$((left > nap * 100 ? nap : (left + 99) / 100))
    nap=$((nap < 5 ? nap * 2 : 10))
    read -r from idle </proc/uptime
    sleep "$pause"
    read -r to idle </proc/uptime
    took=$((\${to%.*}\${to#*.} - \${from%.*}\${from#*.}))
    [ "$took" -le $((pause * 100 + 200)) ] || took=$((pause * 100))
    left=$((left - took))
  done
  until_waiting "$1"
  kill -s ALRM "$1"
}`

/**
 * Shell that sets the number, directory and records of the task at a position. Most tranches are
 * regular and need no table, which would make every start slower.
 */
function placing({ tag, tasks }: Submission): string {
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
      `  ${position}) GRIDNODE_TASK_ID=${taskIndex} rest=${quote(directory.slice(root.length))} ;;`,
  )
  .join('\n')}
  *) return 1 ;;
  esac`
  return `place() {
${found}
  directory=${quote(root)}$rest own=${quote(root)}$rest/.gridnode
  base=$own/${tag} placed=$1
}`
}

/** In shell alone, because another process would cost as much as a short task. */
function measuring(group: string): string {
  return `measure() {
  while IFS=: read -r id controllers path; do
    case $controllers$path/ in
      memory/*/${group}/*) controllers=/memory file=memory.max_usage_in_bytes ;;
      /*/${group}/*) file=memory.peak ;;
      *) continue ;;
    esac
    memory="/sys/fs/cgroup$controllers\${path%%/${group}*}/${group}"
    read -r peak <"$memory/$file"
    while read -r name files; do
      case $name in total_cache | file) break ;; esac
    done <"$memory/memory.stat"
  done </proc/self/cgroup
} 2>/dev/null`
}

/** Sets the variables for the task that this job began last. */
const latest = `[ ! -f "$job_base.next" ] || while read -r next; do
    case $next in *[!0-9]* | '') ;; *) place "$next" ;; esac
  done <"$job_base.next"`

/** The tasks are divided into so many lanes. Each lane is searched from its end. */
const lanes = 32

/**
 * Begins further tasks that no job has started, for as long as the scheduler's limit leaves each
 * its whole walltime. The scheduler starts an array from its beginning, so they are taken from its
 * end. Each job goes through the lanes in an order of its own, so that few jobs try the same task.
 */
function following(tasks: number, worklifeSeconds: number, shared: boolean): string {
  return `last=${tasks - 1} lanes=0 at=-1
follow() {
  [ -z "$how" ] && [ ! -e "$job_base.last" ] || return
  # The job may be about to end, too. Other tasks have jobs of their own.
  case $code in 137 | 143) return 1 ;; esac
  read -r now idle </proc/uptime
  [ $((\${now%.*} - \${began%.*})) -lt ${worklifeSeconds} ] || return
  while :; do
    while [ "$at" -ge 0 ]; do
      next=$at at=$((at - ${lanes}))
      place "$next" && [ -d "$directory" ] && [ ! -e "$base.start" ] || continue
      # Said before it is done, so that the driver finds whatever was claimed.
      echo "$next" >>"$job_base.next"
      claim && return
    done
    [ "$lanes" -lt ${lanes} ] || return
    lane=$(((position + lanes * (2 * position + 1)) % ${lanes})) lanes=$((lanes + 1))
    [ "$lane" -gt "$last" ] || at=$((last - (last - lane) % ${lanes}))
  done
}
while hint && follow; do
  # What the task before has left running would take from this one.
  ${shared ? '' : 'if [ -n "$limit" ]; then kill -s KILL -- "-$child"; else'} deliver KILL${
    shared ? '' : '; fi'
  }
  child=
  run
done 2>/dev/null`
}

/**
 * Schedulers end a job with TERM and INT. Other signals must not end the script, because it would
 * leave no record. Of the task's process group, only timeout(1) is kept from them: most signals
 * would end it and leave the command running.
 */
const signalling = `until_waiting() {
  # A signal between the start of its command and its wait would end timeout(1) alone.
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
  how=\${how:-cancelled} interrupted=1
  [ -n "$child" ] && [ -z "$asked" ] || return
  read -r asked idle </proc/uptime
  # timeout(1) passes it on to its process group, or to its command alone.
  [ -z "$limit" ] || { until_waiting "$child"; kill -s TERM "$child"; }
  spared=\${limit:+$child}
  [ -n "$limit" ] && [ "$group" = "$child" ] || deliver TERM
  spared=
} 2>/dev/null
pass() {
  interrupted=1
  [ -n "$child" ] || return
  [ ! -f "$base.again" ] || { how=again; halt; return; }
  mv "$base.signal" "$base.taken" || return
  # The command may not have come to life yet. Or it has left its process group for good.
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
trap 'interrupted=1' HUP QUIT USR2 ALRM XCPU`

const looking = `${dozing}
(
  trap - TERM INT USR1 HUP QUIT USR2 ALRM XCPU
  visited= pause=1 rung=$placed
  mkfifo "$job_base.bell"
  while doze "$job_base.bell" && kill -0 $$; do
    # Whom this job runs now.
    read -r running child <"$job_base.now" && place "$running" || continue
    [ "$running" = "$rung" ] || { rung=$running; ln "$job_base.bell" "$base.bell"; }
    [ ! -f "$base.signal" ] && [ ! -f "$base.again" ] || kill -s USR1 $$
    ${openDoor}
  done
) </dev/null >/dev/null 2>&1 &
watcher=$!`

function exports(submission: Submission): string {
  return Object.entries(taskEnvironment(submission, 0))
    .filter(([name]) => name !== 'GRIDNODE_TASK_ID')
    .map(([name, value]) => `export ${name}=${quote(value)}`)
    .join('\n')
}

/** The command that runs in the task's directory, under the walltime. */
function taskArguments(submission: Submission): readonly string[] {
  return [...viewArguments(submission.seenAt), ...submission.command]
}

/** The job's name, by which a submission is looked up: `gn-<tag>`. */
export function jobNameOf(tag: string): string {
  return `gn-${tag}`
}

/** The tag in a job's name; undefined for a job that is not ours. */
export function tagOfName(name: string): string | undefined {
  return /^gn-([0-9a-f]{16})$/.exec(name.trim())?.[1]
}

/** The comment that the scheduler shows with a job: its owner, and the owner's name for it. */
export function commentOf({ tag, jobName, owner }: Submission): string {
  const whose = owner ? `${ownerText(owner)} ` : ''
  return `gridnode ${tag} ${whose}${plainName(jobName)}`
}

/** `ada@b.example`, in characters that every scheduler accepts. */
export function ownerText({ user, home }: NonNullable<Submission['owner']>): string {
  return `${plainName(user)}@${plainName(home)}`
}

/** The user's name for the job, in characters that every scheduler accepts. */
export function plainName(jobName: string): string {
  return jobName.replaceAll(/[^\w. :/-]/g, '_').slice(0, 100)
}

function commonPrefix(texts: readonly string[]): string {
  let prefix = texts[0] ?? ''
  for (const text of texts) {
    while (!text.startsWith(prefix)) prefix = prefix.slice(0, -1)
  }
  return prefix
}
