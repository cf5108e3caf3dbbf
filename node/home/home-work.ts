// Performs the I/O of a home for its jobs: retains their inputs, fetches the results of each task
// from its host, and releases the inputs when the job has finished.

import { parseHash, type Hash, type JobId } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import { parseRanges, rangesValues } from '../../protocol/base/ranges.ts'
import { inputTrees } from '../../protocol/machine/home/inherited-inputs.ts'
import { suppliedOf } from '../../protocol/machine/home/supplied-files.ts'
import type { Effect } from '../../protocol/machine/model/effects.ts'
import { taskKey } from '../../protocol/machine/model/tables.ts'
import { asksForLookups, lookupsPath } from '../../protocol/rules/jobs/data/lookups.ts'
import { inheritedListPath } from '../../protocol/rules/jobs/data/uploads.ts'
import { chunksOf } from '../../protocol/rules/jobs/manifest.ts'
import { endsWithCheckpoint } from '../../protocol/rules/jobs/run.ts'
import { largeBytesMin } from '../../protocol/rules/market/locality/staged.ts'
import type { Inbox } from '../attachments/inbox.ts'
import type { Loop } from '../loop/loop.ts'
import { get, viewOf } from '../loop/tables.ts'
import type { Network } from '../net/interface.ts'
import type { ChunkStore } from '../staging/chunk-store.ts'
import { StagingError } from '../staging/staging-error.ts'
import { loadPackedTree, loadTreeIfStored, retainTree } from '../staging/stored-tree.ts'
import {
  fetchManifest,
  fetchTree,
  type ChunkSource,
  type TransferProgress,
} from '../staging/transfer.ts'
import { messageOf } from '../system/failure.ts'
import type { Logger } from '../system/logger.ts'
import { retainDisplaced } from './displaced-inputs.ts'
import { resultPieces } from './job-pieces.ts'

export interface HomeParts {
  readonly site: string
  readonly loop: Loop
  readonly network: Network
  readonly store: ChunkStore
  readonly inbox: Inbox
  readonly logger: Logger
  openProgress(result: CollectResult): Disposable & { update(progress: TransferProgress): void }
}

type CollectResult = Extract<Effect, { kind: 'collectResult' }>

export function inputsOwner(job: string): string {
  return `job-${job}`
}

/** All tasks share one chunk owner, because thousands of them often produce identical files. */
export function resultsOwner(job: string): string {
  return `result-${job}`
}

/** Each task has its own checkpoint owner, because a task may be requeued many times. */
function checkpointOwner(job: string, task: number): string {
  return `checkpoint-${job}-${task}`
}

export type InputStore = Pick<ChunkStore, 'read' | 'missing' | 'retain'>

/**
 * Returns the number of missing input chunks. If none is missing, retains the inputs for the job.
 * `addedBytes` is the size of those that nothing else retains.
 */
export async function retainInputs(
  store: InputStore,
  job: string,
  inputs: Hash,
): Promise<{ readonly missing: number; readonly addedBytes: number }> {
  const { manifest, packing } = await loadPackedTree(store, inputs)
  const chunks = chunksOf(manifest)
  const missing = await store.missing(chunks)
  if (missing.size > 0) return { missing: missing.size, addedBytes: 0 }
  const addedBytes = await store.retain(inputsOwner(job), [...chunks.keys(), ...packing])
  return { missing: 0, addedBytes }
}

function resultSource({ network }: HomeParts, { host, tranche, task }: CollectResult) {
  const source: ChunkSource = {
    prepare: (bytes) => network.prepare(host, bytes),
    fetch: (header, stop, bytes) => network.fetch(host, header, stop, bytes),
  }
  return { source, scope: `out/${tranche}/${task}` }
}

/** [SHARE-2] Returns what a result adds to the spool. Its reported size includes the unchanged inputs. */
export async function newResultBytes(
  ...[parts, effect, signal, defer]: Parameters<typeof fetchResult>
): Promise<number> {
  const { store, loop } = parts
  const task = get(loop.tables, 'homeTasks', taskKey(effect.job, effect.task))
  const [reported, treeHash] = [task?.report?.tree_bytes ?? 0, parseHash(effect.tree)]
  if (!treeHash || reported < largeBytesMin) return reported
  // Only attached chunks are stored, which are few.
  if (defer) return 0
  try {
    const { manifest } = await fetchManifest({
      ...resultSource(parts, effect),
      treeHash,
      store,
      signal,
    })
    return [...(await store.missing(chunksOf(manifest))).values()].reduce((a, b) => a + b, 0)
  } catch {
    // The transfer meets the same error, and reports it.
    return reported
  }
}

/**
 * Fetches the results or the checkpoint of a task and reports the outcome as an event.
 *
 * @param defer if set, only attached chunks are stored, and it is called if any are missing
 */
export async function fetchResult(
  parts: HomeParts,
  effect: CollectResult,
  signal: AbortSignal,
  defer?: () => void,
): Promise<void> {
  const { job, task, tranche, host } = effect
  const ids = { job, task, tranche }
  const treeHash = parseHash(effect.tree)
  if (!treeHash) return
  const known = get(parts.loop.tables, 'homeTasks', taskKey(job, task))
  const isCheckpoint = endsWithCheckpoint(known?.report?.how)
  const owner = isCheckpoint ? checkpointOwner(job, task) : resultsOwner(job)
  try {
    using progress = parts.openProgress(effect)
    if (isCheckpoint && known?.checkpoint)
      await retainOnly(parts.store, owner, known.checkpoint.tree)
    if (host === parts.site) {
      await retainTree(parts.store, treeHash, owner)
    } else if (defer) {
      if (!(await parts.inbox.store(host, { treeHash, owner }))) return defer()
      const bytesTotal = known?.report?.tree_bytes ?? 0
      progress.update({ bytesDone: bytesTotal, bytesTotal, mismatches: 0 })
    } else {
      await fetchTree({
        ...resultSource(parts, effect),
        bytesExpected: known?.report?.tree_bytes ?? 0,
        treeHash,
        store: parts.store,
        owner,
        signal,
        onProgress: progress.update,
      })
    }
    const bytes = (known?.report?.tree_bytes ?? 0) + (known?.report?.upload?.bytes ?? 0)
    const document = get(parts.loop.tables, 'jobNotes', job)?.document
    const result = { tree: treeHash, task, bytes }
    const pieces = document ? await resultPieces(parts.store, result, document) : []
    // A checkpoint becomes the result if the task is cancelled.
    const displacedBytes =
      known &&
      (await retainDisplaced({ tables: parts.loop.tables, chunks: parts.store }, known, {
        tree: treeHash,
        owner: resultsOwner(job),
      }))
    const stored = document && (await loadTreeIfStored(parts.store, treeHash))
    // [GATE-3] The owner's next job can use these files without an upload.
    if (stored) await parts.store.holders.add(document.key, [...chunksOf(stored.manifest).keys()])
    const hasLookups =
      stored &&
      asksForLookups(document) &&
      stored.manifest.files.some(({ path }) => path === lookupsPath)
    const isLarge = (known?.report?.tree_bytes ?? 0) >= largeBytesMin
    const measured = isLarge ? parts.network.transfersWith(host).received : undefined
    parts.loop.push({
      kind: 'resultTaken',
      ...ids,
      ...(pieces.length > 0 && { pieces }),
      ...(hasLookups && { hasLookups }),
      ...(displacedBytes ? { displacedBytes } : {}),
      ...(measured && { bytesPerMs: Math.ceil(measured.bytesPerSecond / 1_000) }),
    })
  } catch (error) {
    if (signal.aborted) return
    const detail = messageOf(error)
    const here = error instanceof StagingError && error.code === 'SPOOL_FULL'
    // Results may wait for days, and are retried every minute.
    if (!here || !known?.detail)
      parts.logger.warn('fetching results failed', { ...ids, host, error: detail })
    parts.loop.push({ kind: 'resultFailed', ...ids, here, detail })
  }
}

/**
 * Releases all chunks except those of `tree`, the latest checkpoint, which must be retained until
 * the next one has arrived.
 */
async function retainOnly(store: ChunkStore, owner: string, tree: Hash): Promise<void> {
  const { manifest, packing } = await loadPackedTree(store, tree)
  await store.narrow(owner, new Set([...chunksOf(manifest).keys(), ...packing]))
}

/**
 * Releases the checkpoints of a job, except one that is the result of a task that did not run
 * again.
 */
async function releaseCheckpoints({ store, loop }: HomeParts, job: JobId): Promise<void> {
  const tasks = get(loop.tables, 'jobNotes', job)?.document.tasks
  for (const task of rangesValues(parseRanges(tasks ?? '', { last: limits.taskNumberMax }) ?? [])) {
    const { checkpoint, report } = get(loop.tables, 'homeTasks', taskKey(job, task)) ?? {}
    if (!checkpoint && !endsWithCheckpoint(report?.how)) continue
    const result = parseHash(report?.tree ?? '')
    if (result) await retainTree(store, result, resultsOwner(job))
    await store.release(checkpointOwner(job, task))
  }
}

/**
 * Releases the input files of a finished job. Once the job record is deleted, also releases the
 * results and the input manifests, which are needed to show what the tasks changed.
 */
export async function releaseInputs(parts: HomeParts, job: JobId): Promise<void> {
  const { store, loop } = parts
  if (get(loop.tables, 'jobs', job)) {
    await releaseCheckpoints(parts, job)
    const lists = new Set<Hash>()
    const view = viewOf(loop.tables)
    // [SUPPLY-7] The names of the supplied files are in their manifests.
    const supplied = suppliedOf(view, job).map(({ tree }) => tree)
    for (const tree of new Set([...inputTrees(view, job), ...supplied])) {
      const stored = await loadTreeIfStored(store, tree)
      if (!stored) continue
      // A finished job passes its inherited list on to its children.
      const list = stored.manifest.files.find(({ path }) => path === inheritedListPath)
      for (const hash of [...stored.packing, ...(list?.chunks ?? [])]) lists.add(hash)
    }
    return store.narrow(inputsOwner(job), lists)
  }
  await store.release(inputsOwner(job), { discard: true })
  await store.release(resultsOwner(job), { discard: true })
}
