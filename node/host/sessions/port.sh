# Connects the standard streams to a TCP port on which the task listens [PORT-1]. It follows
# task-sockets.sh, and needs the option `extglob`.
#
# Parameters: `port`, `isolation`, and the line prefixes `gn_reply` and `gn_end`.
# shellcheck shell=bash

# `check` finds the addresses at which only the task listens, loopback first. It runs again after
# connecting, because the port may have a new listener by then. The kernel prints addresses in
# 32-bit words of the machine's byte order.
order=$(printf '\1\0' | od -An -tu2)
decode() {
  local at word hex=
  for ((at = 0; at < ${#1}; at += 8)); do
    word=${1:at:8}
    ((order != 1)) || word=${word:6:2}${word:4:2}${word:2:2}${word:0:2}
    hex+=$word
  done
  hex=${hex#00000000000000000000FFFF}
  if [ ${#hex} = 8 ]; then
    printf -v address %d.%d.%d.%d "0x${hex:0:2}" "0x${hex:2:2}" "0x${hex:4:2}" "0x${hex:6:2}"
  else
    address=${hex:0:4}
    for ((at = 4; at < 32; at += 4)); do address+=:${hex:at:4}; done
  fi
}
listeners() { grep -hs '^[^:]*: [^ ]* [^ ]* 0A ' /proc/net/tcp /proc/net/tcp6; }
check() {
  local address uid inode own=' ' foreign=' ' loopback=0000:0000:0000:0000:0000:0000:0000:0001
  is_current=
  while read -r _ address _ _ _ _ _ uid _ inode _; do
    [ $((16#${address#*:})) = "$port" ] || continue
    decode "${address%:*}"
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
    ! is_own "$uid" "$inode" || found+=" $((16#${address#*:}))"
  done < <(listeners)
  printf '\n%s%s\n' "$gn_reply" "$state$found"
}
connect() {
  for host in $hosts; do
    { exec 3<>"/dev/tcp/$host/$port"; } 2>/dev/null || continue
    check
    [[ $hosts != *" $host "* ]] || return 0
    exec 3>&-
  done
  return 1
}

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
printf '\n%sok\n' "$gn_reply"

# Copies both directions until both have ended. bash cannot shut down one direction of a socket;
# Debian always has perl, and RHEL 8 has platform-python. A scheduler does not pass on the end of
# the output while the process runs, so dd counts the bytes, and the count goes to standard error.
shut_down() {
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
[[ $summary =~ ([0-9]+)\ byte ]] || exit 0
printf '\n%s%s\n' "$gn_end" "${BASH_REMATCH[1]}" >&6
wait "$writer"
