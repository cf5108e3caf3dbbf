// Generates the script that runs as the first process of a task's container. Pure.
//
// It writes the same records as the job script of other schedulers (batch/job-script.ts), but
// cannot rely on GNU programs, because it runs in the job's image. It needs a POSIX shell, sleep,
// mkdir, mv and rm. As the first process of its PID namespace, it reaches all processes of the task
// with `kill -1`, and the task cannot kill or stop it. Samples require awk and grep.

import { quotedWord } from '../../../protocol/base/shell-word.ts'
import { inputsMissingCode } from '../../../protocol/rules/jobs/run.ts'
import { claimedElsewhereCode, jobNameOf, noDirectoryCode } from '../batch/job-script.ts'
import { sampleFunction } from '../batch/metrics/sampler.ts'
import type { Submission } from '../driver.ts'
import { awaitChild } from '../processes/await-child.ts'
import { lacksInputs } from '../processes/input-check.ts'
import { taskEnvironment } from '../tranche-store.ts'

/** Paths in the container. */
export const scriptPath = '/gridnode/job.sh'
export const taskPath = '/gridnode/task'

/** Exit code of a script that is not the first process, where `kill -1` would reach others. */
export const sharedProcessesCode = 122
/** Exit code of a container whose volume does not have the script. */
export const noScriptCode = 120

/** The kubelet mounts a new directory in place of a missing file, and dash would run it silently. */
export const containerCommand = [
  '/bin/sh',
  '-c',
  `[ -f ${scriptPath} ] || exit ${noScriptCode}; exec /bin/sh ${scriptPath}`,
]

/**
 * With the arguments `enter ID COMMAND...`, the script runs that command in the task's environment.
 * With `leave ID`, it kills the processes that the command has started.
 *
 * @param path where the container has the task's directory
 */
export function podScript(submission: Submission, graceSeconds: number, path = taskPath): string {
  const { tag, resources, command, pathSetup } = submission
  const directory = quotedWord(submission.seenAt ?? path)
  // The variables are prefixed, because those of the image and the job share their namespace.
  return `# gridnode tranche ${tag}
gn_own=${quotedWord(path)}/.gridnode gn_base=${quotedWord(path)}/.gridnode/${tag}
gn_position=$JOB_COMPLETION_INDEX
gn_prepare() {
  cd ${directory} || exit ${noDirectoryCode}
${taskIdLookup(submission)}
  export HOME=/tmp TMPDIR=/tmp GRIDNODE_TASK_ID
${exports(submission)}
}
if [ "$1" = enter ]; then
  # containerd closes standard input as soon as either output is closed.
  exec 8>&1 9>&2
  gn_prepare
  export GRIDNODE_VISIT="$2"
  shift 2
  exec "$@"
fi
if [ "$1" = leave ]; then
  ${killVisit}
  exit 0
fi
[ $$ -eq 1 ] || exit ${sharedProcessesCode}
gn_how= gn_deadline=
trap 'gn_how=\${gn_how:-cancelled}' TERM
# A handler makes the exit of a child interrupt wait. With one, bash can crash or lose the exit
# code, so it polls more often instead.
gn_pause=1
if [ -z "$BASH_VERSION" ]; then trap : CHLD
elif sleep 0.001 2>/dev/null; then gn_pause=0.2
fi
[ -d "$gn_own" ] || mkdir "$gn_own" || exit ${noDirectoryCode}
set -C
if ! echo "start ${jobNameOf(tag)} $gn_position" >"$gn_base.start"; then
  [ -e "$gn_base.start" ] && exit ${claimedElsewhereCode}
  exit ${noDirectoryCode}
fi
set +C
${readClock}
${sampleFunction(resources)}
gn_clock
gn_began=$gn_now
# In a session of its own, a task that signals its process group does not signal this script.
gn_session=$(command -v setsid)
# A shell starts background commands with these signals ignored. Only GNU env can undo that.
gn_signals="$(command -v env) --default-signal=INT,QUIT"
$gn_signals /bin/sh -c : 2>/dev/null || gn_signals=
(
  if cd ${quotedWord(path)} && ${lacksInputs}; then exit ${inputsMissingCode}; fi
  gn_prepare
  ${pathSetup === undefined ? '' : `eval ${quotedWord(pathSetup)}`}
  exec $gn_session $gn_signals /bin/sh -c 'exec "$@"' gridnode ${command.map(quotedWord).join(' ')}
) </dev/null >>"$gn_own/stdout" 2>>"$gn_own/stderr" &
gn_child=$! gn_nap=
# Only this form of kill accepts -1 in both dash and BusyBox.
gn_terminate() {
  gn_deadline=$((gn_now + ${graceSeconds * 100}))
  kill -TERM -1
  kill -CONT -1
}
exec 2>/dev/null
while kill -0 "$gn_child"; do
  gn_clock
  [ $((gn_now - gn_began)) -lt ${resources.walltimeSeconds * 100} ] || gn_how=\${gn_how:-walltime}
  if [ -n "$gn_deadline" ]; then
    [ "$gn_now" -lt "$gn_deadline" ] || kill -KILL -1
  elif [ -n "$gn_how" ]; then gn_terminate
  fi
  [ -n "$gn_how" ] || gn_sample "$gn_child" "$gn_base" $((gn_now - gn_began))
  # NFS caches a negative lookup until the directory is opened again.
  true <"$gn_own"
  if [ -f "$gn_base.signal" ] && mv "$gn_base.signal" "$gn_base.taken"; then
    kill -s KILL $gn_nap
    while read -r gn_name; do kill -"$gn_name" -1; done <"$gn_base.taken"
    gn_nap=
  fi
  [ -n "$gn_nap" ] && kill -0 "$gn_nap" || { sleep $gn_pause & gn_nap=$!; }
  ! kill -0 "$gn_child" || wait "$gn_nap"
done
trap - CHLD
${awaitChild({ child: 'gn_child', code: 'gn_code' })}
kill -s KILL $gn_nap && wait "$gn_nap"
gn_clock
if [ -n "$gn_how" ]; then
  # A shell often exits on the signal immediately, while its program is still saving data.
  [ -n "$gn_deadline" ] || gn_terminate
  while [ "$gn_now" -lt "$gn_deadline" ] && kill -0 -1; do
    sleep 0.2 || sleep 1
    gn_clock
  done
fi
kill -KILL -1
[ "$gn_how" != walltime ] || [ "$gn_code" -eq 137 ] || gn_code=143
${readPeak}
rm -rf "$gn_base.end"
until {
  echo "end \${gn_how:-exited} $gn_code $((gn_now - gn_began))"; times
  [ -z "$gn_peak" ] || echo "peak $gn_peak \${gn_files:-0}"
  echo done
} >"$gn_base.end"; do
  # Retry while the disk is full. Otherwise the pod's status has the exit code.
  [ -w "$gn_own" ] || break
  sleep 5
done
# These codes would indicate that the task did not run here.
case $gn_code in ${noScriptCode} | ${claimedElsewhereCode} | ${sharedProcessesCode}) exit 1 ;; esac
exit "$gn_code"
`
}

/** Repeats, because the processes may fork meanwhile. `read` drops the NUL bytes of the file. */
const killVisit = `for gn_try in 1 2 3; do
    for gn_file in /proc/[0-9]*/environ; do
      while IFS= read -r gn_line || [ -n "$gn_line" ]; do
        case $gn_line in *"GRIDNODE_VISIT=$2"*)
          gn_process=\${gn_file%/environ}
          kill -s KILL "\${gn_process#/proc/}" ;;
        esac
      done <"$gn_file"
    done
  done`

/** Sets `$gn_now`, in hundredths of a second. The leading 1 keeps 08 from being read as octal. */
const readClock = `gn_clock() {
  read -r gn_now gn_idle </proc/uptime
  gn_now=$((\${gn_now%.*} * 100 + 1\${gn_now#*.} - 100))
}`

/** The container sees its own cgroup at the root of the hierarchy, in version 1 or 2. */
const readPeak = `gn_peak= gn_files= gn_group=/sys/fs/cgroup
read -r gn_peak <$gn_group/memory.peak ||
  { gn_group=$gn_group/memory; read -r gn_peak <$gn_group/memory.max_usage_in_bytes; }
while read -r gn_name gn_files; do
  case $gn_name in total_cache | file) break ;; esac
done <$gn_group/memory.stat`

function taskIdLookup({ tasks }: Submission): string {
  const first = tasks[0]!.taskIndex
  if (tasks.every(({ taskIndex }, position) => taskIndex === first + position)) {
    return `  GRIDNODE_TASK_ID=$((${first} + gn_position))`
  }
  const cases = tasks.map(({ taskIndex }, at) => `  ${at}) GRIDNODE_TASK_ID=${taskIndex} ;;`)
  return ['  case $gn_position in', ...cases, '  esac'].join('\n')
}

function exports(submission: Submission): string {
  return Object.entries(taskEnvironment(submission, 0))
    .filter(([name]) => name !== 'GRIDNODE_TASK_ID')
    .map(([name, value]) => `  export ${name}=${quotedWord(value)}`)
    .join('\n')
}
