# shellcheck shell=bash
# [TRUST-1] check.sh PROGRAM PATH...: succeeds if only maintainers can change what each path leads to.
# PROGRAM is the module system, or ''. Each verdict is appended to the log, if there is one.

export PATH=/usr/bin:/bin LC_ALL=C
guard=${0%/*}
read -r maintainers <"$guard/maintainers"
program=${LMOD_CMD:-${MODULES_CMD:-$1}}
shift

# is_maintainer UID. The owner of the module system runs code in every login anyway.
is_maintainer() {
  local name group
  [[ " 0 $maintainers " = *" $1 "* ]] && return
  [[ -n $program && $(stat -Lc %u -- "$program") = "$1" ]] && return
  name=$(id -nu "$1") || return
  [[ " $maintainers " = *" $name "* ]] && return
  for group in $maintainers; do
    [[ $group = @* ]] && IFS=: read -r _ _ group _ < <(getent group -- "${group#@}") &&
      [[ " $(id -G "$1") " = *" $group "* ]] && return
  done
  return 1
}

# is_closed GID. Besides the listed groups, this accepts root's and a maintainer's private group.
is_closed() {
  local name members user
  [[ " $maintainers " = *" @$1 "* ]] && return
  IFS=: read -r name _ _ members < <(getent group "$1") || return
  [[ " $maintainers " = *" @$name "* ]] && return
  [[ $(id -g -- "$name") = "$1" ]] || return
  for user in "$name" ${members//,/ }; do
    user=$(id -u -- "$user") && is_maintainer "$user" || return
  done
}

# name_of passwd|group ID. An ID without an entry stands for itself.
name_of() {
  local entry
  entry=$(getent "$1" "$2") || entry=$2
  echo "${entry%%:*}"
}

# Sets `writer` unless the ACL of $1 is harmless. With an ACL, the mode's group bits are only its mask.
check_acl() {
  local entries kind id rights
  entries=$(getfacl -cnpE -- "$1") || return
  while IFS=: read -r kind id rights; do
    case $kind:$id:$rights in
      user:?*:?w?) is_maintainer "$id" || writer=$(name_of passwd "$id") ;;
      group:*:?w?) is_closed "${id:-$2}" || writer=@$(name_of group "${id:-$2}") ;;
      *) continue ;;
    esac
    [[ $writer = - ]] || return
  done <<<"$entries"
}

# Sets `parts` to all that the kernel passes on its way to $1, including links and their targets.
resolve() {
  local rest=$1/ at='' name target links=0
  [[ $1 = /* ]] || rest=$(pwd -P)/$rest
  parts=(/)
  while [[ -n $rest ]]; do
    name=${rest%%/*} rest=${rest#*/}
    case $name in '' | .) continue ;; ..) at=${at%/*} && continue ;; esac
    # No local account can write to a CVMFS repository, whatever its files show.
    [[ $at/ = /cvmfs/* ]] || parts+=("$at/$name")
    if [[ ! -L $at/$name ]]; then at+=/$name && continue; fi
    target=$(readlink -- "$at/$name" && echo .) && ((++links <= 40)) || return
    rest=${target%??}/$rest
    [[ $target != /* ]] || at=''
  done
}

# On failure, `part` is what `writer` can change: an account, @GROUP, or - for any other cause.
check() {
  local rows uid gid mode at=0
  part=$1 writer=-
  resolve "$1" && rows=$(stat -c '%u %g %A' -- "${parts[@]}") || return
  while read -r uid gid mode; do
    part=${parts[at++]}
    is_maintainer "$uid" || { writer=$(name_of passwd "$uid") && return 1; }
    # In a sticky directory, only the owner of an entry can replace it.
    case $mode in l* | c* | d*[tT]) continue ;; ????????w?) return 1 ;; esac
    if [[ $mode != ?????w* ]]; then :
    elif [[ $(ls -ld -- "$part") = ??????????+* ]]; then check_acl "$part" "$gid" || return
    elif ! is_closed "$gid"; then writer=@$(name_of group "$gid") && return 1
    fi
    # The ACLs of NFSv4 and GPFS need not show in the mode. Only this account's rights can be tested.
    [[ ! -w $part ]] || is_maintainer "$EUID" || return
  done <<<"$rows"
}

status=0
for path; do
  if [[ ! -e $path ]]; then status=1 && continue; fi
  if [[ $path != *[$'\t\n']* ]] && check "$path"; then line=$path; else
    status=1 line=${path//[$'\t\n']/?}$'\t'${part//[$'\t\n']/?}$'\t'${writer:--}
    line+=$'\t'${GRIDNODE_MODULE_SEARCH-}
  fi
  if [[ -w $guard/log ]]; then printf '%s\n' "$line" >>"$guard/log"; fi
done 2>/dev/null
exit "$status"
