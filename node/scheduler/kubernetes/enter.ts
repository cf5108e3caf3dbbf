// Builds the command prefix that runs a process in a task's container. Pure.
//
// A process that `kubectl exec` has started outlives kubectl. The last stage of the pipeline
// therefore runs in a separate session, detects that kubectl was killed as EOF on its input, and
// terminates the process with a second call.

import { quotedWord } from '../../../protocol/base/shell-word.ts'
import { scriptPath } from './pod-script.ts'

/** kubectl appends this message to the command's own stderr, whose last line may be incomplete. */
const exitMessage = 'command terminated with exit code [0-9]*$'
const exitMessageFilter = `/^${exitMessage}/d; s/${exitMessage}//`

/** @param exec `kubectl exec` with its options and the pod's name */
export function enterArguments(exec: readonly string[]): string[] {
  const kubectl = exec.map(quotedWord).join(' ')
  const lastStage = `read -r code || timeout 30 ${kubectl} -- /bin/sh ${scriptPath} leave "$1"
exit "\${code:-137}"`
  const program = `read -r visit </proc/sys/kernel/random/uuid
exec 3>&1
{
  {
    ${kubectl} --stdin -- /bin/sh ${scriptPath} enter "$visit" "$@" 2>&1 >&3 3>&- 4>&-
    echo "$?" >&4
  } | sed -u ${quotedWord(exitMessageFilter)} >&2 3>&- 4>&-
} 4>&1 | setsid sh -c ${quotedWord(lastStage)} gridnode-leave "$visit" >/dev/null 2>&1 3>&-`
  return ['/bin/sh', '-c', program, 'gridnode-visit']
}
