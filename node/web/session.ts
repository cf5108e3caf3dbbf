// Reads the frames of a streamed session [STREAM-1] from a byte stream, for the command line, the
// home and the host. Also defines the text exchange with the process that forwards a port [PORT-1].

import type { Duplex } from 'node:stream'
import {
  frameHeaderBytes,
  frameLength,
  type FrameRefusal,
} from '../../protocol/rules/jobs/session-frames.ts'

/**
 * Calls `onFrame` with each complete frame. At most one frame is buffered. Returns a function that
 * stops reading, discards a partial frame and pauses the stream.
 */
export function readFrames(
  stream: Duplex,
  onFrame: (bytes: Uint8Array) => void,
  onInvalid: (refusal: FrameRefusal) => void,
): () => void {
  /** The header until it is complete, then the whole frame. */
  let partial = Buffer.allocUnsafe(frameHeaderBytes)
  let filled = 0
  let isStopped = false
  const stop = (): void => {
    isStopped = true
    stream.off('data', onData).pause()
  }
  const onData = (chunk: Buffer): void => {
    for (let at = 0; at < chunk.length;) {
      if (isStopped) return
      const copied = chunk.copy(partial, filled, at)
      at += copied
      filled += copied
      if (filled < partial.length) return
      const length = frameLength(partial)
      if (!length.ok) {
        stop()
        return onInvalid(length.refusal)
      }
      const read = partial
      const isComplete = length.value === read.length
      partial = Buffer.allocUnsafe(isComplete ? frameHeaderBytes : length.value)
      filled = isComplete ? 0 : read.copy(partial)
      if (isComplete) onFrame(read)
    }
  }
  stream.on('data', onData).resume()
  return stop
}

/**
 * The forwarding process reads one of these commands per line, and responds with a line that starts
 * with `portReplyPrefix`. After a successful `connect`, the session carries the connection's bytes.
 */
export type PortCommand = 'probe' | 'connect'
export const portReplyPrefix = 'gridnode-port '
/** Starts the line on standard error that announces the length of the connection's output. */
export const portEndPrefix = 'gridnode-port-end '

export interface PortReply {
  /** `foreign`: the listener is not the task's [PORT-2]. */
  readonly state: 'ok' | 'closed' | 'foreign'
  /** Unless the state is `ok`: some of the ports on which the task listens. */
  readonly listening: readonly number[]
}

/** Returns the length that a complete line of `errors` announces [PORT-1]. */
export function parsePortEnd(errors: string): number | undefined {
  const digits = new RegExp(`\n${portEndPrefix}([0-9]{1,15})\n`).exec(errors)?.[1]
  return digits === undefined ? undefined : Number(digits)
}

/** Returns undefined for other lines, which a scheduler's prolog may print. */
export function parsePortReply(line: string): PortReply | undefined {
  if (!line.startsWith(portReplyPrefix)) return undefined
  const [state, ...words] = line.slice(portReplyPrefix.length).split(' ')
  if (state !== 'ok' && state !== 'closed' && state !== 'foreign') return undefined
  const ports = new Set(words.filter((word) => /^[1-9][0-9]{0,4}$/.test(word)).map(Number))
  return { state, listening: [...ports].sort((a, b) => a - b).slice(0, 10) }
}
