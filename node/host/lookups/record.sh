# shellcheck shell=sh
# Runs a command and records its lookups in `.gridnode/lookups` [MISS-1]:
#   record --task|--step SHELL COMMAND...
# It starts in the task's directory. SHELL runs this file again, as --traced and --filter. If strace
# is missing or unusable, the command runs without a record.
#
# The traced calls fail once the tracer is gone, so the tracer ignores the signals for the task.
#
# Parameters: gn_reduce, the text of reduce.awk; gn_signals; gn_restore, shell code that prepends
# the program that restores these signals.

gn_mode=$1
shift

if [ "$gn_mode" = --filter ]; then
  exec >/dev/null 2>&1
  export LC_ALL=C PATH="$GRIDNODE_RECORDER_PATH"
  gn_log=$GRIDNODE_RECORDER_LOG
  gn_account_home=$(timeout -s KILL 5 getent passwd "$(id -u)" </dev/null)
  gn_account_home=${gn_account_home%:*}
  export gn_account_home="${gn_account_home##*:}"
  # mawk would otherwise wait for a full buffer.
  case $(awk -W version </dev/null) in mawk*) set -- -W interactive ;; esac
  awk "$@" "$gn_reduce" >>"$gn_log"
  if [ "${gn_log##*/}" = lookups ]; then
    rm -f "$gn_log-at-$(uname -n)"
    cat "$gn_log"-at-* | awk '!seen[$0]++' >>"$gn_log"
  fi
  rm -f "$GRIDNODE_RECORDER_BUSY"
  # Processes that the command has left behind are still traced.
  exec cat
fi

if [ "$gn_mode" = --traced ]; then
  gn_busy=$GRIDNODE_RECORDER_BUSY gn_path=$GRIDNODE_RECORDER_PATH
  unset GRIDNODE_RECORDER GRIDNODE_RECORDER_BUSY GRIDNODE_RECORDER_LOG GRIDNODE_RECORDER_PATH
  # This tells the filter the first directory.
  (cd "$PWD" || :) 2>/dev/null
  # The owner compares the lookups below this directory with their own.
  [ -e "${HOME:-}/.gridnode-home" ]
  [ -e .gridnode-directory ]
  # The shell's message about a signal is discarded. A launcher may use any descriptor.
  for gn_fd in 9 8 7 6 5 4 3 ''; do [ -e "/proc/self/fd/$gn_fd" ] || break; done
  if [ -z "$gn_fd" ]; then "$@"
  else eval "exec $gn_fd>&2 2>/dev/null; (exec \"\$@\" 2>&$gn_fd $gn_fd>&-)"; fi
  gn_code=$? gn_tries=500 PATH=$gn_path
  # A sandbox ends with this process, so the filter must finish first.
  [ -e /.gridnode-end ]
  while [ -e "$gn_busy" ] && [ $((gn_tries -= 1)) -gt 0 ]; do sleep 0.02 || break; done
  exit "$gn_code"
fi

gn_shell=$1 gn_own=$PWD/.gridnode gn_path=$PATH PATH=${GRIDNODE_HOST_PATH:-$PATH}
shift
# strace stops a new thread at every call until that thread has made a traced one. The threads of
# glibc start with set_robust_list, and those of Go with sigaltstack.
gn_options='-D -f --seccomp-bpf -qq -y -e signal=none -e verbose=execve -e status=successful,failed
  -e trace=%file,fchdir,ftruncate,ptrace,clone,/^getdents,set_robust_list,sigaltstack'
# strace dies of SIGALRM unless it has attached within 3 s, which an overloaded node may exceed.
gn_can_trace() {
  for _ in 1 2 3 4 5; do
    # shellcheck disable=SC2086 # The options are separate words.
    gn_error=$("$gn_strace" $gn_options -o /dev/null true 2>&1 </dev/null)
    case $? in 0) [ -z "$gn_error" ]; return ;; 142) ;; *) break ;; esac
  done
  return 1
}
# A step that the task itself has started is already traced.
if [ -e .gridnode-unrecorded ] || ! gn_strace=$(command -v strace) || ! command -v awk >/dev/null ||
  ! grep -q '^TracerPid:[[:space:]]*0$' /proc/self/status || ! gn_can_trace 2>/dev/null; then
  PATH=$gn_path
  exec "$@"
fi
gn_node=$(uname -n)
export GRIDNODE_RECORDER="$gn_own/record" GRIDNODE_RECORDER_PATH="$PATH"
export GRIDNODE_RECORDER_LOG="$gn_own/lookups" GRIDNODE_RECORDER_BUSY="$gn_own/busy-$gn_node-$$"
# Appends from several nodes would overwrite each other on NFS, so those of others are added at the end.
if [ "$gn_mode" = --task ]; then ln -sf lookups "$gn_own/lookups-at-$gn_node"
else GRIDNODE_RECORDER_LOG=$gn_own/lookups-at-$gn_node; fi
true >"$GRIDNODE_RECORDER_BUSY"
# git would otherwise stop at the mount point of the job's directory, without a lookup.
export GIT_DISCOVERY_ACROSS_FILESYSTEM="${GIT_DISCOVERY_ACROSS_FILESYSTEM:-1}"
eval "$gn_restore"
PATH=$gn_path
# shellcheck disable=SC2086 # The signals, the options and the shell are separate words.
{
  trap '' $gn_signals
  # shellcheck disable=SC2016 # The shell of the filter expands the variable.
  exec "$gn_strace" $gn_options -o '|exec /bin/sh "$GRIDNODE_RECORDER" --filter' \
    $gn_shell "$GRIDNODE_RECORDER" --traced "$@"
}
