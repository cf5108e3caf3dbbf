// Selects the requested input chunks that a host may fetch now [SUPPLY-6], and records the offered
// files among them before any is sent [SUPPLY-7].

import { parseHash, type Hash } from '../../protocol/base/ids.ts'
import { mayRunTasks } from '../../protocol/machine/home/supplied-files.ts'
import type { HomeTranche } from '../../protocol/machine/model/home-records.ts'
import { taskKey } from '../../protocol/machine/model/tables.ts'
import { defersOffered } from '../../protocol/rules/jobs/data/lookups.ts'
import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import type { Loop } from '../loop/loop.ts'
import { get, viewOf } from '../loop/tables.ts'
import type { Watchers } from '../loop/watchers.ts'
import type { ChunkStore } from '../staging/chunk-store.ts'
import { hasChunk, inputClassesOf } from './input-classes.ts'

interface Parts {
  readonly loop: Loop
  readonly store: ChunkStore
  readonly watchers: Watchers
}

export interface Supply {
  readonly allowed: ReadonlySet<Hash>
  /** False if the request is for files that a task has opened. */
  readonly isStaging: boolean
  readonly deferredBytes: number
}

/**
 * @param scope the caller has checked that `tree` belongs to it; `tranche` may be ''
 * @throws CHUNK_MISSING, TREE_REFUSED
 */
export async function supplyInputs(
  { loop, store, watchers }: Parts,
  scope: { readonly contract: string; readonly tranche: string },
  tree: Hash,
  hashes: readonly Hash[],
): Promise<Supply | undefined> {
  const classes = await inputClassesOf(store, tree)
  const contract = get(loop.tables, 'homeContracts', scope.contract)
  const document = contract && get(loop.tables, 'jobNotes', contract.job)?.document
  if (!document) return undefined
  const listed = hashes.filter((hash) => hasChunk(classes, hash))
  if (!defersOffered(document))
    return { allowed: new Set(listed), isStaging: true, deferredBytes: 0 }
  const named = listed.filter((hash) => classes.named.has(hash))
  const allowed = mayRunTasks(viewOf(loop.tables), contract) ? listed : named
  const tranche = get(loop.tables, 'homeTranches', scope.tranche)
  const source = tranche?.id ?? contract.id
  const first = tranche?.restarts ? firstInputsOf(loop, tranche, document) : tree
  const offered = first && (await inputClassesOf(store, first)).offered
  const positions = allowed.flatMap((hash) => offered?.get(hash) ?? [])
  if (first && positions.length > 0) {
    const event = { kind: 'filesSupplied', source, tree: first, positions } as const
    if ((await watchers.request(loop, event)).kind !== 'done') return undefined
  }
  const isStaging = named.length === listed.length
  return { allowed: new Set(allowed), isStaging, deferredBytes: classes.offeredBytes }
}

/**
 * Returns the tree that the task of a checkpoint has started from. The record uses its classes,
 * because a host has chosen those of the checkpoint, and the home keeps no checkpoint for long.
 */
function firstInputsOf(
  { tables }: Loop,
  { id, job, tasks }: HomeTranche,
  document: JobDocument,
): Hash | undefined {
  return (
    get(tables, 'suppliedFiles', id)?.tree ??
    get(tables, 'homeTasks', taskKey(job, tasks[0]![0]))?.checkpoint?.firstInputs ??
    parseHash(document.inputs)
  )
}
