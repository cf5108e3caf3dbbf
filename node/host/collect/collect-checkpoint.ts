// [RUN-14] Combines the checkpoint files that a task has saved with the inputs that it started with.
// The result is the input tree of the task's next attempt.

import { checkpointOf } from '../../../protocol/rules/jobs/checkpoint.ts'
import { lookupsPath } from '../../../protocol/rules/jobs/data/lookups.ts'
import { describeStageRefusal } from '../../../protocol/rules/jobs/manifest.ts'
import { parseOutputPatterns } from '../../../protocol/rules/jobs/output-patterns.ts'
import type { Collected } from '../../staging/collect.ts'
import { StagingError } from '../../staging/staging-error.ts'
import { storeTree } from '../../staging/stored-tree.ts'
import { ancestorsOf, pathsOf } from '../../staging/tree-builder.ts'
import { outOwner, type HostParts, type Work } from '../tranche-work.ts'
import { copiedInputs } from './copied-inputs.ts'

/**
 * @param saved the files that match the job's checkpoint patterns, and the standard streams
 * @throws TREE_TOO_LARGE, TREE_REFUSED, CHUNK_MISSING, SPOOL_FULL
 */
export async function withInputs(
  parts: HostParts,
  { work, task }: { readonly work: Work; readonly task: number },
  saved: Collected,
): Promise<Collected & { readonly isNew: boolean }> {
  const patterns = parseOutputPatterns(work.tranche.checkpoint ?? [])
  const inputs = await copiedInputs(parts.store, work, task)
  const { isNew, manifest } = checkpointOf(patterns.ok ? patterns.value : [], {
    inputs: { ...inputs, files: inputs.files.filter(({ path }) => !path.startsWith(lookupsPath)) },
    saved: saved.manifest,
  })
  if (!manifest.ok) throw new StagingError('TREE_TOO_LARGE', describeStageRefusal(manifest.refusal))
  // A deleted input is in the checkpoint again unless the saved files have replaced it.
  const paths = pathsOf(manifest.value)
  const present = new Set([...paths, ...ancestorsOf(paths)])
  const { complete = false, deleted = [] } = saved.manifest.changes ?? {}
  const changes = { complete, deleted: deleted.filter((path) => !present.has(path)) }
  const checkpoint = { ...manifest.value, changes }
  const treeHash = await storeTree(parts.store, checkpoint, outOwner(work.tranche.id))
  return { ...saved, manifest: checkpoint, treeHash, missing: [], isNew }
}
