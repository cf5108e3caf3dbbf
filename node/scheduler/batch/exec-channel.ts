// Starts a process inside a running task, on any scheduler that runs the job script. The script
// starts the process, so it has the task's resources, account, environment and directory. The
// daemon and the script share only the directory of the task's records:
//   <directory>/.gridnode/<tag>.door          the name of a new request
//   <directory>/.gridnode/<tag>.bell          wakes the script, if it is on the same machine
//   <directory>/.gridnode/<tag>.visit-<name>  the command, its streams, the caller's heartbeat
//
// Invariants: the caller's side has only the privileges of the task's account, so a symbolic link
// that the task creates there grants no additional access. The process is terminated when the task
// or the caller exits, and one minute after the caller's machine fails.

import { readProgram } from '../../system/program-file.ts'
import type { LocalAccount } from '../driver.ts'
import { accountArguments } from '../processes/switch-account.ts'

/**
 * Job script fragment that waits for `$pause` seconds or until a local process writes to the FIFO.
 * The sleep process keeps the FIFO open, so its exit also ends the wait.
 */
export const waitForWakeup = `doze() {
  if [ -p "$1" ]; then
    sleep "$pause" <>"$1" &
    read -r ring <"$1" || :
  else sleep "$pause"; fi
}`

/**
 * Job script fragment, run in a loop, that starts a requested process alongside task `$child`. The
 * function `task_variables` sets the task's environment for it.
 */
export const acceptExecRequest = `{ true >>"$base.door" && read -r visit <"$base.door"; } || visit=
  # Poll faster for a while after a request, because another may follow.
  calm=$((\${calm:-0} + 1))
  [ "$calm" -lt 600 ] || pause=1
  case $visit in
  '' | "$visited" | *[!0-9a-f]*) ;;
  *)
    visited=$visit visit=$base.visit-$visit pause=0.1 calm=0
    (
      cd "$directory" && task_variables &&
        exec $(command -v setsid) sh "$visit/run" "$visit" "$child"
    ) &
    ;;
  esac`

/** Maximum disk space for each stream of the process. */
const streamBytesMax = 1024 * 1024 * 1024

const streams = `gn_stream_blocks=${streamBytesMax / 512}
${readProgram('./exec/streams.sh', import.meta.url)}`
const taskSide = `${streams}\n${readProgram('./exec/task-side.sh', import.meta.url)}\n`
const callerSide = `${streams}\n${readProgram('./exec/caller-side.sh', import.meta.url)}\n`

/**
 * Returns the argument prefix that runs a command inside a task.
 *
 * @param base path of the task's records, without the extension
 */
export function execArguments(base: string, account: LocalAccount | undefined): readonly string[] {
  return [...accountArguments(account), 'sh', '-c', callerSide, 'gridnode-visit', base, taskSide]
}
