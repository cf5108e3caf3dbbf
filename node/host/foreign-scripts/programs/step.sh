# The body of `.gridnode/step` (step.ts). It follows exec-command.sh.
#
# Parameters: `gn_shell`, `gn_seen`, `gn_real`, `gn_roots`, `gn_view_program` and the function `gn_identity`.
# shellcheck shell=sh

# Sets gn_path to the task's own name for a path outside the view.
gn_inside() {
  case $1/ in
    "$gn_real/$gn_roots"/*) gn_path=${1#"$gn_real/$gn_roots"} ;;
    "$gn_real"/*) gn_path=$gn_seen${1#"$gn_real"} ;;
    *) gn_path=$1 ;;
  esac
}
# [SUPPLY-3] The scheduler has opened the task's input without the recorder, which fills a stub when
# the task opens it again.
if [ "$1" != --entered ] && [ -k /dev/stdin ]; then
  gn_path=$(PATH=$GRIDNODE_HOST_PATH readlink /proc/$$/fd/0) || exit 126
  gn_inside "$gn_real${gn_path#"$(cd "$gn_real" && pwd -P)"}"
  export GRIDNODE_STEP_INPUT="$gn_path"
fi
if [ "$1" = --entered ]; then
  shift
  true <"${GRIDNODE_STEP_INPUT:-/dev/null}" || exit 126
  [ -z "$GRIDNODE_STEP_LOCK" ] || echo $$ >"$GRIDNODE_STEP_LOCK/pid"
  unset GRIDNODE_STEP_INPUT GRIDNODE_STEP_LOCK GRIDNODE_STEP_FIRST GRIDNODE_USERNS_FD
elif [ "$gn_seen" != "$gn_real" ]; then
  cd "$gn_real" || exit 126
  [ -z "$TMPDIR" ] || { gn_inside "$TMPDIR"; TMPDIR=$gn_path; }
  gn_path=$PATH PATH=$GRIDNODE_HOST_PATH
  # The processes of a step on one node share a user namespace. Otherwise the kernel does not let
  # them read each other's memory, which MPI libraries do. The first process creates the namespace.
  gn_lock=.gridnode/shared/$SLURMD_NODENAME.$SLURM_STEP_ID.$SLURM_SRUN_COMM_PORT
  if [ "${SLURM_STEP_NUM_TASKS:-1}" -le "${SLURM_STEP_NUM_NODES:-1}" ]; then :
  elif mkdir -p .gridnode/shared && mkdir "$gn_lock" 2>/dev/null; then
    export GRIDNODE_STEP_LOCK="$gn_lock"
  else
    gn_tries=600
    until [ -s "$gn_lock/pid" ] || [ $((gn_tries -= 1)) -eq 0 ]; do sleep 0.05; done
    read -r gn_first <"$gn_lock/pid"
    export GRIDNODE_STEP_FIRST="$gn_first"
    gn_first=/proc/$gn_first/ns/user
    for gn_fd in 9 8 7 6 5 4 3; do
      # shellcheck disable=SC2015,SC3013 # Both must hold. dash and BusyBox have -ef.
      [ ! -e "/proc/$$/fd/$gn_fd" ] && [ ! "$gn_first" -ef /proc/$$/ns/user ] || continue
      { eval "command exec $gn_fd<$gn_first"; } 2>/dev/null && export GRIDNODE_USERNS_FD=$gn_fd
      break
    done
  fi
  PATH=$gn_path
  # bash -c reads ~/.bashrc if its input is a socket.
  [ "$gn_shell" = /bin/sh ] || gn_shell='/bin/bash --norc -p'
  set -- ./.gridnode/step --entered "$@"
  # shellcheck disable=SC2086 # The shell has options.
  [ ! -f .gridnode/record ] || set -- $gn_shell .gridnode/record --step "$@"
  gn_system=
  eval "$GRIDNODE_VIEW"
  # The system layer is in a further user namespace, so the first process's mounts are joined too.
  if [ -n "$gn_system" ] && [ -n "$GRIDNODE_USERNS_FD" ]; then
    for gn_fd in 9 8 7 6 5 4 3; do
      [ ! -e "/proc/$$/fd/$gn_fd" ] || continue
      { eval "command exec $gn_fd<${gn_first%user}mnt"; } 2>/dev/null || break
      export GRIDNODE_VIEW_OF="$gn_real"
      # shellcheck disable=SC2093 # The loop only finds a free descriptor.
      exec $gn_shell .gridnode/system --join "$GRIDNODE_USERNS_FD" "$gn_fd" "$gn_seen" "$@"
    done
    unset GRIDNODE_USERNS_FD
  fi
  # shellcheck disable=SC2086 # The shell has options.
  [ -z "$gn_system" ] || set -- $gn_shell .gridnode/system "$@"
  exec $gn_shell -c "$gn_view_program" gridnode-view "$gn_seen" "$@"
elif [ -f "$gn_real/.gridnode/record" ]; then
  gn_path=$1
  shift
  case $gn_path in /*) ;; *) gn_path=$PWD/$gn_path ;; esac
  cd "$gn_real" || exit 126
  exec $gn_shell .gridnode/record --step ./.gridnode/step --entered "$gn_path" "$@"
fi
cd "$1" || { echo "gridnode: cannot change to $1: using /tmp" >&2; cd /tmp || exit 126; }
shift
gn_identity
# shellcheck disable=SC1091 # provided-additions.ts writes it.
[ ! -f "$gn_seen/.gridnode/additions" ] || . "$gn_seen/.gridnode/additions"
gn_exec "$@"
