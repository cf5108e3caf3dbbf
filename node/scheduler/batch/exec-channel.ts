// Starts a process inside a running task, on any scheduler that runs the job script. The script
// starts the process, so it has the task's resources, account, environment and directory. The
// daemon and the script share only the directory of the task's records:
//   <directory>/.gridnode/<tag>.door          the name of a new request
//   <directory>/.gridnode/<tag>.bell          wakes the script, if it is on the same machine
//   <directory>/.gridnode/<tag>.visit-<name>  the command, its streams, the caller's heartbeat
//
// Invariants: the caller's side has only the privileges of the task's account, so a symbolic link
// that the task creates there grants no additional access. The process is terminated when the task
// or the caller exits, and one minute after the caller's machine fails.

import type { LocalAccount } from '../driver.ts'
import { accountArguments } from '../processes/switch-account.ts'

/**
 * Job script fragment that waits for `$pause` seconds or until a local process writes to the FIFO.
 * The sleep process keeps the FIFO open, so its exit also ends the wait.
 */
export const waitForWakeup = `doze() {
  if [ -p "$1" ]; then
    sleep "$pause" <>"$1" &
    read -r ring <"$1" || :
  else sleep "$pause"; fi
}`

/**
 * Job script fragment, run in a loop, that starts a requested process alongside task `$child`. The
 * function `task_variables` sets the task's environment for it.
 */
export const acceptExecRequest = `{ true >>"$base.door" && read -r visit <"$base.door"; } || visit=
  # Poll faster for a while after a request, because another may follow.
  calm=$((\${calm:-0} + 1))
  [ "$calm" -lt 600 ] || pause=1
  case $visit in
  '' | "$visited" | *[!0-9a-f]*) ;;
  *)
    visited=$visit visit=$base.visit-$visit pause=0.1 calm=0
    (
      cd "$directory" && task_variables &&
        exec $(command -v setsid) sh "$visit/run" "$visit" "$child"
    ) &
    ;;
  esac`

/** Maximum disk space for each stream of the process. */
const streamBytesMax = 1024 * 1024 * 1024

/**
 * Shell functions for both sides. They exchange data by appending to files that are created up
 * front, because NFS may cache a negative lookup for 30 seconds. NFS flushes writes on close and
 * refreshes the file size on open, so both sides reopen the files continually.
 */
const common = `
filled() { true <"$1" && [ -s "$1" ]; } 2>/dev/null
# Copies data as it arrives; exits when the process has exited and all data is copied.
follow() { exec tail -c +1 -s 0.02 -f --pid="$1"; }
store() {
  ulimit -f ${streamBytesMax / 512}
  exec cat >>"$1"
}
`

/**
 * The task's side. It identifies the processes that it started by an environment variable, because
 * they may have left their process group and session.
 */
const taskSide = `${common}
visit=$1 task=$2 mark=GRIDNODE_VISIT=\${1##*-}
mkdir "$visit/taken" || exit 0
echo 1 >"$visit/begun"
finish() {
  for try in 1 2 3 4 5 6 7 8 9; do
    found=$(grep -ls "$mark" /proc/[0-9]*/environ)
    [ -n "$found" ] || return 0
    for one in $found; do
      one=\${one%/environ}
      kill -s KILL "\${one#/proc/}"
    done
  done
}
tail -s 1 -f --pid=$$ /dev/null &
open=$!
(follow "$open" <"$visit/in") | {
  {
    # Background commands of a shell ignore Ctrl-C; commands started by timeout do not.
    env "$mark" timeout --foreground 0 sh "$visit/command" 2>&1 >&3 3>&-
    echo "$?" >"$visit/code"
    finish
  } | (store "$visit/err")
} 3>&1 | {
  (store "$visit/out")
  cat "$visit/code" >"$visit/end"
} &
last= quiet=0
while [ ! -s "$visit/end" ] && [ -d "/proc/$task" ] && [ "$quiet" -lt 600 ]; do
  { read -r beat || true; } <"$visit/beat" || break
  quiet=$((quiet + 1))
  [ "$beat" = "$last" ] || last=$beat quiet=0
  true >>"$visit/out" >>"$visit/err" <"$visit/in"
  if [ -n "$open" ] && filled "$visit/closed"; then
    kill "$open"
    wait "$open"
    open=
  fi
  sleep 0.1
done
[ -z "$open" ] || kill "$open"
finish
`

/**
 * The caller's side. Its last stage runs in a separate session, detects the caller's exit as EOF on
 * a pipe, and removes the request directory, which terminates the process.
 */
const callerSide = `${common}
base=$1 run=$2
shift 2
# A task that has just started may not have a record directory yet.
mkdir -p "\${base%/*}"
umask 077
name=$(od -An -N16 -tx1 /dev/urandom | tr -d ' \\n')
mkdir "$base.visit-$name" && cd "$base.visit-$name" || exit 125
for file in in out err begun beat closed code end; do : >"$file"; done
printf '%s' "$run" >run
{
  printf 'export TERM=%s; exec' "\${TERM:-dumb}"
  for word; do
    printf " '"
    while [ "$word" != "\${word#*\\'}" ]; do
      printf "%s'\\\\''" "\${word%%\\'*}"
      word=\${word#*\\'}
    done
    printf "%s'" "$word"
  done
} >command
put() { dd of="$1" oflag=nofollow,nonblock status=none; } 2>/dev/null
parent() {
  read -r line <"/proc/$$/stat" || return
  set -- \${line##*) }
  parent=$2
}
attend() {
  parent
  first=$parent ticks=0 begun=
  while parent && [ "$parent" = "$first" ]; do
    [ $((ticks % 20)) -ne 0 ] || echo "$ticks" | put beat
    ticks=$((ticks + 1))
    if [ -n "$begun" ] || filled begun; then
      begun=1
      ! filled end || return 0
      true >>in <out <err
    elif [ "$ticks" -lt 600 ]; then
      echo "$name" | put "$base.door"
      [ ! -p "$base.bell" ] || echo | put "$base.bell"
    else
      echo 'the job script is not responding; the job may be suspended' >&2
      break
    fi
    sleep 0.1
  done
  kill -s KILL 0
}
exec 3>&1 4<&0
{
  attend >/dev/null 3>&1 &
  attending=$!
  { (store in); echo 1 | put closed; } <&4 >/dev/null 3>&1 &
  follow "$attending" <err >&2 &
  errors=$!
  follow "$attending" <out >&3 &
  wait "$attending"
  wait "$errors" "$!"
  dd if=end iflag=nofollow,nonblock bs=8 count=1 status=none
} | setsid sh -c '
  read -r code
  for try in 1 2 3 4 5; do
    rm -rf "$1" && break
    sleep 1
  done
  exit "\${code:-137}"
' gridnode-leave "$PWD" >/dev/null 2>&1 3>&- 4<&-
`

/**
 * Returns the argument prefix that runs a command inside a task.
 *
 * @param base path of the task's records, without the extension
 */
export function execArguments(base: string, account: LocalAccount | undefined): readonly string[] {
  return [...accountArguments(account), 'sh', '-c', callerSide, 'gridnode-visit', base, taskSide]
}
