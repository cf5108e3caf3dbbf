#!/bin/bash
# [PROXY-4] login USER COMMAND: replaces slurmd's `su - USER -c COMMAND`, and reads only the system's
# profile. That profile may read files in HOME, so HOME is a placeholder until it has run.

IFS=: read -r name _ uid gid _ home shell < <(getent passwd -- "$1") || exit
if ((EUID != uid)); then
  exec setpriv --reuid="$uid" --regid="$gid" --init-groups /bin/bash --noprofile --norc "$0" "$@"
fi
readonly gridnode_home=$home gridnode_command=$2 gridnode_placeholder=/dev/null/home
export HOME=$gridnode_placeholder USER=$name LOGNAME=$name SHELL=$shell
cd / || exit
# The profile may load modules, or read their defaults [TRUST-3].
# shellcheck source=/dev/null
. "${0%/*}/module-guard/start.sh" || exit
set --
# shellcheck source=/dev/null
. /etc/profile
unset IFS
gridnode_unguard
for name in $(compgen -e); do
  export "$name=${!name//$gridnode_placeholder/"$gridnode_home"}"
done
eval "$gridnode_command"
