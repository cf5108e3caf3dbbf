# Provides a task's view with Apptainer or Singularity. The parameters are the options of
# bubblewrap, `--`, and the command. The current directory is the task's.
#
# The container has no image. Its root is the view's own root directory, and the host's directories
# are mounted in it. Apptainer does not see the task's environment, which it would interpret and
# change. The first shell in the container reads it from a descriptor.
#
# Parameters: gn_apptainer, `userns` or `setuid`; gn_plan, the text of plan.awk; gn_inside, that of
# inside.sh; gn_nodes, a directory that the task does not see and the host does not return.
# shellcheck shell=sh

gn_fail() {
  echo "gridnode: the task cannot start: $1" >&2
  exit 125
}
gn_mkdir() {
  [ -d "$1" ] || mkdir -p "$1" || exit 125
}
# gn_point SOURCE DIRECTORY NAME PATH: creates DIRECTORY/NAME, the mount point for PATH. One behind
# a link belongs to the host.
gn_point() {
  # Apptainer would follow a link that another node has stored, even if a mount covers it.
  gn_part=$4
  while [ -n "$gn_part" ]; do
    [ ! -h "$gn_root$gn_part" ] || [ -h "$gn_part" ] ||
      gn_fail "$gn_part is a symbolic link on only some nodes, which Apptainer cannot mount"
    gn_part=${gn_part%/*}
  done
  gn_part=$3
  until [ -h "$2/$gn_part" ] || [ -e "$2/$3" ]; do
    case $gn_part in */*) gn_part=${gn_part%/*}; continue ;; esac
    if [ -d "$1" ]; then gn_mkdir "$2/$3"
    else gn_part=$2/$3; gn_mkdir "${gn_part%/*}"; true >>"$gn_part" || exit 125; fi
    break
  done
}
# Another process of the task may create the link at the same time.
gn_symlink() {
  [ -h "$2/$3" ] || [ -e "$2/$3" ] || ln -sT -- "$1" "$2/$3" 2>/dev/null || [ -h "$2/$3" ] ||
    gn_fail "cannot create $2/$3"
}
# A launcher may use any descriptor.
gn_free() {
  for gn_fd in 9 8 7 6 5 4 3; do [ -e "/proc/$$/fd/$gn_fd" ] || return 0; done
  gn_fail 'no file descriptor below 10 is free'
}

gn_program=$(command -v apptainer || command -v singularity) ||
  gn_fail 'neither apptainer nor singularity is in the PATH'
gn_env=$(command -v env) gn_node=$gn_nodes/$(uname -n) gn_namespaces=
gn_root= gn_writable= gn_directory= gn_sealed= gn_options= gn_exports=
gn_mkdir "$gn_node"
[ -z "${LC_ALL+set}" ] || set -- --setenv LC_ALL "$LC_ALL" "$@"
[ -z "${AWKPATH+set}" ] || set -- --setenv AWKPATH "$AWKPATH" "$@"
[ -z "${AWKLIBPATH+set}" ] || set -- --setenv AWKLIBPATH "$AWKLIBPATH" "$@"
gn_code=$(LC_ALL=C awk "$gn_plan" "$gn_node" "$@") || exit 125
eval "$gn_code"

# Apptainer cannot join a user namespace, so a later process of a step enters the view of the
# first [VAR-5]. The descriptors keep that view if the first has exited.
if [ -n "$GRIDNODE_USERNS_FD" ]; then
  gn_free
  gn_namespaces="$GRIDNODE_USERNS_FD<&- $gn_fd<&-"
  gn_enter="--preserve-credentials --user=/proc/self/fd/$GRIDNODE_USERNS_FD --mount=/proc/self/fd/$gn_fd"
  # shellcheck disable=SC2086 # The options are separate words.
  { eval "command exec $gn_fd</proc/$GRIDNODE_STEP_FIRST/ns/mnt" &&
    nsenter $gn_enter test -d "$gn_directory/.gridnode/shared"; } 2>/dev/null || gn_enter=
else gn_enter=; fi

gn_free
# Older versions of Apptainer raise the limit on open files. The shell's message about a signal that
# terminates the command is discarded.
# shellcheck disable=SC3045 # dash, bash and BusyBox have these options.
gn_code="exec $gn_fd<&- $gn_namespaces
ulimit -S -n $(ulimit -S -n)
gn_env=\$1 gn_directory=\$2 gn_sealed=\$3
shift 3
gn_run() {
$gn_exports
exec \"\$gn_env\" \"\$@\" 2>&$gn_fd $gn_fd>&-
}
$gn_inside
exec $gn_fd>&2 2>/dev/null
(gn_run \"\$@\")
exit"
eval "exec $gn_fd<<END
\$gn_code
END"
set -- "$gn_env" -i /bin/sh -c ". /proc/self/fd/$gn_fd" gridnode-view \
  "$gn_env" "$gn_directory" "$gn_sealed" "$@"
# shellcheck disable=SC2086 # The options are separate words.
[ -z "$gn_enter" ] || exec nsenter $gn_enter "$@"

set -- "$gn_root" "$@"
eval "$gn_options"
[ "$gn_apptainer" = setuid ] || set -- --userns "$@"
# These options provide all devices even with `mount dev = minimal`, and omit the mounts of
# apptainer.conf. They would also replace the terminal of root by the console.
[ -w /dev/console ] || set -- --contain --bind /dev "$@"
# shellcheck disable=SC2086 # gn_writable may be empty.
exec "$gn_env" -i PATH="$PATH" APPTAINER_CONFIGDIR="$gn_nodes/.config" \
  SINGULARITY_CONFIGDIR="$gn_nodes/.config" "$gn_program" --silent --nocolor exec $gn_writable \
  --no-home --no-mount cwd,tmp,hostfs,devpts --pwd / "$@"
