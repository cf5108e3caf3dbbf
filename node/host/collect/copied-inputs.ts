// [DATA-4] Determines, after a task has ended, which files staging copied into its directory.

import { parseHash, type TrancheId } from '../../../protocol/base/ids.ts'
import { rangesValues } from '../../../protocol/base/ranges.ts'
import { dataListPath } from '../../../protocol/rules/jobs/data/data-list.ts'
import type { Manifest } from '../../../protocol/rules/jobs/manifest.ts'
import type { ChunkStore } from '../../staging/chunk-store.ts'
import { emptyManifest, loadTree } from '../../staging/stored-tree.ts'
import { invalidList, listFileOf, readDataList } from '../data/input-trees.ts'
import { selectInputs } from '../data/select-inputs.ts'
import type { Work } from '../tranche-work.ts'

type InputsByTask = (task: number) => Manifest

/** The tasks of a tranche share the selection, whose cost grows with the size of the job. */
const selections = new WeakMap<Work['document'], { id: TrancheId; inputs: WeakRef<InputsByTask> }>()

/**
 * Omits the links to sources, which every host creates. A checkpoint includes its change set.
 * @throws TREE_REFUSED, CHUNK_MISSING
 */
export async function copiedInputs(store: ChunkStore, work: Work, task: number): Promise<Manifest> {
  const [{ id }, last] = [work.tranche, selections.get(work.document)]
  const inputsOf = (last?.id === id && last.inputs.deref()) || (await select(store, work))
  selections.set(work.document, { id, inputs: new WeakRef(inputsOf) })
  return inputsOf(task)
}

async function select(store: ChunkStore, { tranche, document }: Work): Promise<InputsByTask> {
  const later = tranche.inputs && (await loadTree(store, tranche.inputs.tree)).manifest
  if (later && !document.data) return () => later
  const hash = parseHash(document.inputs)
  if (!hash) return () => emptyManifest
  const { manifest: submitted } = await loadTree(store, hash)
  const [list] = document.data ? listFileOf(submitted, dataListPath) : []
  if (!list) return () => submitted
  const { dataList } = await readDataList(store, { hash }, list)
  const kind = tranche.restarts ? 'checkpoint' : 'inherited'
  const selected = selectInputs({
    dataList,
    tasks: [...rangesValues(tranche.tasks)],
    submitted,
    later: later && { kind, manifest: later, inherited: [] },
  })
  if (!selected.ok) throw invalidList(selected.refusal.detail)
  return (task) => {
    const trees = [undefined, task].map((one) => selected.value.get(one)!.copied)
    return {
      files: trees.flatMap(({ files }) => files),
      directories: trees.flatMap(({ directories }) => directories),
      links: trees.flatMap(({ links = [] }) => links),
      ...(later?.changes && { changes: later.changes }),
    }
  }
}
