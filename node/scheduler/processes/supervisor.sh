# The embedded executor's supervisor (supervisor.ts).
#
# It reads this program and its requests as a single script, because dash reads scripts in blocks
# whereas read(1) makes a system call per byte. The command runs in the foreground, through vfork(2)
# in dash; an intermediate process would slow down a short task by a third. The command is therefore
# in the supervisor's process group, and its signals to that group must not terminate the
# supervisor.
#
# Parameters: `gn_input_list`, `gn_inputs_missing_code` and the function `gn_lacks_inputs`. Each
# request sets further variables, and calls `supervise`. The first also defines `copy_inputs`.
# shellcheck shell=sh

records=$2 task= up=
# shellcheck disable=SC3045 # dash, bash and BusyBox have -c.
ulimit -c 0
trap : HUP INT QUIT ALRM TERM USR1 USR2 PIPE
# Kill leftover processes on exit, unless a failed fork ends the shell in the middle of a task.
trap '[ -n "$task" ] || kill -s KILL 0' EXIT
pick_born() { born=${20}; }
read -r stat </proc/$$/stat
# shellcheck disable=SC2086 # Splits the fields of proc(5).
pick_born ${stat##*) }
read -r boot </proc/sys/kernel/random/boot_id
supervise() {
  base=$records/$tag.$task
  # Reading is slow (byte by byte), so reuse the end time of the previous task.
  [ -n "$up" ] || read -r up idle </proc/uptime
  set -C
  { echo "start $$ $born $boot"; times; } >"$base.start" || exit 120
  set +C
  group=$groups/$tag.$task
  [ -n "$groups" ] && [ -d "$group" ] || group=
  how=exited code=126
  # OLDPWD would name the directory of the previous task.
  if ! { cd "$directory" && unset OLDPWD; }; then :
  elif ! copy_inputs || gn_lacks_inputs; then code=$gn_inputs_missing_code
  # A request to stop may have arrived meanwhile.
  elif { [ -n "$copies" ] || [ -f ".gridnode/$gn_input_list" ]; } && [ -e "$base.halt" ]; then code=143
  elif [ -z "$group" ]; then
    { command_of_task ''; } </dev/null >>"$out" 2>>"$error"
    code=$?
  else
    (
      echo 0 >"$group/cgroup.procs" || exit 126
      command_of_task exec
    ) </dev/null >>"$out" 2>>"$error"
    code=$?
    while read -r word count; do
      case "$word $count" in "oom_kill "[1-9]*) how=memory code=137 ;; esac
    done <"$group/$events"
  fi
  read -r down idle </proc/uptime
  elapsed=$((${down%.*}${down#*.} - ${up%.*}${up#*.}))
  [ ! -e "$base.halt" ] || read -r how <"$base.halt"
  until { echo "end $how $code $elapsed"; times; echo 'done'; } >"$base.end"; do
    # Retry while the disk is full. If the directory was removed, no record is needed.
    [ -d "$records" ] || exit 121
    sleep 5
    down=
  done
  up=$down task=
  echo
}
