// The thread that reads the bodies of local uploads into shared memory (body-thread.ts).

import { Socket } from 'node:net'
import { workerData } from 'node:worker_threads'
import { serveThread } from '../system/threads.ts'

const reading = new Map<number, Socket>()

const functions = {
  /** Closes `fd`. Returns false if the connection ends before `into` is full. */
  read(id: number, fd: number, into: Uint8Array): Promise<boolean> {
    let filled = 0
    const onread = {
      buffer: () => into.subarray(filled),
      callback(count: number): boolean {
        filled += count
        if (filled === into.length) socket.destroy()
        return true
      },
    }
    const socket = new Socket({ fd, readable: true, writable: false, onread })
    reading.set(id, socket)
    return new Promise((resolve) => {
      socket.on('error', () => undefined).on('end', () => socket.destroy())
      socket.resume().once('close', () => {
        reading.delete(id)
        resolve(filled === into.length)
      })
    })
  },
  cancel: (id: number): void => void reading.get(id)?.destroy(),
}

export type BodyWorker = typeof functions

await serveThread(workerData, functions)
