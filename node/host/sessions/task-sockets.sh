# [PORT-2] `is_own` decides whether a process of the task holds a socket. The account is not enough,
# because other tasks and the daemon may share it. Outside a sandbox, the task's processes are those
# with its variables and their descendants, which may have cleared or overwritten them.
#
# Parameter: `isolation`.
# shellcheck shell=bash

processes() {
  local marked file parent pid count=0 pids=() parents=()
  [ "$isolation" != sandbox ] || { printf '%s\n' /proc/[0-9]*/fd; return; }
  marked=$(grep -lsxz "GRIDNODE_TRANCHE=$GRIDNODE_TRANCHE" /proc/[0-9]*/environ)
  # shellcheck disable=SC2013,SC2086 # Paths in /proc have no spaces.
  for file in $(grep -lsxz "GRIDNODE_TASK_ID=$GRIDNODE_TASK_ID" $marked /dev/null); do
    pids[${file//[^0-9]}]=1
  done
  while read -r file parent; do parents[${file//[^0-9]}]=$parent; done < <(
    grep -Hs '^PPid:' /proc/[0-9]*/status)
  while [ "$count" != ${#pids[@]} ]; do
    count=${#pids[@]}
    for pid in "${!parents[@]}"; do [ -z "${pids[parents[pid]]}" ] || pids[pid]=1; done
  done
  for pid in "${!pids[@]}"; do echo "/proc/$pid/fd"; done
}
own_sockets() {
  # shellcheck disable=SC2010,SC2046 # One ls reads all links. Their paths have no spaces.
  QUOTING_STYLE=literal ls -ln $(processes) /dev/null 2>/dev/null | grep -o ' -> socket:.*'
}
is_own() {
  [ "$isolation" != pod ] || return 0
  [ "$1" = "$EUID" ] || return 1
  [[ $sockets = *"[$2]"* || -n $is_current ]] || is_current=1 sockets=$(own_sockets)
  [[ $sockets = *"[$2]"* ]]
}
