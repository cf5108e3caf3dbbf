#!/bin/sh
# Restarts the agents of users who have unfinished jobs. gridnode-agents.service runs it as root.
#
#   restart-agents.sh DIRECTORY [FILE...]
#
# An agent renews an entry in DIRECTORY/users every 20 seconds. Only the owner and the time of an
# entry are used here. A process of that owner reads the rest.
#
# Run by another user, it serves only that user. It then removes each FILE and exits with 3 when no
# entry is left.

set -u
PATH=/usr/sbin:/usr/bin:/sbin:/bin
directory=${1:?usage: restart-agents.sh DIRECTORY [FILE...]}
shift
program=$(dirname -- "$(readlink -f -- "$0")")/../../../cli/gridnode
self=$(id -u)
cd / || exit 1

resume() {
  IFS=: read -r name _ _ gid _ home shell <<END
$(getent passwd "$1")
END
  case ${name:+${shell:-/bin/sh}} in '' | */nologin | */false) return ;; esac
  if [ "$self" = 0 ]; then set -- setpriv --reuid="$1" --regid="$gid" --init-groups; else set --; fi
  timeout -s KILL 120 "$@" env -i PATH=/usr/local/bin:/usr/bin:/bin HOME="$home" USER="$name" \
    LOGNAME="$name" "$program" compat --dir / --as own/resume -- "$directory/users" </dev/null
}

if [ "$self" = 0 ]; then
  install -d -m 755 "$directory" && install -d -m 1777 "$directory/users" || exit 1
fi
while :; do
  if [ "$self" = 0 ]; then
    touch "$directory/alive"
  elif [ ! -e "$directory/users" ] || rmdir "$directory/users" 2>/dev/null; then
    rm -f -- "$@"
    exit 3
  fi
  for uid in $(find "$directory/users" -mindepth 1 -maxdepth 1 -type d ! -perm /077 \
    ! -newermt '45 seconds ago' -printf '%U\n' | sort -u); do
    resume "$uid" &
  done
  sleep 20
done
