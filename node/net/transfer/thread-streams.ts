// Makes the streams of the main thread available in the transfer thread. A socket moves there. A
// tunnel and a libp2p stream stay, and their bytes are forwarded.

import { Socket } from 'node:net'
import { Duplex, pipeline } from 'node:stream'
import { MessageChannel, MessagePort } from 'node:worker_threads'
import { duplicateSocket } from '../../system/addon.ts'
import { openCalls, type Call } from '../../system/threads.ts'
import { orAborted } from '../../system/waiting.ts'
import { failure } from '../failure.ts'
import { exactReader, type Pipe } from '../pipe.ts'

/** `unread` has already been received from the socket. */
export type MovedStream = MessagePort | { readonly fd: number; readonly unread: Uint8Array }

/** The stream of a session. `abort` ends it in this thread only. */
export type Control = Pick<Pipe, 'readExactly' | 'write' | 'isWritable' | 'abort' | 'closed'>

export interface ControlCalls {
  read(): Promise<Uint8Array | undefined>
  write(bytes: Uint8Array): Promise<void>
}

const readBytesMax = 64 * 1024
const writesMax = 16

/** The caller must not use the stream afterwards. */
export function moveStream(stream: Duplex): MovedStream {
  const fd = stream.writableLength === 0 ? duplicateSocket(stream) : undefined
  if (fd !== undefined) {
    const unread = new Uint8Array((stream.read(stream.readableLength) as Buffer | null) ?? [])
    stream.destroy()
    return { fd, unread }
  }
  const { port1, port2 } = new MessageChannel()
  const near = duplexOf(port1)
  // The other thread sees any failure as a closed connection.
  pipeline(stream, near, stream, () => near.destroy())
  return port2
}

export function adoptStream(moved: MovedStream): Duplex {
  if (moved instanceof MessagePort) return duplexOf(moved)
  const socket = new Socket({ fd: moved.fd, readable: true, writable: true })
  if (moved.unread.length > 0) socket.unshift(moved.unread)
  return socket.on('error', () => socket.destroy())
}

function duplexOf(port: MessagePort): Duplex {
  let wake = (): void => undefined
  const local = {
    async push(pieces: readonly Uint8Array[]): Promise<void> {
      const wanted = new Promise<void>((resolve) => (wake = resolve))
      if (!pieces.map((piece) => stream.push(piece)).at(-1)) await wanted
    },
  }
  const call = openCalls<typeof local>(port, local)
  const stream: Duplex = new Duplex({
    highWaterMark: 256 * 1024,
    read: () => wake(),
    writev(chunks, onWritten) {
      const pieces = chunks.map(({ chunk }) => new Uint8Array(chunk as Buffer))
      call('push', pieces).then(() => onWritten(), onWritten)
    },
    // A session has no use for a half-closed channel.
    final: () => port.close(),
  })
  port.once('close', () => stream.destroy())
  return stream.on('error', () => undefined).once('close', () => port.close())
}

export function controlCalls(pipe: Pipe): ControlCalls {
  return {
    read: () => pipe.readSome(readBytesMax).then((part) => part && new Uint8Array(part)),
    write: (bytes) => pipe.write(bytes),
  }
}

export function remoteControl(call: Call<ControlCalls>): Control {
  const closing = new AbortController()
  let rest: Uint8Array | undefined = new Uint8Array(0)
  let writes = 0
  async function available(): Promise<boolean> {
    if (rest?.length === 0) rest = await orAborted(call('read'), closing.signal)
    return rest !== undefined
  }
  function take(max: number): Uint8Array {
    const part = rest!.subarray(0, max)
    rest = rest!.subarray(max)
    return part
  }
  return {
    closed: closing.signal,
    abort: (reason) => closing.abort(failure('broken', 'the connection was lost', reason)),
    readExactly: exactReader('stream', available, take),
    isWritable: () => writes < writesMax && !closing.signal.aborted,
    write(bytes) {
      writes++
      return call('write', bytes).finally(() => writes--)
    },
  }
}
