# [SYSTEM-1] The job that archives the world-readable system files of a compute node, and lists
# its packages for system/packages.ts. The daemon applies all other rules. The report has the format
# of probe/script.ts.
#
# Parameters: gn_tops, shell patterns below /; gn_archive; gn_packages; and as arguments, a test of
# find(1) for the directories whose content is not needed.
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
    -type f -links +1 -print0 -fprintf "$gn_own/links" 'links\t/%p\t%n\n' -o \
    \( -type f -o -type d \) -print0 \( "$@" \) -prune >>"$gn_own/names"
  head -n 1000 "$gn_own/unreadable"
  cat "$gn_own/links" >>"$gn_own/$gn_packages"
done
gn_list_dpkg() {
  dpkg-query -W -f 'deb\t${Package}\t${Maintainer}\t${Pre-Depends},${Depends},${Recommends}\n${db-fsys:Files}\n'
  dpkg-query -W -f 'digests\t${Package}\n${Conffiles}\n' >"$gn_own/conffiles"
  sed -E 's/( (obsolete|remove-on-upgrade))+$//; s/^ .* /=/' "$gn_own/conffiles"
  find "$gn_dpkg/info" -name '*.md5sums' -exec awk 'FNR == 1 {
    name = FILENAME; sub(/.*\//, "", name); sub(/(:.*)?\.md5sums$/, "", name); print "digests\t" name
  } { print "=" $1 }' {} +
  for gn_origin in Debian Ubuntu; do
    # shellcheck disable=SC2016 # APT expands it.
    apt-get indextargets --format '$(FILENAME)' 'Created-By: Packages' "Origin: $gn_origin" 2>/dev/null
  done | xargs -r /usr/lib/apt/apt-helper cat-file |
    awk 'sub(/^Maintainer: /, "") && !seen[$0]++ { print "maintainer\t" $0 }'
}
gn_dpkg=${DPKG_ADMINDIR:-/var/lib/dpkg}
{
  if command -v dpkg-query >/dev/null && [ -s "$gn_dpkg/status" ]; then gn_list_dpkg; fi
  # Without its own database, as on Debian, rpm may fail.
  if command -v rpm >/dev/null; then
    rpm -qa --qf 'rpm\t%{NAME}\t%{VENDOR}\n[ %{FILENAMES}\n=%{FILEDIGESTS}\n]' || [ -s "$gn_dpkg/status" ]
  fi
} >>"$gn_own/$gn_packages"
awk '$2 ~ "^/usr/" { print $2 }' /proc/self/mounts | while read -r gn_top; do
  [ "$gn_top" = /usr/local ] || ! gn_is_mounted "$gn_top" || echo "mounted $gn_top"
done
# 64 GiB, unless the limit is lower already.
ulimit -f 134217728 2>/dev/null || :
tar -c -f "$gn_own/$gn_archive" --format=gnu --numeric-owner --no-recursion --null -T "$gn_own/names"
chmod g+r "$gn_own/$gn_archive" "$gn_own/$gn_packages"
echo 'done yes'
