// Does the work of a home for its jobs: takes in their inputs, fetches the results of each task
// from its host, and drops the inputs at the end.

import { parseHash, type Hash, type JobId } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import { parseRanges, rangesValues } from '../../protocol/base/ranges.ts'
import { inputTrees } from '../../protocol/machine/home/inherited-inputs.ts'
import type { Effect } from '../../protocol/machine/model/effects.ts'
import { taskKey } from '../../protocol/machine/model/tables.ts'
import { chunksOf } from '../../protocol/rules/jobs/manifest.ts'
import type { Loop } from '../loop/loop.ts'
import { get, viewOf } from '../loop/tables.ts'
import type { Network } from '../net/interface.ts'
import type { ChunkStore } from '../staging/chunk-store.ts'
import { StagingError } from '../staging/staging-error.ts'
import { loadPackedTree, packingOf, retainTree } from '../staging/stored-tree.ts'
import { fetchTree, type TransferProgress } from '../staging/transfer.ts'
import { messageOf } from '../system/failure.ts'
import type { Logger } from '../system/logger.ts'

export interface HomeParts {
  readonly site: string
  readonly loop: Loop
  readonly network: Network
  readonly store: ChunkStore
  readonly logger: Logger
  onProgress(job: JobId, site: string, progress: TransferProgress): void
}

type TakeResult = Extract<Effect, { kind: 'takeResult' }>

export function inputsOwner(job: string): string {
  return `job-${job}`
}

/** One owner for all tasks, because thousands of them often leave the same files. */
export function resultsOwner(job: string): string {
  return `result-${job}`
}

/** A task may be requeued many times, so its checkpoints are released one by one. */
function checkpointOwner(job: string, task: number): string {
  return `checkpoint-${job}-${task}`
}

/** Returns how many chunks of the inputs are missing. If none, they are kept for the job. */
export async function keepInputs(store: ChunkStore, job: string, inputs: Hash): Promise<number> {
  const { manifest, packing } = await loadPackedTree(store, inputs)
  const chunks = chunksOf(manifest)
  const missing = await store.missing(chunks)
  if (missing.size === 0) await store.retain(inputsOwner(job), [...chunks.keys(), ...packing])
  return missing.size
}

export async function takeResult(
  parts: HomeParts,
  effect: TakeResult,
  signal: AbortSignal,
): Promise<void> {
  const { job, task, tranche, host } = effect
  const named = { job, task, tranche }
  const treeHash = parseHash(effect.tree)
  if (!treeHash) return
  const known = get(parts.loop.tables, 'homeTasks', taskKey(job, task))
  const isCheckpoint = known?.report?.how === 'requeued'
  const owner = isCheckpoint ? checkpointOwner(job, task) : resultsOwner(job)
  try {
    if (isCheckpoint && known.checkpoint) await keepOnly(parts.store, owner, known.checkpoint.tree)
    if (host === parts.site) {
      await retainTree(parts.store, treeHash, owner)
    } else {
      await fetchTree({
        source: {
          fetch: (header, stop, bytes) => parts.network.fetch(host, header, stop, bytes),
        },
        scope: `out/${tranche}/${task}`,
        treeHash,
        store: parts.store,
        owner,
        signal,
        onProgress: (progress) => parts.onProgress(job, host, progress),
      })
    }
    parts.loop.push({ kind: 'resultTaken', ...named })
  } catch (error) {
    if (signal.aborted) return
    const detail = messageOf(error)
    parts.logger.warn('fetching results failed', { ...named, host, error: detail })
    const here = error instanceof StagingError && error.code === 'SPOOL_FULL'
    parts.loop.push({ kind: 'resultFailed', ...named, here, detail })
  }
}

/** The newest checkpoint that is here stays until the next one has arrived. */
async function keepOnly(store: ChunkStore, owner: string, tree: Hash): Promise<void> {
  const { manifest, packing } = await loadPackedTree(store, tree)
  await store.narrow(owner, new Set([...chunksOf(manifest).keys(), ...packing]))
}

/** A checkpoint outlives its job only as the result of a task that did not run again. */
async function releaseCheckpoints({ store, loop }: HomeParts, job: JobId): Promise<void> {
  const tasks = get(loop.tables, 'jobNotes', job)?.document.tasks
  for (const task of rangesValues(parseRanges(tasks ?? '', { last: limits.taskNumberMax }) ?? [])) {
    const { checkpoint, report } = get(loop.tables, 'homeTasks', taskKey(job, task)) ?? {}
    if (!checkpoint && report?.how !== 'requeued') continue
    const result = parseHash(report?.tree ?? '')
    if (result) await retainTree(store, result, resultsOwner(job))
    await store.release(checkpointOwner(job, task))
  }
}

/**
 * When a job ends, drops the files of its inputs. When its record is deleted, also drops the lists
 * of those files, which show what its tasks changed, and its results.
 */
export async function releaseInputs(parts: HomeParts, job: JobId): Promise<void> {
  const { store, loop } = parts
  if (loop.tables.get('jobs')?.has(job)) {
    await releaseCheckpoints(parts, job)
    const lists = new Set<Hash>()
    for (const tree of inputTrees(viewOf(loop.tables), job)) {
      for (const hash of await packingOf(store, tree)) lists.add(hash)
    }
    return store.narrow(inputsOwner(job), lists)
  }
  await store.release(inputsOwner(job))
  await store.release(resultsOwner(job))
}
