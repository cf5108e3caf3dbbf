// Reads single files from the results of a task that its home has stored.

import type { TaskLookups } from '../../protocol/api/batch.ts'
import { parseHash } from '../../protocol/base/ids.ts'
import { uncheckedIn } from '../../protocol/machine/home/failures/file-check.ts'
import { isOver } from '../../protocol/machine/home/records.ts'
import type { HomeTask } from '../../protocol/machine/model/home-records.ts'
import {
  lookupsBytesMax,
  lookupsPath,
  parseLookups,
} from '../../protocol/rules/jobs/data/lookups.ts'
import type { ManifestFile } from '../../protocol/rules/jobs/manifest.ts'
import type { ChunkStore } from '../staging/chunk-store.ts'
import { loadTree, storedContent } from '../staging/stored-tree.ts'

/** [MISS-2] Returns whether a run's results have arrived. Its owner reads them before it is decided. */
export function hasReturned(task: HomeTask): boolean {
  return isOver(task) || uncheckedIn(task) !== undefined
}

export async function resultFile(
  store: ChunkStore,
  task: HomeTask,
  name: string,
): Promise<ManifestFile | undefined> {
  const tree = parseHash(task.report?.tree ?? '')
  return tree && (await loadTree(store, tree)).manifest.files.find(({ path }) => path === name)
}

/** @throws CHUNK_MISSING, TREE_REFUSED */
export async function storedLookups(
  store: ChunkStore,
  task: HomeTask,
): Promise<TaskLookups | undefined> {
  const file = await resultFile(store, task, lookupsPath)
  if (!file || file.sizeBytes > lookupsBytesMax) return undefined
  const entries = parseLookups((await storedContent(store, file.chunks)).toString('latin1'))
  const { how, exit_code: code } = task.report!
  // A cancellation says nothing about the files.
  return {
    entries,
    exitCode: how === 'exited' ? code : how === 'cancelled' ? 0 : -1,
    ...(how === 'walltime' && { isTimedOut: true }),
  }
}
