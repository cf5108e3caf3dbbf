// [FORWARD-1] Generates the proxy: the shell script that Slurm runs in place of a forwarded job. It
// only waits, so that it needs little memory. spool.ts describes the files that it shares with the agent.

import { singleQuoted } from '../../../protocol/base/shell-word.ts'

interface ProxyPaths {
  /** The absolute path of `gridnode`, and its `--dir` for users. */
  readonly launcher: string
  readonly directory: string
  /** Contains a private directory for each user ID. */
  readonly spool: string
}

/** The exit code for a proxy whose job is being requeued or cancelled, as after SIGTERM. */
const terminatedCode = 143

export function proxyScript({ launcher, directory, spool }: ProxyPaths): string {
  return `# Waits in place of a job that gridnode forwards to another site.
user=${singleQuoted(spool)}/$UID
job=$user/$GRIDNODE_PROXY_JOB
mask=$(umask)
umask 077
flags=
[[ -e $job/done ]] && flags+=' rerun'
[[ -s /proc/$$/fd/1 ]] || flags+=' stdout'
[[ -s /proc/$$/fd/2 ]] || flags+=' stderr'

# The job has not run, so it must not fail.
give_up() {
  echo "gridnode: cannot forward this job: $1" >&2
  trap - TERM
  scontrol requeue "$(squeue -h -j "$GRIDNODE_PROXY_JOB" -o '%A %i' |
    sed -n "s/^$GRIDNODE_PROXY_JOB //p")" && sleep 60
  exit 1
}

rm -rf -- "$job" && mkdir -- "$job" && mkfifo -- "$job/wake" && exec 4<>"$job/wake" &&
  cat <&3 >"$job/environment" || give_up "cannot write to $job"
exec 3<&- 5<&0 6>&1 7>&2
note_signal() {
  echo "$1" >>"$job/signals"
  echo >"$user/bell"
}
trap_signals() {
  for name in HUP INT QUIT ABRT USR1 USR2 ALRM TERM URG XCPU WINCH; do
    trap "note_signal $1$name" "$name"
  done
}
# A child gets only the signals that are meant for all processes of the job. It ends with the proxy.
exec 8> >(exec 4<&-; trap_signals +; while read -r -t 1 || (($? > 128)); do :; done)
trap_signals ''
printf '%s\\0' "$$" "$mask" "$flags" "$@" >"$job/part" && mv -- "$job/part" "$job/start" &&
  echo >"$user/bell" || give_up "cannot write to $job"

starts=0
until [[ -s $job/exit ]]; do
  agent=0
  [[ -s $user/agent ]] && read -r agent <"$user/agent"
  if ! [[ /proc/$agent/cwd -ef $user ]]; then
    [[ -e $job/accepted ]] || ((++starts < 60)) ||
      give_up "its agent does not start; see $user/agent.log on $HOSTNAME"
    # The agent serves other jobs too, so it leaves this job's session and process tree.
    (
      cd -- "$user" && umask "$mask" || exit
      setsid flock -n -o agent.lock sh -c 'echo $$ >agent; exec "$@" >agent.log 2>&1' sh \\
        ${singleQuoted(launcher)} compat --dir ${singleQuoted(directory)} --as own/forward -- &
    ) </dev/null >/dev/null 2>&1 4<&- 5<&- 6>&- 7>&- 8>&-
  fi
  read -r -t 2 -u 4
done
read -r code <"$job/exit"
((code < 0)) && exit ${terminatedCode}
: >"$job/done"
exit "$code"
`
}
