// Starts the small-file thread and sends it requests in batches. The thread starts only when there
// is enough work. Until then, requests for a few files are left to the general path, which finishes
// them sooner than a thread could start.
//
// Invariants: every request gets a response. If the thread has exited, the response leaves all work
// to the general path. An idle thread does not keep the process alive.

import { Worker } from 'node:worker_threads'
import { clock } from '../system/clock.ts'
import type { Opened } from './confined.ts'
import type { PlaceChunks } from './place-chunks.ts'
import type { CollectPart, ResultPart } from './result-parts.ts'
import type { SmallRequest, SmallResponse } from './small-files-worker.ts'
import type { CollectSmall, PlaceSmall, SmallTree } from './small-files.ts'
import type { SmallChunkWorker } from './spool/chunk-files.ts'
import type { ReaderName, ReadTask, ResultOf } from './task-readers.ts'

export interface SmallFiles extends SmallChunkWorker {
  /** Returns the tasks that are left to the general path. */
  place(request: PlaceSmall): Promise<readonly number[]>
  /** Returns the indexes in `files` of the files that are left to the general path. */
  placeChunks(request: PlaceChunks): Promise<readonly number[]>
  /** Returns undefined if the task is left to the general path. */
  collect(request: CollectSmall): Promise<SmallTree | undefined>
  /** Returns the next part of a large result, or undefined if it is left to the general path. */
  part(request: CollectPart): Promise<ResultPart | undefined>
  /** Returns the tasks that are left to the general path. */
  remove(tranche: string, tasks: readonly number[]): Promise<readonly number[]>
  /** Returns undefined if the work is left to the main thread. */
  readTask<Name extends ReaderName>(
    request: ReadTask<Name>,
  ): Promise<{ readonly result: ResultOf<Name> } | undefined>
  close(): Promise<void>
}

/** Processing this many files takes as long as starting a thread. */
const filesToStart = 200
/** Requests count toward the threshold until there has been none for this long. */
const lullMs = 250

/**
 * Returns a request's weight in files. Requests that need the thread always reach the threshold.
 */
function filesOf(request: SmallRequest): number {
  switch (request.kind) {
    case 'keep':
    case 'read':
      return 1
    case 'placeChunks':
      return request.files.length
    case 'readTask':
      return request.name === 'isShared' ? filesToStart : 1
    default:
      return filesToStart
  }
}

type Resolve = (response: SmallResponse) => void

function isList(response: SmallResponse): response is readonly number[] {
  return Array.isArray(response)
}

/**
 * @param root the spool, which must stay open until this is closed
 * @param onLost called once with the cause if the thread exits unexpectedly
 */
export function openSmallFiles(root: Opened, onLost: (cause: unknown) => void): SmallFiles {
  let worker: Worker | undefined
  let isClosed = false
  let recent = { files: 0, atMs: -Infinity }
  let requests: SmallRequest[] = []
  let resolvers: Resolve[] = []
  /** Batches in flight, in the order in which they were sent. */
  const inFlight: Resolve[][] = []
  const end = (): void => {
    isClosed = true
    for (const resolve of [...inFlight.splice(0).flat(), ...resolvers.splice(0)]) resolve(undefined)
  }
  const lose = (cause: unknown): void => {
    if (!isClosed) onLost(cause)
    end()
  }
  const start = (): Worker => {
    const thread = new Worker(new URL('./small-files-worker.ts', import.meta.url), {
      workerData: root.fd,
    })
    thread.on('message', (responses: readonly SmallResponse[]) => {
      inFlight.shift()?.forEach((resolve, index) => resolve(responses[index]))
      if (inFlight.length === 0) thread.unref()
    })
    thread.on('error', lose)
    thread.on('exit', (code) => lose(new Error(`the thread exited with code ${code}`)))
    return thread
  }
  const isWorthStarting = (): boolean => {
    const atMs = clock.monotonicMs()
    const before = atMs - recent.atMs < lullMs ? recent.files : 0
    recent = { files: requests.reduce((sum, one) => sum + filesOf(one), before), atMs }
    return recent.files >= filesToStart
  }
  const flush = (): void => {
    if (isClosed) return
    if (!worker && !isWorthStarting()) {
      const left = resolvers
      ;[requests, resolvers] = [[], []]
      for (const resolve of left) resolve(undefined)
      return
    }
    worker ??= start()
    worker.ref()
    inFlight.push(resolvers)
    worker.postMessage(requests)
    ;[requests, resolvers] = [[], []]
  }
  const send = (request: SmallRequest): Promise<SmallResponse> =>
    new Promise((resolve) => {
      if (isClosed) return resolve(undefined)
      if (resolvers.length === 0) queueMicrotask(flush)
      requests.push(request)
      resolvers.push(resolve)
    })
  return {
    async place(request) {
      const left = await send({ kind: 'place', ...request })
      return isList(left) ? left : request.tasks.map(({ task }) => task)
    },
    async placeChunks(request) {
      const left = await send({ kind: 'placeChunks', ...request })
      return isList(left) ? left : [...request.files.keys()]
    },
    async collect(request) {
      const tree = await send({ kind: 'collect', ...request })
      return typeof tree === 'object' && 'treeHash' in tree ? tree : undefined
    },
    async part(request) {
      const part = await send({ kind: 'part', ...request })
      return typeof part === 'object' && 'large' in part ? part : undefined
    },
    async remove(tranche, tasks) {
      const left = await send({ kind: 'remove', tranche, tasks })
      return isList(left) ? left : tasks
    },
    async keep(request) {
      return (await send({ kind: 'keep', ...request })) === true
    },
    async read(request) {
      const bytes = await send({ kind: 'read', ...request })
      return bytes instanceof Uint8Array ? bytes : undefined
    },
    readTask: (request) => send({ kind: 'readTask', ...request }) as Promise<never>,
    async close() {
      end()
      await worker?.terminate()
    },
  }
}
