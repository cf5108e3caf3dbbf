// The thread for job directories with small files: takes requests, and answers each.

import { parentPort, workerData } from 'node:worker_threads'
import type {
  KeepChunk, KeptChunk, ReadChunk, TouchChunk, TouchedChunk,
} from './small-chunks.ts'
import { keepChunk, readChunk, touchChunk } from './small-chunks.ts'
import type { CollectPart, ResultPart } from './result-parts.ts'
import { openResultParts } from './result-parts.ts'
import type { PlaceChunks } from './place-chunks.ts'
import { placeChunks } from './place-chunks.ts'
import type { CollectSmall, PlaceSmall, SmallTree } from './small-files.ts'
import { collectSmall, placeSmall, removeSmall } from './small-files.ts'

export type SmallRequest =
  | { readonly kind: 'place' } & PlaceSmall
  | { readonly kind: 'collect' } & CollectSmall
  | { readonly kind: 'part' } & CollectPart
  | { readonly kind: 'remove'; readonly tranche: string; readonly tasks: readonly number[] }
  | { readonly kind: 'placeChunks' } & PlaceChunks
  | { readonly kind: 'keep' } & KeepChunk
  | { readonly kind: 'touch' } & TouchChunk
  | { readonly kind: 'read' } & ReadChunk

export type SmallResponse =
  | readonly number[] | SmallTree | ResultPart | KeptChunk | TouchedChunk | Uint8Array | undefined

/** A descriptor of the whole process. */
const root = { fd: Number(workerData) }
const parts = openResultParts(root)

function answer(request: SmallRequest): SmallResponse {
  switch (request.kind) {
    case 'place': return placeSmall(root, request)
    case 'collect': return collectSmall(root, request)
    case 'part': return parts.next(request)
    case 'remove': return removeSmall(root, request)
    case 'placeChunks': return placeChunks(root, request)
    case 'keep': return keepChunk(request)
    case 'touch': return touchChunk(request)
    case 'read': return readChunk(request)
  }
}

parentPort?.on('message', (requests: readonly SmallRequest[]) => {
  parentPort?.postMessage(requests.map(answer))
})
