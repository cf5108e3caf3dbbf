// The program that connects a session to a TCP port on which a task listens [PORT-1]. It runs like
// any command of `exec`, but outside the task's image, which may lack bash. A pod has no outside,
// so there it falls back to nc.

import type { TaskEntry } from '../../scheduler/driver.ts'
import { portEndPrefix, portReplyPrefix } from '../../web/session.ts'

/**
 * [PORT-2] `is_own` decides whether a process of the task holds a socket. The account is not enough,
 * because other tasks and the daemon may share it. Outside a sandbox, the task's processes are those
 * with its variables and their descendants, which may have cleared or overwritten them.
 */
const ownership = `processes() {
  local marked file parent pid count=0 pids=() parents=()
  [ "$isolation" != sandbox ] || { printf '%s\\n' /proc/[0-9]*/fd; return; }
  marked=$(grep -lsxz "GRIDNODE_TRANCHE=$GRIDNODE_TRANCHE" /proc/[0-9]*/environ)
  for file in $(grep -lsxz "GRIDNODE_TASK_ID=$GRIDNODE_TASK_ID" $marked /dev/null); do
    pids[\${file//[^0-9]}]=1
  done
  while read -r file parent; do parents[\${file//[^0-9]}]=$parent; done < <(
    grep -Hs '^PPid:' /proc/[0-9]*/status)
  while [ "$count" != \${#pids[@]} ]; do
    count=\${#pids[@]}
    for pid in "\${!parents[@]}"; do [ -z "\${pids[parents[pid]]}" ] || pids[pid]=1; done
  done
  for pid in "\${!pids[@]}"; do echo "/proc/$pid/fd"; done
}
own_sockets() {
  QUOTING_STYLE=literal ls -ln $(processes) /dev/null 2>/dev/null | grep -o ' -> socket:.*'
}
is_own() {
  [ "$isolation" != pod ] || return 0
  [ "$1" = "$EUID" ] || return 1
  [[ $sockets = *"[$2]"* || -n $is_current ]] || is_current=1 sockets=$(own_sockets)
  [[ $sockets = *"[$2]"* ]]
}`

/**
 * `check` finds the addresses at which only the task listens, loopback first. It runs again after
 * connecting, because the port may have a new listener by then. The kernel prints addresses in
 * 32-bit words of the machine's byte order.
 */
const listeners = `order=$(printf '\\1\\0' | od -An -tu2)
decode() {
  local at word hex=
  for ((at = 0; at < \${#1}; at += 8)); do
    word=\${1:at:8}
    ((order != 1)) || word=\${word:6:2}\${word:4:2}\${word:2:2}\${word:0:2}
    hex+=$word
  done
  hex=\${hex#00000000000000000000FFFF}
  if [ \${#hex} = 8 ]; then
    printf -v address %d.%d.%d.%d "0x\${hex:0:2}" "0x\${hex:2:2}" "0x\${hex:4:2}" "0x\${hex:6:2}"
  else
    address=\${hex:0:4}
    for ((at = 4; at < 32; at += 4)); do address+=:\${hex:at:4}; done
  fi
}
listeners() { grep -hs '^[^:]*: [^ ]* [^ ]* 0A ' /proc/net/tcp /proc/net/tcp6; }
check() {
  local address uid inode own=' ' foreign=' ' loopback=0000:0000:0000:0000:0000:0000:0000:0001
  is_current=
  while read -r _ address _ _ _ _ _ uid _ inode _; do
    [ $((16#\${address#*:})) = "$port" ] || continue
    decode "\${address%:*}"
    case $address in
    0.0.0.0) address=127.0.0.1 ;;
    +(0000:)0000) address="127.0.0.1 $loopback" ;;
    FE[89AB]?:*) continue ;;
    esac
    if is_own "$uid" "$inode"; then own+="$address "; else foreign+="$address "; fi
  done < <(listeners)
  state=closed hosts=
  [ "$foreign" = ' ' ] || state=foreign
  for address in 127.0.0.1 $loopback $own; do
    [[ $own != *" $address "* || $foreign$hosts = *" $address "* ]] || hosts+=" $address "
  done
}
report() {
  local address uid inode found=
  [ "$state" = ok ] || while read -r _ address _ _ _ _ _ uid _ inode _; do
    ! is_own "$uid" "$inode" || found+=" $((16#\${address#*:}))"
  done < <(listeners)
  printf '\\n${portReplyPrefix}%s\\n' "$state$found"
}
connect() {
  for host in $hosts; do
    { exec 3<>"/dev/tcp/$host/$port"; } 2>/dev/null || continue
    check
    [[ $hosts != *" $host "* ]] || return 0
    exec 3>&-
  done
  return 1
}`

/**
 * Copies both directions until both have ended. bash cannot shut down one direction of a socket;
 * Debian always has perl, and RHEL 8 has platform-python. A scheduler does not pass on the end of
 * the output while the process runs, so dd counts the bytes, and the count goes to standard error.
 */
const copying = `shut_down() {
  local python
  ! type -P perl || { env -i PATH="$PATH" perl -e 'shutdown STDOUT, 1' >&3; return 0; }
  for python in python3 /usr/libexec/platform-python; do
    type -P "$python" || continue
    "$python" -ISc 'import socket; socket.socket(fileno=3).shutdown(1)'
    return 0
  done
  echo "the task's node needs perl or python3 to close one direction of a connection" >&6
  kill "$reader"
}
exec 4<&0 5>&1 6>&2 2>/dev/null
exec 7< <(LC_ALL=C exec dd bs=131072 <&3 2>&1 >&5)
reader=$!
{ cat <&4 >&3 6>&- && shut_down; } >/dev/null 5>&- &
writer=$!
trap 'kill "$writer"' EXIT
summary=$(cat <&7)
[[ $summary = [0-9]* ]] || exit 1
[[ $version != 0 && $summary =~ ([0-9]+)\\ byte ]] || exit 0
printf '\\n${portEndPrefix}%s\\n' "\${BASH_REMATCH[1]}" >&6
wait "$writer"`

const program = `port=$1 isolation=$2 version=$3 PATH=/usr/bin:/bin:$PATH sockets=
${ownership}
${listeners}
while :; do
  read -r command || exit 0
  check
  if [ "$command" = connect ]; then
    ! connect || break
  elif [ -n "$hosts" ]; then
    state=ok
  fi
  report
done
printf '\\n${portReplyPrefix}ok\\n'
${copying}
`

/** -p ignores the startup files and functions that the task's environment may name. */
const bash = ['/bin/bash', '--norc', '-p', '-O', 'extglob', '-c']

/** [PORT-2] Returns a command that prints the inode numbers of the task's sockets. */
export function socketsCommand(isolation: 'sandbox' | undefined): readonly string[] {
  const script = `isolation=$1 PATH=/usr/bin:/bin:$PATH\n${ownership}\nown_sockets`
  return [...bash, script, 'gridnode-port', isolation ?? 'none']
}

/** @param version the session version that the user supports [STREAM-3] */
export function portCommand(
  port: number,
  isolation: TaskEntry['isolation'],
  version: number,
): readonly string[] {
  const command = [...bash, program, 'gridnode-port', `${port}`, isolation ?? 'none', `${version}`]
  return isolation === 'pod'
    ? ['/bin/sh', '-c', podProgram, 'gridnode-port', `${port}`, ...command]
    : command
}

/**
 * A pod has its own network namespace, so every listener is the task's [PORT-2]. Descriptor 9 holds
 * stderr open, because containerd closes stdin as soon as either output is closed.
 */
const podProgram = `port=$1
shift
exec 9>&2
[ ! -x /bin/bash ] || exec "$@"
command -v nc >/dev/null || { echo "the task's image has neither /bin/bash nor nc" >&2; exit 127; }
while read -r command; do
  host= ports=
  for address in $(sed -n 's/^[^:]*: \\([^ ]*\\) [^ ]* 0A .*/\\1/p' /proc/net/tcp*); do
    number=$((0x\${address#*:}))
    ports="$ports $number"
    [ "$number" = "$port" ] || continue
    case \${address%:*} in
    00000000000000000000000001000000 | 00000000000000000000000000000001) host=\${host:-::1} ;;
    *00000000 | *0100007F | *7F000001) host=127.0.0.1 ;;
    *) host=\${host:-$HOSTNAME} ;;
    esac
  done
  if [ -z "$host" ]; then printf '\\n${portReplyPrefix}closed%s\\n' "$ports"; continue; fi
  printf '\\n${portReplyPrefix}ok\\n'
  [ "$command" != connect ] || exec nc "$host" "$port" 2>/dev/null
done
`
