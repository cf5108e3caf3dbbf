// Builds the command that listens on a port in a task for reverse forwarding [PORT-4]. It runs where
// the port program does. bash cannot listen, so the program is reverse.py.

import type { TaskEntry } from '../../scheduler/driver.ts'
import { readProgram } from '../../system/program-file.ts'
import { channelBounds, channelKinds } from '../../web/channel-frames.ts'
import { portReplyPrefix } from '../../web/session.ts'
import { socketsCommand } from './port-program.ts'

const { perTask, dataBytes, windowBytes, listenersPerTask } = channelBounds

const program = `${channelKinds.join(', ').toUpperCase()} = range(${channelKinds.length})
CHANNELS_MAX, LISTENERS_MAX = ${perTask}, ${listenersPerTask}
DATA_BYTES, WINDOW_BYTES = ${dataBytes}, ${windowBytes}
REPLY_PREFIX = b"${portReplyPrefix}"
${readProgram('./reverse.py', import.meta.url)}`

/**
 * The file tells the recorder to admit connections to the port [OUTSIDE-1]. The task's library path may
 * be that of another Python, so the system's is started without it.
 */
const launcher = `[ ! -e .gridnode/recorder ] || true >".gridnode/record-forwarded.$2"
for python in /usr/bin/python3 /usr/libexec/platform-python; do
  [ ! -x "$python" ] || { unset LD_LIBRARY_PATH LD_PRELOAD; exec "$python" -ISc "$@"; }
done
! command -v python3 >/dev/null || exec python3 -ISc "$@"
echo "reverse forwarding needs python3 on the task's node" >&2
exit 127`

export function reverseCommand(port: number, isolation: TaskEntry['isolation']): readonly string[] {
  const sockets = isolation === 'pod' ? [] : socketsCommand(isolation)
  return ['/bin/sh', '-c', launcher, 'gridnode-reverse', program, `${port}`, ...sockets]
}
