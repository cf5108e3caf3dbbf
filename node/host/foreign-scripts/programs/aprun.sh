# Parses the options of the emulated `aprun`, for a PBS script on a host that is not a Cray with
# ALPS (launcher.ts). The emulation starts the number of processes given by -n, or one per slot of
# the job (-B). The host decides their binding and placement. Multiple programs in one command are
# rejected. Ignoring an option with another effect, or using fewer nodes, is a refusal [VAR-2].
# shellcheck shell=sh

depth=1 here= hosts=$(awk 'END { print NR }' "$gn/hosts")
slots=$(awk 'NR == 1 { print $2 }' "$gn/hosts")
# shellcheck disable=SC2163 # The value is NAME=VALUE.
option() {
  case $1 in
    -n | --pes) GN_TASKS=$2 ;;
    -N | --pes-per-node) here=$2 ;;
    -d | --cpus-per-pe) depth=$2 ;;
    -B | --batch-args) GN_TASKS=$(awk '{ sum += $2 } END { print sum }' "$gn/hosts") ;;
    -e | --environment-override) export "$2" ;;
    -[CFLSTabjlmqr] | -c[cp] | -s[lns] | --*-numa-node* | --access-mode | --architecture | --bypass-* | \
    --cpu* | --memory-* | --node-list* | --quiet | --reconnect | --spec* | --strict-* | --sync-output) ;;
    *) note_refusal ;;
  esac
}
while [ $# -gt 0 ]; do
  case $1 in
    --) shift; break ;;
    --*=*) option "${1%%=*}" "${1#*=}" ;;
    -[BCTbq] | -ss | --batch-args | --bypass-app-transfer | --quiet | --reconnect | \
    --strict-memory-containment | --sync-output) option "$1" '' ;;
    --* | -[A-Za-z] | -c[cp] | -s[ln])
      [ $# -gt 1 ] || fail "$1 requires a value"
      option "$1" "$2"
      shift ;;
    -?*) value=${1#-?}; option "${1%"$value"}" "$value" ;;
    *) break ;;
  esac
  shift
done
for word; do
  [ "$word" != : ] || fail 'multiple programs separated by : are not supported here'
done
GN_TASKS=${GN_TASKS:-1}
for number in "$GN_TASKS" "$depth" "${here:-1}"; do
  case $number in '' | *[!0-9]* | 0) fail "expected a number, got '$number'" ;; esac
done
export ALPS_APP_DEPTH="$depth"
[ -n "$here" ] || here=$((slots > depth ? slots / depth : 1))
nodes=$(((GN_TASKS + here - 1) / here))
[ "$nodes" -le "$hosts" ] || { note_refusal; nodes=$hosts; }
