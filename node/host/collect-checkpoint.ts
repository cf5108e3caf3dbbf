// [RUN-14] Combines the checkpoint files that a task has saved with the inputs that it started with.
// The result is the input tree of the task's next attempt.

import { parseHash } from '../../protocol/base/ids.ts'
import { checkpointOf } from '../../protocol/rules/jobs/checkpoint.ts'
import { dataListPath } from '../../protocol/rules/jobs/data/data-list.ts'
import { describeStageRefusal, type Manifest } from '../../protocol/rules/jobs/manifest.ts'
import { parseOutputPatterns } from '../../protocol/rules/jobs/output-patterns.ts'
import type { Collected } from '../staging/collect.ts'
import { StagingError } from '../staging/staging-error.ts'
import { emptyManifest, loadTree, storeTree } from '../staging/stored-tree.ts'
import { invalidList, listFileOf, readDataList } from './data/input-trees.ts'
import { selectInputs } from './data/select-inputs.ts'
import { outOwner, type HostParts, type Work } from './host-work.ts'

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
  const inputs = await copiedInputs(parts, work, task)
  const { isNew, manifest } = checkpointOf(patterns.ok ? patterns.value : [], {
    inputs,
    saved: saved.manifest,
  })
  if (!manifest.ok) throw new StagingError('TREE_TOO_LARGE', describeStageRefusal(manifest.refusal))
  const treeHash = await storeTree(parts.store, manifest.value, outOwner(work.tranche.id))
  return { ...saved, manifest: manifest.value, treeHash, missing: [], isNew }
}

/** [DATA-4] Returns the files that staging copied for this task. Every host creates the links. */
async function copiedInputs(
  { store }: HostParts,
  { tranche, document }: Work,
  task: number,
): Promise<Manifest> {
  const later = tranche.inputs && (await loadTree(store, tranche.inputs.tree)).manifest
  if (later && !document.data) return later
  const hash = parseHash(document.inputs)
  if (!hash) return emptyManifest
  const { manifest: submitted } = await loadTree(store, hash)
  const [list] = document.data ? listFileOf(submitted, dataListPath) : []
  if (!list) return submitted
  const { dataList } = await readDataList(store, { hash }, list)
  const kind = tranche.restarts ? 'checkpoint' : 'inherited'
  const selected = selectInputs({
    dataList,
    tasks: [task],
    submitted,
    later: later && { kind, manifest: later, inherited: [] },
  })
  if (!selected.ok) throw invalidList(selected.refusal.detail)
  const trees = [...selected.value.values()].map(({ copied }) => copied)
  return {
    files: trees.flatMap(({ files }) => files),
    directories: trees.flatMap(({ directories }) => directories),
    links: trees.flatMap(({ links = [] }) => links),
  }
}
