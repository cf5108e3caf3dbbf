// Stages the inputs of a tranche [DATA-4]: verifies the data list, fetches what the tranche's tasks
// need, and returns the tree of each task. A job without a list gets its entire input tree.

import { rangesValues } from '../../../protocol/base/ranges.ts'
import { dataListPath, type DataList } from '../../../protocol/rules/jobs/data/data-list.ts'
import { defersOffered } from '../../../protocol/rules/jobs/data/lookups.ts'
import { inheritedListPath } from '../../../protocol/rules/jobs/data/uploads.ts'
import {
  withoutLinkCopies,
  type Manifest,
  type ManifestFile,
  type TreeEntries,
} from '../../../protocol/rules/jobs/manifest.ts'
import { emptyManifest } from '../../staging/stored-tree.ts'
import { codeOf } from '../../system/failure.ts'
import { earlierRecordIn } from '../lookups/task-record.ts'
import { checkDataList } from './check-list.ts'
import type { DataDirectory } from './data-directory.ts'
import { invalidList, listFileOf, readDataList, type InputTree } from './input-trees.ts'
import type { DirectoryPlan } from './job-directories.ts'
import { largeFilesOf, obtainLargeInputs } from './large-inputs.ts'
import { linkInputs } from './link-inputs.ts'
import { selectInputs, type InputGroup, type LaterTree, type Selection } from './select-inputs.ts'
import type { Staging } from './staging.ts'
import { withStubs } from './stubs.ts'

export type StagedInputs = Pick<DirectoryPlan, 'manifest' | 'inputsOf' | 'large'>

/**
 * Returns undefined if the tranche needs downloads and `staging.mayDownload` is false.
 *
 * @throws SourcesFailed, DataError `cache_full` and `unavailable`, and the errors of `fetchTree`
 */
export async function stageInputs(staging: Staging): Promise<StagedInputs | undefined> {
  const { document, tranche, trees, signal, mayDownload } = staging
  const { data, roots } = document
  if (!mayDownload && (data?.source_bytes || data?.image || roots?.layers.length)) return undefined
  const onProgress = staging.transfers.onTreeProgress
  const given = trees.later ?? trees.submitted
  const inheritedIn = (manifest: Manifest) =>
    trees.later ? listFileOf(manifest, inheritedListPath) : []
  const isPlain = (manifest: Manifest): boolean =>
    !data && !roots && inheritedIn(manifest).length === 0
  // The attributes, which show the stubs, arrive only with the first pass.
  const isOnePass = (manifest: Manifest): boolean =>
    isPlain(manifest) &&
    !defersOffered(document) &&
    largeFilesOf(staging, manifest.files).length === 0
  if (!given) {
    if (data || roots) throw invalidList('the job has no input tree')
    return { manifest: emptyManifest }
  }
  const fetched = await given.fetch(
    (found) =>
      isOnePass(found)
        ? found.files
        : [...inheritedIn(found), ...(trees.later ? [] : listFileOf(found, dataListPath))],
    { signal, ...(!data && !roots && { onProgress }) },
  )
  const manifest = withStubs(fetched, { document, isLocal: !given.peer })
  if (isOnePass(manifest)) return { manifest }
  if (isPlain(manifest))
    return { manifest, large: await fetchFiles(staging, given, withoutLinkCopies(manifest).files) }
  const [inheritedFile] = inheritedIn(manifest)
  if (inheritedFile && !mayDownload) return undefined

  const { submitted, dataList } = await submittedInputs(staging, manifest)
  const inherited = inheritedFile && (await readDataList(staging.store, given, inheritedFile))
  const later: LaterTree | undefined = trees.later && {
    kind: tranche.restarts ? 'checkpoint' : 'inherited',
    manifest,
    inherited: inherited?.dataList.entries ?? [],
  }
  const tasks = [...rangesValues(tranche.tasks)]
  const unnamed = dataList.each && tasks.find((task) => task >= dataList.each!.length)
  if (unnamed !== undefined) throw invalidList(`task ${unnamed} has no input`)
  const link = async (list: DataList): Promise<readonly [Selection, DataDirectory]> => {
    const selected = selectInputs({ dataList: list, tasks, submitted, later })
    if (!selected.ok) throw invalidList(selected.refusal.detail)
    const linked = [...selected.value.values()].flatMap((group) => group.linked)
    return [selected.value, await linkInputs(staging, { linked, image: list.image, submitted })]
  }
  // Sources come first, so that nothing is transferred from the home for a tranche that fails.
  const [selection, directory] = await link(dataList).catch(async (error: unknown) => {
    if (codeOf(error) !== 'cache_full' || !dataList.read_only?.length) throw error
    // A bid does not count read-only local files against the cache, so they are copied instead.
    await staging.data.release(tranche.id)
    return link({ ...dataList, read_only: [] })
  })
  const copied = [...selection.values()].flatMap((group) => group.copied.files)
  const needed = [...copied, ...earlierRecordIn(manifest, tranche.restarts)]
  const large = await fetchFiles(staging, given, needed)
  return { ...taskTrees(selection, directory, dataList.each), large }
}

/** [FILE-1] Fetches large files into the data cache, and the others into the chunk store. */
async function fetchFiles(staging: Staging, tree: InputTree, files: readonly ManifestFile[]) {
  const large = await obtainLargeInputs(staging, tree, largeFilesOf(staging, files))
  const options = { signal: staging.signal, onProgress: staging.transfers.onTreeProgress }
  await tree.fetch(() => files.filter(({ chunks }) => !large.has(chunks)), options)
  return large
}

/** Returns the tree that the owner submitted, and its verified list. */
async function submittedInputs(
  { document, data: host, trees, store, signal }: Staging,
  given: Manifest,
): Promise<{ readonly submitted: Manifest; readonly dataList: DataList }> {
  const { data } = document
  if (!data && !document.roots) return { submitted: emptyManifest, dataList: { entries: [] } }
  if (!trees.submitted) throw invalidList('the job has no input tree')
  const submitted = trees.later
    ? await trees.submitted.fetch((found) => listFileOf(found, dataListPath), { signal })
    : given
  if (!data) return { submitted, dataList: { entries: [] } }
  const [file] = listFileOf(submitted, dataListPath)
  if (!file) throw invalidList(`the inputs do not contain ${dataListPath}`)
  const { hash, dataList } = await readDataList(store, trees.submitted, file)
  const error =
    hash === data.list
      ? checkDataList(dataList, data, host.architecture())
      : "its hash differs from the job's"
  if (error !== undefined) throw invalidList(error)
  return { submitted, dataList }
}

function taskTrees(
  selection: Selection,
  directory: DataDirectory,
  each: DataList['each'],
): StagedInputs {
  const treeOf = ({ copied, linked }: InputGroup): TreeEntries => ({
    directoryModes: [],
    ...copied,
    links: [
      ...(copied.links ?? []),
      ...linked.map((input) => ({ path: input.path, target: directory.targetOf(input) })),
    ],
  })
  const manifest = treeOf(selection.get(undefined)!)
  const ownTrees = new Map(
    [...selection].flatMap(([task, group]) => (task === undefined ? [] : [[task, treeOf(group)]])),
  )
  const isEmpty = ({ files, directories, links }: TreeEntries): boolean =>
    files.length + directories.length + links.length === 0
  if (!each && [...ownTrees.values()].every(isEmpty)) return { manifest }
  return {
    manifest,
    inputsOf(task) {
      const own = ownTrees.get(task)!
      return {
        manifest: {
          files: [...manifest.files, ...own.files],
          directories: [...manifest.directories, ...own.directories],
          links: [...manifest.links, ...own.links],
          directoryModes: manifest.directoryModes,
        },
        input: each?.[task],
      }
    },
  }
}
