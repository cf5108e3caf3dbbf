// [NATIVE-8] Gives the console and the API the output of native tasks. The daemon cannot read a user's
// files, so the user's agent answers its requests, and stores the end of each file.
//
// Invariant: a request names a task and a stream, never a path.

import type { OutputRead } from '../../../protocol/api/native/native-jobs.ts'
import { fromBase64, sha256Hex } from '../../../protocol/base/crypto.ts'
import type { Hash, JobId } from '../../../protocol/base/ids.ts'
import type { TaskOutput } from '../../../protocol/rules/jobs/native/native-job.ts'
import type { ChunkStore } from '../../staging/chunk-store.ts'
import { storeTree } from '../../staging/stored-tree.ts'
import { clock } from '../../system/clock.ts'
import { resultsOwner } from '../home-work.ts'

export interface OutputRelay {
  /** Returns the bytes in base64, or undefined if no process of the user responds. */
  read(user: string, request: Omit<OutputRead, 'n'>): Promise<string | undefined>
  /** Waits for requests about the jobs that the caller owns. */
  take(user: string, isOwn: (job: JobId) => boolean, signal: AbortSignal): Promise<OutputRead[]>
  respond(job: JobId, n: number, bytes: string): void
}

interface Pending {
  readonly user: string
  readonly request: OutputRead
  readonly resolve: (bytes: string | undefined) => void
  isTaken?: true
}

const readMsMax = 5_000
const takeMsMax = 20_000
const readsPerUserMax = 32
const usersMax = 10_000

export function openOutputRelay(): OutputRelay {
  const pending = new Map<number, Pending>()
  const takers = new Set<{ readonly user: string; wake(): void }>()
  /** When a process of each user last asked for requests. */
  const asked = new Map<string, number>()
  let last = 0
  const ofUser = (user: string): Pending[] =>
    [...pending.values()].filter((one) => one.user === user)
  return {
    async read(user, request) {
      const waiting = [...takers].filter((one) => one.user === user)
      const isBetweenCalls = clock.monotonicMs() - (asked.get(user) ?? -Infinity) < readMsMax
      if (!(waiting.length > 0 || isBetweenCalls) || ofUser(user).length >= readsPerUserMax) {
        return undefined
      }
      const { promise, resolve } = Promise.withResolvers<string | undefined>()
      const n = ++last
      pending.set(n, { user, request: { ...request, n }, resolve })
      const timer = clock.after(readMsMax, () => resolve(undefined))
      for (const one of waiting) one.wake()
      return promise.finally(() => {
        timer.stop()
        pending.delete(n)
      })
    },
    async take(user, isOwn, signal) {
      const due = (): Pending[] =>
        ofUser(user).filter(({ isTaken, request }) => !isTaken && isOwn(request.job as JobId))
      if (due().length === 0) {
        const woken = new AbortController()
        const taker = { user, wake: () => woken.abort() }
        takers.add(taker)
        await clock.sleep(takeMsMax, AbortSignal.any([signal, woken.signal])).catch(() => undefined)
        takers.delete(taker)
      }
      if (signal.aborted) return []
      if (asked.size >= usersMax) asked.clear()
      asked.set(user, clock.monotonicMs())
      const taken = due()
      for (const one of taken) one.isTaken = true
      return taken.map(({ request }) => request)
    },
    respond(job, n, bytes) {
      const known = pending.get(n)
      if (known?.request.job === job) known.resolve(bytes)
    },
  }
}

/** Stores the streams of a task as its results. */
export async function storeOutput(
  store: ChunkStore,
  job: JobId,
  { task, ...streams }: TaskOutput,
): Promise<{ readonly task: number; readonly tree: Hash; readonly bytes: number }> {
  const files = []
  for (const path of ['stderr', 'stdout'] as const) {
    const bytes = fromBase64(streams[path]) ?? new Uint8Array()
    const chunks = bytes.length > 0 ? [sha256Hex(bytes)] : []
    await store.retain(resultsOwner(job), chunks)
    for (const hash of chunks) await store.put(hash, bytes)
    files.push({ path, executable: 0 as const, sizeBytes: bytes.length, chunks })
  }
  const tree = await storeTree(store, { files, directories: [] }, resultsOwner(job))
  return { task, tree, bytes: files.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0) }
}
