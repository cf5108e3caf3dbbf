// Entry point of the small-file thread: receives batches of requests and responds to each.

import { parentPort, workerData } from 'node:worker_threads'
import { placeChunks, type PlaceChunks } from './place-chunks.ts'
import { openResultParts, type CollectPart, type ResultPart } from './result-parts.ts'
import { readChunk, writeChunk, type ReadChunk, type WriteChunk } from './small-chunks.ts'
import {
  collectSmall,
  placeSmall,
  removeSmall,
  type CollectSmall,
  type PlaceSmall,
  type SmallTree,
} from './small-files.ts'
import { readBlocking, type ReadTask } from './task-readers.ts'

export type SmallRequest =
  | ({ readonly kind: 'place' } & PlaceSmall)
  | ({ readonly kind: 'collect' } & CollectSmall)
  | ({ readonly kind: 'part' } & CollectPart)
  | { readonly kind: 'remove'; readonly tranche: string; readonly tasks: readonly number[] }
  | ({ readonly kind: 'placeChunks' } & PlaceChunks)
  | ({ readonly kind: 'keep' } & WriteChunk)
  | ({ readonly kind: 'read' } & ReadChunk)
  | ({ readonly kind: 'readTask' } & ReadTask)

export type SmallResponse =
  | readonly number[]
  | SmallTree
  | ResultPart
  | { readonly result: unknown }
  | true
  | Uint8Array
  | undefined

/** File descriptors are shared by all threads of the process. */
const root = { fd: Number(workerData) }
const parts = openResultParts(root)

function handle(request: SmallRequest): SmallResponse | Promise<SmallResponse> {
  switch (request.kind) {
    case 'place':
      return placeSmall(root, request)
    case 'collect':
      return collectSmall(root, request)
    case 'part':
      return parts.next(request)
    case 'remove':
      return removeSmall(root, request)
    case 'placeChunks':
      return placeChunks(root, request)
    case 'keep':
      return writeChunk(request) || undefined
    case 'read':
      return readChunk(request)
    case 'readTask':
      return readBlocking(root, request)
  }
}

async function respond(requests: readonly SmallRequest[]): Promise<void> {
  const responses: SmallResponse[] = []
  for (const request of requests) responses.push(await handle(request))
  parentPort?.postMessage(responses)
}

/** Responses must keep the order of their requests. A rejection ends the thread. */
let responded = Promise.resolve()
parentPort?.on('message', (requests: readonly SmallRequest[]) => {
  responded = responded.then(() => respond(requests))
})
