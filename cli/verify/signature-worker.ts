// A worker thread of the signature pool. It verifies each batch and returns one byte per signature.

import { parentPort } from 'node:worker_threads'
import { signedIn, type SignatureBatch } from '../../protocol/accounting/verify/signature-batch.ts'
import { isSigned } from './signature-check.ts'

export interface BatchRequest {
  readonly id: number
  readonly batch: SignatureBatch
}

export interface BatchResponse {
  readonly id: number
  readonly verdicts: Uint8Array
}

parentPort?.on('message', ({ id, batch }: BatchRequest) => {
  const verdicts = Uint8Array.from(signedIn(batch), (one) => (isSigned(one) ? 1 : 0))
  const response: BatchResponse = { id, verdicts }
  parentPort?.postMessage(response)
})
