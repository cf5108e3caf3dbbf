// The program that connects a session to a TCP port on which a task listens [PORT-1]. It runs like
// any command of `exec`, but outside the task's image, which may lack bash. A pod has no outside,
// so there it falls back to nc.

import type { TaskEntry } from '../../scheduler/driver.ts'
import { readProgram } from '../../system/program-file.ts'
import { portEndPrefix, portReplyPrefix } from '../../web/session.ts'

const ownership = readProgram('./task-sockets.sh', import.meta.url)
const prefixes = `gn_reply='${portReplyPrefix}' gn_end='${portEndPrefix}'`

const program = `${prefixes}
port=$1 isolation=$2 PATH=/usr/bin:/bin:$PATH sockets=
${ownership}
${readProgram('./port.sh', import.meta.url)}`

const podProgram = `${prefixes}\n${readProgram('./port-pod.sh', import.meta.url)}`

/** -p ignores the startup files and functions that the task's environment may name. */
const bash = ['/bin/bash', '--norc', '-p', '-O', 'extglob', '-c']

/** [PORT-2] Returns a command that prints the inode numbers of the task's sockets. */
export function socketsCommand(isolation: 'sandbox' | undefined): readonly string[] {
  const script = `isolation=$1 PATH=/usr/bin:/bin:$PATH\n${ownership}\nown_sockets`
  return [...bash, script, 'gridnode-port', isolation ?? 'none']
}

export function portCommand(port: number, isolation: TaskEntry['isolation']): readonly string[] {
  const command = [...bash, program, 'gridnode-port', `${port}`, isolation ?? 'none']
  return isolation === 'pod'
    ? ['/bin/sh', '-c', podProgram, 'gridnode-port', `${port}`, ...command]
    : command
}
