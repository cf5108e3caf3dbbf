# [SYSTEM-1] The job that archives the world-readable system files of a compute node. The daemon
# applies all other rules. The report has the format of probe/script.ts.
#
# Parameters: gn_tops, shell patterns below /; gn_archive; and as arguments, a test of find(1) for
# the directories whose content is not needed.
# shellcheck shell=sh

set -e
export LC_ALL=C
unset TAR_OPTIONS
gn_own=$PWD/.gridnode
echo "node $(uname -n)"
echo "arch $(uname -m)"
cd /
gn_is_mounted() { [ -d "$1" ] && [ "$(stat -c %d "$1")" != "$(stat -c %d "${1%/*}")" ]; }
! gn_is_mounted usr/local || gn_tops="$gn_tops usr/local"
for gn_top in $gn_tops; do
  [ -e "$gn_top" ] || [ -h "$gn_top" ] || continue
  find "$gn_top" -xdev -type l -print0 -o \
    \( ! -perm -o=r -o ! -readable -o -type d \( ! -perm -o=x -o ! -executable \) \) \
    -prune -fprintf "$gn_own/unreadable" 'unreadable /%p\n' -o \
    \( -type f -o -type d \) -print0 \( "$@" \) -prune >>"$gn_own/names"
  head -n 1000 "$gn_own/unreadable"
done
awk '$2 ~ "^/usr/" { print $2 }' /proc/self/mounts | while read -r gn_top; do
  [ "$gn_top" = /usr/local ] || ! gn_is_mounted "$gn_top" || echo "mounted $gn_top"
done
# 64 GiB, unless the limit is lower already.
ulimit -f 134217728 2>/dev/null || :
tar -c -f "$gn_own/$gn_archive" --format=gnu --numeric-owner --no-recursion --null -T "$gn_own/names"
chmod g+r "$gn_own/$gn_archive"
echo 'done yes'
