// [ARCHIVE-5] Finds and retains the input files that a task has deleted or replaced. Copy-back does
// the same to the owner's originals, so these may be the only copies.

import { parseHash, type Hash } from '../../protocol/base/ids.ts'
import type { Tables } from '../../protocol/base/tables.ts'
import { firstInputs } from '../../protocol/machine/home/inherited-inputs.ts'
import type { HomeTask, KeptRun } from '../../protocol/machine/model/home-records.ts'
import { isDataPath } from '../../protocol/rules/jobs/data/data-list.ts'
import { isBelowLink } from '../../protocol/rules/jobs/file-attributes.ts'
import { chunksOf, type Manifest, type ManifestFile } from '../../protocol/rules/jobs/manifest.ts'
import { returnsChangedFiles } from '../../protocol/rules/jobs/output-names.ts'
import { hasContent, hasSameContent } from '../../protocol/rules/jobs/results.ts'
import { isRootPath, rootsDirectory } from '../../protocol/rules/jobs/roots.ts'
import { get, viewOf } from '../loop/tables.ts'
import type { ChunkStore } from '../staging/chunk-store.ts'
import { loadTree, loadTreeIfStored } from '../staging/stored-tree.ts'
import { ancestorsOf } from '../staging/tree-builder.ts'

interface Parts {
  readonly tables: Tables
  readonly chunks: ChunkStore
}

/** Returns the size of the files. */
export async function retainDisplaced(
  parts: Parts,
  task: HomeTask,
  { tree, owner }: { readonly tree: Hash; readonly owner: string },
): Promise<number> {
  const chunks = chunksOf({ files: await displacedInputs(parts, task, tree), directories: [] })
  if (chunks.size > 0) await parts.chunks.retain(owner, chunks.keys())
  return [...chunks.values()].reduce((sum, bytes) => sum + bytes, 0)
}

/** @param tree the task's results */
export async function displacedInputs(
  { tables, chunks }: Parts,
  task: HomeTask,
  tree: Hash,
  kept?: KeptRun,
): Promise<ManifestFile[]> {
  const document = get(tables, 'jobNotes', task.job)?.document
  if (document?.seen_at === undefined) return []
  // `gridnode submit` copies back only what is outside the job's directory.
  const isRootsOnly = returnsChangedFiles(document) || document.outputs.includes(rootsDirectory)
  const given = kept?.inputs ?? firstInputs(viewOf(tables), task) ?? parseHash(document.inputs)
  const inputs = given ? await loadTreeIfStored(chunks, given) : undefined
  const files = (inputs?.manifest.files ?? [])
    .filter(hasContent)
    .filter(({ path }) => !isDataPath(path) && (!isRootsOnly || isRootPath(path)))
  return files.length === 0 ? [] : displacedBy((await loadTree(chunks, tree)).manifest, files)
}

function displacedBy(result: Manifest, inputs: readonly ManifestFile[]): ManifestFile[] {
  const { directories, changes } = result
  const files = new Map(result.files.map((file) => [file.path, file]))
  const links = (result.links ?? []).map(({ path }) => path)
  const leaves = new Set([...files.keys(), ...links])
  const parents = ancestorsOf([...leaves, ...directories])
  const gone = new Set([...(changes?.deleted ?? []), ...links, ...directories, ...parents])
  return inputs.filter((input) => {
    const isRewritten = !hasSameContent(files.get(input.path) ?? input, input)
    return isRewritten || gone.has(input.path) || isBelowLink(input.path, leaves)
  })
}
