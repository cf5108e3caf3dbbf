// Connects to a site by running `gridnode pipe` on one of its machines with ssh [LOGIN-3].
//
// The pipe first prints a greeting, one line that describes the server behind it or reports an
// error. Anything before it, such as the output of a shell's startup files, is skipped.

import { spawn, spawnSync, type ChildProcess } from 'node:child_process'
import { existsSync, mkdirSync } from 'node:fs'
import type { Socket } from 'node:net'
import { dirname, join } from 'node:path'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { RemoteAddress } from '../../../protocol/rules/jobs/users/remote-site.ts'
import { failure, unreachable, type CommandFailure } from '../failure.ts'
import { printable } from '../output.ts'
import { configDirectory } from '../site-selection.ts'
import type { Terminal } from '../terminal.ts'
import { greetingBytesMax, readGreeting, type Greeting } from './greeting.ts'

type SshAddress = Pick<Extract<RemoteAddress, { kind: 'ssh' }>, 'destination'> & {
  readonly port?: number | undefined
}

/** Leaves time to type a password and a second factor. */
export const connectMs = 180_000
/** A socket path has at most 103 bytes on macOS, and ssh appends 17 while it creates the socket. */
const controlPathBytesMax = 86
export const sshErrorStatus = 255
const notFoundStatus = 127
/** A user's configuration may be meant for interactive logins. These options override it. */
const sessionOptions = [
  // OpenSSH before 8.7 lacks the next three. A list would replace the user's own IgnoreUnknown.
  'IgnoreUnknown=*',
  'SessionType=default',
  'StdinNull=no',
  'ForkAfterAuthentication=no',
  'RemoteCommand=none',
  // A local command would share the session's input and output.
  'PermitLocalCommand=no',
  // A port can be forwarded only once, so either this session or the user's next one would fail.
  'ClearAllForwardings=yes',
  'ForwardX11=no',
  'ConnectTimeout=20',
  'ServerAliveInterval=15',
  'ServerAliveCountMax=3',
]

/** @throws `ssh` if ssh itself fails; the error that the pipe reports */
export async function connectBySsh(
  address: SshAddress,
  { terminal, signal }: { readonly terminal: Terminal; readonly signal?: AbortSignal | undefined },
): Promise<Greeting & { readonly socket: Socket }> {
  const { child, socket } = openSsh(address, terminal, gridnodeCommand(['pipe']))
  forwardErrors(child, terminal)
  socket.once('close', () => child.kill())
  const timeout = AbortSignal.timeout(connectMs)
  try {
    const greeting = await new Promise<Greeting>((resolve, reject) => {
      let text = ''
      const onData = (bytes: Buffer): void => {
        text += bytes.toString('latin1')
        const read = readGreeting(text)
        if (read === undefined && text.length <= greetingBytesMax) return
        socket.off('data', onData)
        if (read?.ok) return resolve(read.value)
        const { code, message } = read?.refusal ?? { code: 'malformed', message: 'no greeting' }
        reject(
          code === 'unreachable'
            ? unreachable(message)
            : failure(code, `${address.destination}: ${message}`),
        )
      }
      socket.on('data', onData)
      child.once('error', reject)
      child.once('close', (status) => reject(sshFailure(address, status)))
      const abort = (): void => reject(unreachable(`no response in ${connectMs / 1000} s`))
      AbortSignal.any([timeout, ...(signal ? [signal] : [])]).addEventListener('abort', abort)
    })
    child.unref()
    ;(child.stderr as Socket).unref()
    return { ...greeting, socket }
  } catch (error) {
    socket.destroy()
    child.stderr?.destroy()
    throw error
  }
}

/** Returns an ssh command. For tcsh and fish, `script` is one line without `'`, `!` and `\`. */
export function inAnyShell(script: string): string {
  return `exec /bin/sh -c '${script}'`
}

/** Also finds the program of `sites connect`, and one that only a login has in its PATH. */
function gridnodeCommand(words: readonly string[]): string {
  return inAnyShell(
    'PATH=$PATH:$HOME/.local/share/gridnode/current/cli:$HOME/.local/bin; ' +
      'command -v gridnode >/dev/null || ' +
      'PATH=$(echo "echo; exec env" | "$SHELL" -l 2>/dev/null | sed -n "s/^PATH=//p"); ' +
      `exec gridnode ${words.join(' ')}`,
  )
}

/** Starts a command at the host. `socket` is its input and output. A detached ssh has no terminal. */
export function openSsh(
  address: SshAddress,
  terminal: Terminal,
  command: string,
  { options = [], isDetached = false }: { options?: readonly string[]; isDetached?: boolean } = {},
): { readonly child: ChildProcess; readonly socket: Socket } {
  // Descriptor 3 is one socket for both directions, which HTTP can use like any connection.
  const script = 'exec ssh "$@" <&3 >&3 3>&-'
  const child = spawn(
    '/bin/sh',
    ['-c', script, 'sh', ...sshArguments(address, terminal, options), command],
    {
      detached: isDetached,
      env: { ...terminal.env },
      stdio: ['ignore', 'ignore', 'pipe', 'pipe'],
    },
  )
  const socket = child.stdio[3] as Socket
  socket.on('error', () => undefined)
  return { child, socket }
}

/** Runs a gridnode command at the site and returns its output. `words` must need no quoting. */
export function runBySsh(
  address: SshAddress,
  terminal: Terminal,
  words: readonly string[],
): Promise<string> {
  const child = spawn('ssh', [...sshArguments(address, terminal), gridnodeCommand(words)], {
    env: { ...terminal.env },
    stdio: ['ignore', 'pipe', 'pipe'],
    timeout: connectMs,
  })
  forwardErrors(child, terminal)
  let text = ''
  child.stdout.setEncoding('utf8').on('data', (part: string) => {
    text = (text + part).slice(-greetingBytesMax)
  })
  return new Promise((resolve, reject) => {
    child.once('error', reject)
    child.once('close', (status) =>
      status === 0 ? resolve(text) : reject(sshFailure(address, status)),
    )
  })
}

/** Ends the shared connection, if there is one, after its last command. */
export function stopSharing(address: SshAddress, terminal: Terminal): void {
  const args = sshArguments(address, terminal)
  if (args.includes('-S'))
    spawnSync('ssh', ['-O', 'stop', ...args], { env: { ...terminal.env }, timeout: connectMs })
}

export function isSharing(address: SshAddress, terminal: Terminal): boolean {
  return existsSync(controlPathOf(address, terminal))
}

function controlPathOf({ destination, port }: SshAddress, terminal: Terminal): string {
  const name = sha256Hex(`${destination}:${port ?? ''}`).slice(0, 12)
  return join(configDirectory(terminal), 'ssh', name)
}

/** All commands share one ssh connection, so that a second factor is requested only once. */
function sshArguments(
  { destination, port }: SshAddress,
  terminal: Terminal,
  more: readonly string[] = [],
): string[] {
  const control = controlPathOf({ destination, port }, terminal)
  const isShared = Buffer.byteLength(control) <= controlPathBytesMax
  if (isShared) mkdirSync(dirname(control), { recursive: true, mode: 0o700 })
  const options = [...sessionOptions, ...more]
  if (isShared) options.push('ControlMaster=auto', 'ControlPersist=4h')
  return [
    '-T',
    ...options.flatMap((option) => ['-o', option]),
    ...(isShared ? ['-S', control.replaceAll('%', '%%')] : []),
    ...(port === undefined ? [] : ['-p', String(port)]),
    '--',
    destination,
  ]
}

export function forwardErrors({ stderr }: ChildProcess, terminal: Terminal): void {
  stderr?.setEncoding('utf8').on('data', (text: string) => {
    void terminal.err.write(text.split(/\r?\n/).map(printable).join('\n'))
  })
}

function sshFailure({ destination }: SshAddress, status: number | null): CommandFailure {
  if (status === notFoundStatus) {
    return failure(
      'no_pipe',
      `ssh is not installed, or a login at ${destination} does not find gridnode. Add it to the ` +
        `PATH there, or create a personal site with 'gridnode sites connect ${destination}'.`,
    )
  }
  return failure(
    status === sshErrorStatus || status === null ? 'ssh' : 'no_pipe',
    `ssh ${destination} ${status === null ? 'was interrupted' : `exited with status ${status}`}`,
  )
}
