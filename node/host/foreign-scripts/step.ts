// Generates `.gridnode/step`, the program that the host's launchers start in place of a user's
// command: `step DIRECTORY COMMAND...`. The scheduler starts such processes itself, outside the
// task's view and with its own job id. The program enters the view and restores the job's id
// [VAR-5].

import { quotedWord } from '../../../protocol/base/shell-word.ts'
import { viewProgram } from '../../scheduler/batch/view.ts'

/**
 * Falls back to a file in the current directory if the command is not on the PATH, as srun does.
 */
export const execCommand = `case $1 in */*) ;; *)
  gn_found=$(command -v -- "$1")
  if [ -z "$gn_found" ] && [ -f "$1" ]; then gn_found=./$1; shift; set -- "$gn_found" "$@"; fi ;;
esac
exec "$@"`

/**
 * The processes of a step on one node share a user namespace. Otherwise the kernel does not let
 * them read each other's memory, which MPI libraries do. The first process creates the namespace.
 */
const sharing = `gn_lock=.gridnode/shared/$SLURMD_NODENAME.$SLURM_STEP_ID.$SLURM_SRUN_COMM_PORT
  if [ "\${SLURM_STEP_NUM_TASKS:-1}" -le "\${SLURM_STEP_NUM_NODES:-1}" ]; then :
  elif mkdir -p .gridnode/shared && mkdir "$gn_lock" 2>/dev/null; then
    export GRIDNODE_STEP_LOCK="$gn_lock"
  else
    gn_tries=600
    until [ -s "$gn_lock/pid" ] || [ $((gn_tries -= 1)) -eq 0 ]; do sleep 0.05; done
    read -r gn_first <"$gn_lock/pid"
    gn_first=/proc/$gn_first/ns/user
    for gn_fd in 9 8 7 6 5 4 3; do
      [ ! -e "/proc/$$/fd/$gn_fd" ] && [ ! "$gn_first" -ef /proc/$$/ns/user ] || continue
      { eval "command exec $gn_fd<$gn_first"; } 2>/dev/null && export GRIDNODE_USERNS_FD=$gn_fd
      break
    done
  fi`

/**
 * Body of the program. Its header sets `gn_shell`, `gn_seen`, `gn_real` and the function
 * `gn_identity`.
 */
export const stepProgram = `if [ "$1" = --entered ]; then
  shift
  [ -z "$GRIDNODE_STEP_LOCK" ] || echo $$ >"$GRIDNODE_STEP_LOCK/pid"
  unset GRIDNODE_STEP_LOCK GRIDNODE_USERNS_FD
elif [ "$gn_seen" != "$gn_real" ]; then
  cd "$gn_real" || exit 126
  gn_path=$PATH PATH=$GRIDNODE_HOST_PATH
  ${sharing}
  PATH=$gn_path
  # bash -c reads ~/.bashrc if its input is a socket.
  [ "$gn_shell" = /bin/sh ] || gn_shell='/bin/bash --norc -p'
  exec $gn_shell -c ${quotedWord(viewProgram)} gridnode-view "$gn_seen" ./.gridnode/step --entered "$@"
fi
cd "$1" || { echo "gridnode: cannot change to $1: using /tmp" >&2; cd /tmp; }
shift
gn_identity
${execCommand}
`
