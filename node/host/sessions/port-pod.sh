# Runs port.sh in a pod, or falls back to nc. The arguments are the port and the command for bash.
#
# A pod has its own network namespace, so every listener is the task's [PORT-2]. Descriptor 9 holds
# stderr open, because containerd closes stdin as soon as either output is closed.
#
# Parameter: the line prefix `gn_reply`.
# shellcheck shell=sh

port=$1
shift
exec 9>&2
[ ! -x /bin/bash ] || exec "$@"
command -v nc >/dev/null || { echo "the task's image has neither /bin/bash nor nc" >&2; exit 127; }
while read -r command; do
  host= ports=
  # shellcheck disable=SC2013,SC3028 # One word per line. Kubernetes sets HOSTNAME.
  for address in $(sed -n 's/^[^:]*: \([^ ]*\) [^ ]* 0A .*/\1/p' /proc/net/tcp*); do
    number=$((0x${address#*:}))
    ports="$ports $number"
    [ "$number" = "$port" ] || continue
    case ${address%:*} in
    00000000000000000000000001000000 | 00000000000000000000000000000001) host=${host:-::1} ;;
    *00000000 | *0100007F | *7F000001) host=127.0.0.1 ;;
    *) host=${host:-$HOSTNAME} ;;
    esac
  done
  if [ -z "$host" ]; then printf '\n%sclosed%s\n' "$gn_reply" "$ports"; continue; fi
  printf '\n%sok\n' "$gn_reply"
  [ "$command" != connect ] || exec nc "$host" "$port" 2>/dev/null
done
