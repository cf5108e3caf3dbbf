// Reads and writes the ssh session of `gridnode sites connect` until the site's program takes it
// over. Output that matches nothing, such as that of startup files, is skipped.

import type { ChildProcess } from 'node:child_process'
import type { Socket } from 'node:net'
import { failure } from '../../../base/failure.ts'
import { greetingBytesMax } from '../../../base/remote/greeting.ts'

/** `read` and `write` throw `lost` if the session ends or stalls. */
export interface Shell {
  read(pattern: RegExp, timeoutMs?: number): Promise<RegExpExecArray>
  write(data: string | Uint8Array): Promise<void>
  /** Stops reading, and returns the session's input and output. */
  release(): Socket
  /** The status of ssh, or null after a signal. */
  readonly exited: Promise<number | null>
  /** Ends the input, which stops a daemon and then ssh. Kills ssh after `graceMs`. */
  close(graceMs: number): Promise<number | null>
}

/** Prints a marker and runs a script, which its length precedes. */
export const loader = 'echo gridnode-login/1; read -r bytes && eval "$(head -c "$bytes")"'
export const loaderMarker = /gridnode-login\/1\n/
const stepMs = 600_000

export function openShell({ child, socket }: { child: ChildProcess; socket: Socket }): Shell {
  let text = ''
  let onText = (): void => undefined
  const onData = (bytes: Buffer): void => {
    text = text.slice(-greetingBytesMax) + bytes.toString()
    onText()
  }
  socket.on('data', onData)
  // A shared ssh connection keeps standard error open, so `close` may never be emitted.
  const exited = new Promise<number | null>((resolve) =>
    child
      .once('exit', (status) => setImmediate(resolve, status))
      .once('error', () => resolve(null)),
  )
  function bounded<T>(timeoutMs: number, start: (resolve: (value: T) => void) => void): Promise<T> {
    const { promise, resolve, reject } = Promise.withResolvers<T>()
    const timer = setTimeout(() => reject(failure('lost', 'no response')), timeoutMs)
    void exited.then(() => reject(failure('lost', 'connection closed')))
    start(resolve)
    return promise.finally(() => clearTimeout(timer))
  }
  return {
    exited,
    read: (pattern, timeoutMs = stepMs) =>
      bounded(timeoutMs, (resolve) => {
        onText = () => {
          const match = pattern.exec(text)
          if (!match) return
          text = text.slice(match.index + match[0].length)
          onText = () => undefined
          resolve(match)
        }
        onText()
      }),
    write: (data) => bounded(stepMs, (resolve) => socket.write(data, () => resolve())),
    release: () => socket.off('data', onData),
    async close(graceMs) {
      const timer = setTimeout(() => child.kill(), graceMs)
      socket.resume().end()
      const status = await exited
      clearTimeout(timer)
      socket.destroy()
      child.stderr?.destroy()
      return status
    },
  }
}
