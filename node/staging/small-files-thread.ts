// Starts the thread for job directories with small files, and sends it requests, several at a time.
// It starts when there is enough to do. Until then a few files are left to the thorough way, which
// is done with them before a thread has started.
//
// Invariants: every request is answered. If the thread is gone, the answer is that all work is left
// to the thorough way. An idle thread does not keep the process alive.

import { Worker } from 'node:worker_threads'
import type { SmallKeeper } from './chunk-store.ts'
import type { Opened } from './confined.ts'
import type { PlaceChunks } from './place-chunks.ts'
import type { CollectPart, ResultPart } from './result-parts.ts'
import type { SmallRequest, SmallResponse } from './small-files-worker.ts'
import type { CollectSmall, PlaceSmall, SmallTree } from './small-files.ts'

export interface SmallFiles extends SmallKeeper {
  /** Gives the tasks that are left to the thorough way. */
  place(request: PlaceSmall): Promise<readonly number[]>
  /** Gives the places in `files` of those that are left to the thorough way. */
  placeChunks(request: PlaceChunks): Promise<readonly number[]>
  /** Undefined: left to the thorough way. */
  collect(request: CollectSmall): Promise<SmallTree | undefined>
  /** The next part of many files. Undefined: left to the thorough way. */
  part(request: CollectPart): Promise<ResultPart | undefined>
  /** Gives the tasks that are left to the thorough way. */
  remove(tranche: string, tasks: readonly number[]): Promise<readonly number[]>
  close(): Promise<void>
}

/** So many take as long as the start of a thread. */
const filesToStart = 200

/** Of what can as well be done without the thread. */
function filesOf(request: SmallRequest): number {
  switch (request.kind) {
    case 'keep':
    case 'touch':
    case 'read':
      return 1
    case 'placeChunks':
      return request.files.length
    default:
      return filesToStart
  }
}

type Resolve = (answer: SmallResponse) => void

function isList(answer: SmallResponse): answer is readonly number[] {
  return Array.isArray(answer)
}

/**
 * @param root the spool, as long as this is open
 * @param onLost hears once that the thread is gone, and why
 */
export function openSmallFiles(root: Opened, onLost: (cause: unknown) => void): SmallFiles {
  let worker: Worker | undefined
  let isOver = false
  let requests: SmallRequest[] = []
  let asking: Resolve[] = []
  /** In the order in which they were sent. */
  const underWay: Resolve[][] = []
  const end = (): void => {
    isOver = true
    for (const resolve of [...underWay.splice(0).flat(), ...asking.splice(0)]) resolve(undefined)
  }
  const lose = (cause: unknown): void => {
    if (!isOver) onLost(cause)
    end()
  }
  const start = (): Worker => {
    const thread = new Worker(new URL('./small-files-worker.ts', import.meta.url), {
      workerData: root.fd,
    })
    thread.on('message', (answers: readonly SmallResponse[]) => {
      underWay.shift()?.forEach((resolve, index) => resolve(answers[index]))
      if (underWay.length === 0) thread.unref()
    })
    thread.on('error', lose)
    thread.on('exit', (code) => lose(new Error(`the thread ended with ${code}`)))
    return thread
  }
  const flush = (): void => {
    if (isOver) return
    if (!worker && requests.reduce((sum, one) => sum + filesOf(one), 0) < filesToStart) {
      const left = asking
      ;[requests, asking] = [[], []]
      for (const resolve of left) resolve(undefined)
      return
    }
    worker ??= start()
    worker.ref()
    underWay.push(asking)
    worker.postMessage(requests)
    ;[requests, asking] = [[], []]
  }
  const ask = (request: SmallRequest): Promise<SmallResponse> =>
    new Promise((resolve) => {
      if (isOver) return resolve(undefined)
      if (asking.length === 0) queueMicrotask(flush)
      requests.push(request)
      asking.push(resolve)
    })
  return {
    async place(request) {
      const left = await ask({ kind: 'place', ...request })
      return isList(left) ? left : request.tasks.map(({ task }) => task)
    },
    async placeChunks(request) {
      const left = await ask({ kind: 'placeChunks', ...request })
      return isList(left) ? left : [...request.files.keys()]
    },
    async collect(request) {
      const tree = await ask({ kind: 'collect', ...request })
      return tree && 'treeHash' in tree ? tree : undefined
    },
    async part(request) {
      const part = await ask({ kind: 'part', ...request })
      return part && 'large' in part ? part : undefined
    },
    async remove(tranche, tasks) {
      const left = await ask({ kind: 'remove', tranche, tasks })
      return isList(left) ? left : tasks
    },
    async keep(request) {
      const kept = await ask({ kind: 'keep', ...request })
      return kept && 'isNew' in kept ? kept : undefined
    },
    async touch(request) {
      const touched = await ask({ kind: 'touch', ...request })
      return touched && 'size' in touched ? touched : undefined
    },
    async read(request) {
      const bytes = await ask({ kind: 'read', ...request })
      return bytes instanceof Uint8Array ? bytes : undefined
    },
    async close() {
      end()
      await worker?.terminate()
    },
  }
}
