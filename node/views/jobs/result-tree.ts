// A task's output tree, from which the batch commands copy changes back to the submission directory.
//
// Invariant: only the declared outputs in a host's tree are exposed, as in job-results.ts.

import {
  withheldDigest,
  type ResultTree,
  type ResultTrees,
  type TreeListing,
} from '../../../protocol/api/batch.ts'
import { sha256Hex, toBase64 } from '../../../protocol/base/crypto.ts'
import { parseHash, type Hash, type JobId } from '../../../protocol/base/ids.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { keptRunOf } from '../../../protocol/machine/home/failures/kept-runs.ts'
import { firstInputs } from '../../../protocol/machine/home/inherited-inputs.ts'
import type { HomeTask, KeptRun } from '../../../protocol/machine/model/home-records.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { asksForLookups } from '../../../protocol/rules/jobs/data/lookups.ts'
import { withUpload } from '../../../protocol/rules/jobs/data/upload-report.ts'
import type { DirectoryMode } from '../../../protocol/rules/jobs/file-attributes.ts'
import type { Manifest, ManifestFile } from '../../../protocol/rules/jobs/manifest.ts'
import {
  linesBytesMax,
  linesDigestOf,
  redirectionsOf,
  withRecordedAppends,
} from '../../../protocol/rules/jobs/redirections.ts'
import {
  hasContent,
  hasSameContent,
  ownersResults,
  streamNames,
} from '../../../protocol/rules/jobs/results.ts'
import { hasReturned, storedLookups } from '../../home/stored-results.ts'
import type { FileStream } from '../../http/endpoint.ts'
import { refused, type Reply } from '../../http/refusal.ts'
import { get, viewOf } from '../../loop/tables.ts'
import type { ChunkStore } from '../../staging/chunk-store.ts'
import { ignoreStagingError } from '../../staging/staging-error.ts'
import { emptyManifest, loadTree } from '../../staging/stored-tree.ts'
import { byHomeClock } from './job-results.ts'
import { requireStored, fileBytes } from './job-streams.ts'

/** Identifies a file's content by hashing the hashes of its chunks. */
function digestOf(file: ManifestFile): string {
  return sha256Hex(file.chunks.join(','))
}

export interface RunQuery {
  readonly task: number
  /** [MISS-9] */
  readonly run?: 'last' | 'kept'
}

interface TreeParts {
  readonly tables: Tables
  readonly chunks: ChunkStore
}

/** A response has no further tree once it has this many files and lookups. */
const entriesMax = 20_000
const [contentsMax, contentBytesMax] = [256, 4_096]
/** The file system's clock lags behind that of the report. */
const clockTickMs = 10

/** [COMMIT-5] */
export async function resultTrees(
  parts: TreeParts,
  job: JobId,
  numbers: readonly number[],
): Promise<ResultTrees> {
  const tasks: ResultTrees['tasks'][number][] = []
  const small = new Map<string, Hash>()
  const onWritten = (file: ManifestFile): void => {
    if (file.sizeBytes > 0 && file.sizeBytes <= contentBytesMax && small.size < contentsMax)
      small.set(digestOf(file), file.chunks[0]!)
  }
  let entries = 0
  for (const task of numbers) {
    const found = await resultTree(parts, job, { task }, onWritten).catch(ignoreStagingError)
    const tree = found?.ok ? found.value : undefined
    tasks.push({ task, ...(tree && { tree }) })
    for (const list of [tree?.files, tree?.directoryModes, tree?.links, tree?.given?.files])
      entries += list?.length ?? 0
    entries += (tree?.lookups?.entries.length ?? 0) + (tree?.changes?.deleted.length ?? 0)
    if (entries >= entriesMax) break
  }
  const all = await parts.chunks.readSmall([...small.values()])
  const contents = [...small.keys()].flatMap((digest, at) =>
    all[at] ? [[digest, toBase64(all[at])] as const] : [],
  )
  return { tasks, contents: Object.fromEntries(contents) }
}

/**
 * @param onWritten receives the files that the task has probably written
 * @throws CHUNK_MISSING, TREE_REFUSED
 */
export async function resultTree(
  parts: TreeParts,
  job: JobId,
  query: RunQuery,
  onWritten?: (file: ManifestFile) => void,
): Reply<ResultTree> {
  const run = await selectRun(parts.tables, job, query)
  if (!run.ok) return run
  const { task, tree, kept } = run.value
  const outputs = await declaredOutputs(parts, job, tree)
  const { files, directories, links = [], changes } = outputs
  const startEpochUs = (task.report!.started_ms - clockTickMs) * 1_000
  for (const file of files)
    if (streamNames.includes(file.path) || (file.changedEpochUs ?? 0) >= startEpochUs)
      onWritten?.(file)
  // One correction for all entries keeps their order.
  const entries = [...files, ...links, ...(outputs.directoryModes ?? [])]
  const corrected = byHomeClock(entries, get(parts.tables, 'jobs', job)!, task)
  const timed = corrected.filter((one) => 'chunks' in one)
  const directoryModes = corrected.slice(files.length + links.length) as DirectoryMode[]
  const unreturned = task.report?.unreturned
  const hasAttributes =
    changes !== undefined || links.length > 0 || files.some((file) => file.modifiedEpochUs)
  const given = await (kept ? inputsOf(parts, kept) : givenTo(parts, task))
  const lines = await linesOfChanged(parts.chunks, given, files)
  const { document } = get(parts.tables, 'jobNotes', job)!
  const { data } = document
  const lookups = asksForLookups(document) && (await storedLookups(parts.chunks, task))
  const redirections = withRecordedAppends(
    redirectionsOf(document),
    lookups ? lookups.entries : [],
    document.seen_at ?? '',
  )
  return ok({
    ...(kept && { kept: { root: kept.root, tranche: kept.tranche } }),
    ...(given && { given: listingOf(given) }),
    ...(outputs.directoryModes && { directoryModes }),
    ...(hasAttributes && { links: corrected.filter((one) => 'target' in one) }),
    ...(changes && { changes }),
    ...(unreturned && { unreturned }),
    ...(lookups && { lookups }),
    ...(data?.out_to &&
      task.report?.upload && {
        uploads: { url: data.out_to.url, ...withUpload(undefined, task.task, task.report.upload) },
      }),
    files: timed.map((file) => {
      const { chunks, executable, ...attributes } = file
      const [redirection, givenLines] = [redirections(file.path), lines.get(file.path)]
      return {
        ...attributes,
        executable: executable === 1,
        digest: digestOf(file),
        ...(chunks.length > 1 && { chunks }),
        ...(redirection && { redirection }),
        ...(givenLines && { givenLines }),
      }
    }),
    directories,
  })
}

/** Returns the inputs of a task, unless they are those of the signed job. */
export async function givenTo(parts: TreeParts, task: HomeTask): Promise<Manifest | undefined> {
  // A task in place has got no files, so none can be missing from its results.
  if (task.inPlace) return emptyManifest
  const inherited = firstInputs(viewOf(parts.tables), task)
  return inherited && (await loadTree(parts.chunks, inherited)).manifest
}

export function listingOf({
  files,
  directories,
  links = [],
  directoryModes = [],
}: Manifest): TreeListing {
  return {
    files: files.map((file) => [
      file.path,
      hasContent(file) ? digestOf(file) : withheldDigest,
      file.executable,
      file.modifiedEpochUs ?? 0,
      file.withheldBytes ?? file.sizeBytes,
      file.mode ?? 0,
    ]),
    directories,
    links,
    directoryModes,
  }
}

/** Returns the line digests of the inherited files that the task has changed. */
async function linesOfChanged(
  chunks: ChunkStore,
  given: Manifest | undefined,
  results: readonly ManifestFile[],
): Promise<ReadonlyMap<string, string>> {
  const left = new Map(given && results.map((file) => [file.path, file]))
  const digests = new Map<string, string>()
  for (const file of given?.files ?? []) {
    const result = left.get(file.path)
    // Appends are merged into a file that has no change time, because no task wrote it.
    if (!result || file.changedEpochUs || hasSameContent(file, result)) continue
    const [hash] = file.chunks
    const bytes = hash && file.sizeBytes <= linesBytesMax ? await chunks.read(hash) : undefined
    if (bytes) digests.set(file.path, linesDigestOf(Buffer.from(bytes).toString('latin1')))
  }
  return digests
}

/** @throws CHUNK_MISSING, TREE_REFUSED */
export async function treeFile(
  parts: TreeParts,
  job: JobId,
  query: RunQuery & { readonly path: string },
): Reply<FileStream> {
  const { task, path } = query
  const run = await selectRun(parts.tables, job, query)
  if (!run.ok) return run
  const { files } = await declaredOutputs(parts, job, run.value.tree)
  const file = files.find((one) => one.path === path)
  if (!file) return refused('not_found', `task ${task} has no output file ${path}`)
  await requireStored(parts.chunks, file)
  return ok({ sizeBytes: file.sizeBytes, bytes: fileBytes(parts.chunks, file) })
}

/** Returns the task as it was after the selected run, with that run's results. */
export async function selectRun(
  tables: Tables,
  job: JobId,
  { task: number, run }: RunQuery,
): Reply<{ readonly task: HomeTask; readonly tree: Hash; readonly kept: KeptRun | undefined }> {
  const known = get(tables, 'homeTasks', taskKey(job, number))
  const kept = known && run === 'kept' ? keptRunOf(viewOf(tables), known) : undefined
  if (run === 'kept' && !kept) {
    return refused('not_found', `task ${number} of job ${job} has no discarded run`)
  }
  if (!known || !(kept ?? hasReturned(known))) {
    return refused('conflict', `task ${number} of job ${job} has not finished`)
  }
  const task = { ...known, ...(kept && { report: kept.report }) }
  const tree = parseHash(task.report?.tree ?? '')
  if (!tree) return refused('not_found', `task ${number} of job ${job} has no results`)
  return ok({ task, tree, kept })
}

async function declaredOutputs(
  { tables, chunks }: TreeParts,
  job: JobId,
  tree: Hash,
): Promise<Manifest> {
  const { document } = get(tables, 'jobNotes', job)!
  return ownersResults(document, (await loadTree(chunks, tree)).manifest)
}

async function inputsOf({ chunks }: TreeParts, { inputs }: KeptRun): Promise<Manifest> {
  return inputs === '' ? emptyManifest : (await loadTree(chunks, inputs)).manifest
}
