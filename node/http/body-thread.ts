// [BULK-4] Reads an uploaded chunk in another thread, directly from the socket. The HTTP parser does
// not see the end of such a body, so the request must be the last one of its connection.

import type { IncomingMessage } from 'node:http'
import { limits } from '../../protocol/base/limits.ts'
import { addon, duplicateSocket } from '../system/addon.ts'
import { copyBytes } from '../system/shared-buffers.ts'
import { openThread } from '../system/threads.ts'
import type { BodyWorker } from './body-worker.ts'

const thread = openThread<BodyWorker>(new URL('./body-worker.ts', import.meta.url))
let last = 0

export function canReadInThread({ method, headers, socket }: IncomingMessage): boolean {
  return (
    method === 'PUT' &&
    headers.connection === 'close' &&
    Number(headers['content-length']) === limits.chunkBytes &&
    !('encrypted' in socket) &&
    addon() !== undefined &&
    thread.isReady()
  )
}

/**
 * Returns false if it has read nothing, and the caller must read the body.
 *
 * @param into shared memory of the body's length
 * @throws if the client disconnects
 */
export async function readInThread(request: IncomingMessage, into: Buffer): Promise<boolean> {
  const { socket } = request
  const closed = new Promise((resolve) => socket.once('close', resolve))
  // The parser leaves the socket alone for as long as the request's buffer is full.
  while (request.readableLength < request.readableHighWaterMark && !socket.destroyed) {
    await Promise.race([closed, new Promise((resolve) => socket.once('pause', resolve))])
  }
  const [id, parsedBytes] = [++last, request.readableLength]
  const fd = request.complete ? undefined : duplicateSocket(socket)
  if (fd === undefined) return false
  const cancel = (): void => void thread.call('cancel', id).catch(() => undefined)
  socket.once('close', cancel)
  const isComplete = await thread.call('read', id, fd, into.subarray(parsedBytes))
  socket.off('close', cancel)
  if (!isComplete || socket.destroyed || request.readableLength !== parsedBytes) {
    socket.destroy()
    await closed
    throw new Error('the client disconnected')
  }
  copyBytes(request.read(parsedBytes) as Buffer, into, 0)
  return true
}
