// Verifies signatures in one worker thread per core, or on the calling thread if there are only a
// few.
//
// Invariants: the promise of every batch settles. No thread runs after `close`. The caller limits
// the number of pending batches.

import { availableParallelism } from 'node:os'
import { Worker } from 'node:worker_threads'
import {
  openPlainPool,
  type SignatureBatch,
  type SignaturePool,
} from '../../protocol/accounting/verify/signature-batch.ts'
import type { BatchRequest, BatchResponse } from './signature-worker.ts'

/** Starting a thread takes as long as verifying a few hundred signatures. */
const signaturesWorthThreads = 2_048

/**
 * Returns the thread count for an estimated number of signatures: 0 for a few, otherwise one per
 * core.
 */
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
    close: async () => {
      await Promise.all(workers.map((worker) => worker.close()))
    },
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
  const over = (): void => end(new Error('a signature thread exited'))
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
      // Rejects the pending batches, whose responses may still be in transit.
      over()
      return worker.terminate()
    },
  }
}
