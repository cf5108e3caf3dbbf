// Checks signatures in as many threads as there are cores. For a few signatures it starts none, and
// checks them here.
//
// Invariants: every batch is answered, or its promise fails. After `close` no thread runs. The
// caller limits how many batches wait at the same time.

import { availableParallelism } from 'node:os'
import { Worker } from 'node:worker_threads'
import {
  openPlainPool,
  type SignatureBatch,
  type SignaturePool,
} from '../../protocol/accounting/verify/signature-batch.ts'
import type { BatchRequest, BatchResponse } from './signature-worker.ts'

/** Starting a thread takes as long as a few hundred signatures. */
const signaturesWorthThreads = 2_048

/** The number of threads for about so many signatures: none for a few, else one for each core. */
export function threadsFor(signatures: number): number {
  return signatures < signaturesWorthThreads ? 0 : availableParallelism()
}

/** With `threads` 0, all signatures are checked on the caller's thread. */
export function openSignaturePool(threads: number): SignaturePool {
  if (threads === 0) return openPlainPool()
  const workers = Array.from({ length: threads }, openThread)
  return {
    threads,
    check(batch) {
      const idlest = workers.reduce((one, other) => (other.load() < one.load() ? other : one))
      return idlest.check(batch)
    },
    close: async () => void (await Promise.all(workers.map((worker) => worker.close()))),
  }
}

interface Thread {
  load(): number
  check(batch: SignatureBatch): Promise<Uint8Array>
  close(): Promise<unknown>
}

interface Waiting {
  readonly resolve: (verdicts: Uint8Array) => void
  readonly reject: (error: Error) => void
}

function openThread(): Thread {
  const worker = new Worker(new URL('./signature-worker.ts', import.meta.url))
  const waiting = new Map<number, Waiting>()
  let next = 0
  let ended: Error | undefined
  const end = (error: Error): void => {
    ended ??= error
    for (const { reject } of waiting.values()) reject(ended)
    waiting.clear()
  }
  worker.on('message', ({ id, verdicts }: BatchResponse) => {
    waiting.get(id)?.resolve(verdicts)
    waiting.delete(id)
  })
  worker.on('error', (error) => {
    end(error instanceof Error ? error : new Error('a signature thread failed', { cause: error }))
  })
  const over = (): void => end(new Error('a signature thread has ended'))
  worker.on('exit', over)
  return {
    load: () => waiting.size,
    check(batch) {
      return new Promise((resolve, reject) => {
        if (ended) return reject(ended)
        const request: BatchRequest = { id: next++, batch }
        waiting.set(request.id, { resolve, reject })
        worker.postMessage(request)
      })
    },
    close() {
      // Its answer may still be on its way.
      over()
      return worker.terminate()
    },
  }
}
