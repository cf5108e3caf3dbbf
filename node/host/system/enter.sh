# [SYSTEM-5] Runs a command on the system layer: system [--join USER MOUNT DIRECTORY] COMMAND...
# It starts in the task's directory, in its view or sandbox, after all privileges have been dropped.
# With --join, it starts outside, and enters the namespaces of another process of the same step.
#
# A tmpfs then covers the layer's own path. It has `host`, the host's system directories; `on-host`,
# which runs a program on them; `launchers`, which use that; `driver`; `commands`; and `etc`.
#
# Parameters: gn_top, the layer's path; gn_names, its directories beside usr and etc; gn_hold and
# gn_release, shell code; gn_launchers; gn_libraries and gn_programs, which describe the GPU driver.
# shellcheck shell=sh

gn_fail() {
  echo "gridnode: cannot use the system of the job's home: $1" >&2
  exit 125
}
gn_is_directory() { [ -d "$1" ] && [ ! -h "$1" ]; }

# The home's name service modules cannot reach the host's directory, so accounts are copied.
gn_plan_etc() {
  gn_taken=' passwd group nsswitch.conf mtab '
  gn_add file "$({ getent passwd "$(id -u)" ${USER:+"$USER"}; head -n 500 /etc/passwd; } |
    awk -F: '!seen[$1, $3]++')$gn_newline" "$gn_top/etc/passwd"
  gn_add file "$({ getent group "$(id -g)"; head -n 500 /etc/group; } |
    awk -F: '!seen[$1, $3]++ { print $1 ":x:" $3 ":" }')$gn_newline" "$gn_top/etc/group"
  gn_add file "passwd: files${gn_newline}group: files${gn_newline}hosts: files dns myhostname$gn_newline" \
    "$gn_top/etc/nsswitch.conf" link /proc/self/mounts "$gn_top/etc/mtab"
  for gn_name in resolv.conf hosts host.conf gai.conf hostname machine-id OpenCL; do
    gn_taken="$gn_taken$gn_name "
    if [ -e "/etc/$gn_name" ]; then gn_add bind "/etc/$gn_name" "$gn_top/etc/$gn_name"
    # Its absence would be a miss.
    elif [ "$gn_name" != OpenCL ]; then gn_add file '' "$gn_top/etc/$gn_name"; fi
  done
  for gn_entry in "$gn_top"/etc/*; do
    case $gn_taken in *" ${gn_entry##*/} "*) continue ;; esac
    [ "${gn_entry##*/}" = '*' ] || gn_add copy "etc/${gn_entry##*/}" "$gn_entry"
  done
}

gn_plan_driver() {
  for gn_entry in $(ldconfig -p 2>/dev/null |
    awk -v names="$gn_libraries" '$1 ~ names && $2 ~ /64/ && !seen[$1]++ { print $NF }'); do
    [ ! -f "$gn_entry" ] || { gn_has_driver=1; gn_add bind "$gn_entry" "$gn_top/driver/${gn_entry##*/}"; }
  done
  for gn_name in $gn_programs; do gn_plan_program driver "$gn_name"; done
}

# gn_plan_program DIRECTORY NAME. dash would remove exported functions from a step's environment.
gn_plan_program() {
  gn_entry=$PWD/.gridnode/real/$2
  [ -s "$gn_entry" ] || { command -v "$2" >/dev/null && gn_entry=$(command -v "$2"); } || return 0
  gn_add file "#!$gn_shell
$gn_hold
exec $gn_top/on-host $(gn_quote "$gn_entry") \"\$@\"$gn_newline" "$gn_top/$1/$2"
}

gn_plan_directories() {
  gn_back=
  for gn_name in $gn_names usr etc; do
    gn_entry=$gn_name
    gn_is_directory "$gn_top/$gn_name" || gn_entry=usr/$gn_name
    [ -d "$gn_top/$gn_entry" ] || continue
    if gn_is_directory "/$gn_name"; then
      [ "$gn_name" != etc ] || gn_entry=$gn_top/etc
      gn_add bind "/$gn_name" "$gn_top/host/$gn_name" bind "$gn_entry" "/$gn_name"
      gn_back="$gn_back bind $gn_top/host/$gn_name /$gn_name"
    elif [ "$gn_entry" = "$gn_name" ]; then gn_fail "/$gn_name is not a directory on $(uname -n)"; fi
  done
  # The recorder recognizes a program of the host by the last mount.
  gn_add file "#!$gn_shell
exec $gn_top/mount --mount unshare$gn_back tmpfs $gn_top/host -- \"\$@\"$gn_newline" "$gn_top/on-host"
}

gn_newline='
'
gn_n=0 gn_call= gn_has_driver= gn_path=$PATH
export GRIDNODE_OUTER_PATH="${GRIDNODE_HOST_PATH:-/usr/bin:/bin}"
if [ "$1" = --join ]; then
  gn_add join "$2" "$3" cd "$4"
  shift 4
else
  PATH=$GRIDNODE_OUTER_PATH:/usr/bin:/bin:/usr/sbin:/sbin
  for gn_name in usr etc; do gn_is_directory "$gn_top/$gn_name" || gn_fail "it has no /$gn_name"; done
  gn_shell=/bin/sh
  [ ! -x "$gn_top/usr/bin/bash" ] && [ ! -x "$gn_top/bin/bash" ] || gn_shell='/bin/bash -p'
  # Relative paths continue to lead into the layer.
  gn_add unshare cd "$gn_top" tmpfs "$gn_top" bind "$PWD/.gridnode/recorder" "$gn_top/mount" \
    link "$PWD/.gridnode/bin" "$gn_top/commands"
  for gn_name in host launchers driver etc; do gn_add mkdir "$gn_top/$gn_name"; done
  gn_plan_etc
  gn_plan_driver
  PATH=$PATH:${SGE_BINARY_PATH:-/}:${LSF_BINDIR:-/}:${PBS_EXEC:-/opt/pbs}/bin
  for gn_name in $gn_launchers; do gn_plan_program launchers "$gn_name"; done
  gn_plan_directories
  gn_add seal "$gn_top" cd "$PWD"
fi
PATH=$gn_path
export GRIDNODE_HOST_PATH="$gn_top/launchers:/usr/bin:/bin"
# bash would warn about a locale that the host lacks.
eval "$gn_release" 2>/dev/null
case $gn_has_driver:$LD_LIBRARY_PATH: in
  :* | *":$gn_top/driver:"*) ;;
  *) export LD_LIBRARY_PATH="${LD_LIBRARY_PATH:+$LD_LIBRARY_PATH:}$gn_top/driver" ;;
esac
case $1 in */*) ;; *) set -- /bin/sh -c 'exec "$@"' gridnode "$@" ;; esac
eval "exec .gridnode/recorder --mount $gn_call -- \"\$@\""
