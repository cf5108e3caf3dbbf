// Starts a process beside a running task, for any scheduler that runs our job script. The script
// starts it, so it has the task's resources, account, variables and directory. The node and the
// script share only the directory of the task's records:
//   <directory>/.gridnode/<tag>.door          the name of a new request
//   <directory>/.gridnode/<tag>.bell          wakes the script, if it is on the same machine
//   <directory>/.gridnode/<tag>.visit-<name>  the command, its streams, a heartbeat of the caller
//
// Invariants: the caller's half has only the rights of the task's account. So a link that the task
// puts there leads to nothing that it could not reach itself. The process ends with the task, with
// its caller, and a minute after the caller's machine fails.

import type { LocalAccount } from '../driver.ts'
import { accountArguments } from '../processes/switch-account.ts'

/**
 * Part of the job script: waits for `$pause`, or until a process on this machine writes to the
 * pipe. The sleeping process holds the pipe open, so that its end is noticed as well.
 */
export const dozing = `doze() {
  if [ -p "$1" ]; then
    sleep "$pause" <>"$1" &
    read -r ring <"$1" || :
  else sleep "$pause"; fi
}`

/**
 * Part of the job script, in a loop: starts the process that was requested beside task `$child`.
 * The function `task_variables` gives it the task's environment.
 */
export const openDoor = `{ true >>"$base.door" && read -r visit <"$base.door"; } || visit=
  # Who was here may come again soon.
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

/** The most that its output may take on the disk while it runs. */
const streamBytesMax = 1024 * 1024 * 1024

/**
 * Functions of both halves. They exchange data by files that exist from the start and grow, because
 * NFS may remember for half a minute that a name was missing. NFS sends written data when a file is
 * closed, and asks for its length when it is opened. So each half opens and closes all the time.
 */
const common = `
filled() { true <"$1" && [ -s "$1" ]; } 2>/dev/null
# Each byte as it comes; ends when the process has gone and everything was given.
follow() { exec tail -c +1 -s 0.02 -f --pid="$1"; }
store() {
  ulimit -f ${streamBytesMax / 512}
  exec cat >>"$1"
}
`

/**
 * The half beside the task. It finds the processes that it has started by a variable, because they
 * may have left every group and session.
 */
const inside = `${common}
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
  # What a shell starts in the background is deaf to Ctrl-C; what timeout starts is not.
  env "$mark" timeout --foreground 0 sh "$visit/command" 2>&1
  echo "$?" >"$visit/code"
  finish
} | {
  (store "$visit/out")
  cat "$visit/code" >"$visit/end"
} &
last= quiet=0
while [ ! -s "$visit/end" ] && [ -d "/proc/$task" ] && [ "$quiet" -lt 600 ]; do
  { read -r beat || true; } <"$visit/beat" || break
  quiet=$((quiet + 1))
  [ "$beat" = "$last" ] || last=$beat quiet=0
  true >>"$visit/out" <"$visit/in"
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
 * The half of the caller. Its last part runs in a session of its own. It notices by the end of a
 * pipe that the caller has gone, and removes the request's directory. That ends the process.
 */
const outside = `${common}
base=$1 run=$2
shift 2
# The task may be so young that it has no place for records yet.
mkdir -p "\${base%/*}"
umask 077
name=$(od -An -N16 -tx1 /dev/urandom | tr -d ' \\n')
mkdir "$base.visit-$name" && cd "$base.visit-$name" || exit 125
for file in in out begun beat closed code end; do : >"$file"; done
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
      true >>in <out
    elif [ "$ticks" -lt 600 ]; then
      echo "$name" | put "$base.door"
      [ ! -p "$base.bell" ] || echo | put "$base.bell"
    else
      echo 'the job script lets nobody in; is the job suspended?' >&2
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
  follow "$attending" <out >&3 &
  wait "$attending"
  wait "$!"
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
 * The arguments before a command that is to run beside a task.
 *
 * @param base path of the task's records without their extensions
 */
export function visitArguments(base: string, account: LocalAccount | undefined): readonly string[] {
  return [...accountArguments(account), 'sh', '-c', outside, 'gridnode-visit', base, inside]
}
