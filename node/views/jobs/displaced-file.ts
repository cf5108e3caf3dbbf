// Serves the earlier version of an input file that a task has deleted or replaced [ARCHIVE-5].

import type { JobId } from '../../../protocol/base/ids.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { chunksOf, type ManifestFile } from '../../../protocol/rules/jobs/manifest.ts'
import { displacedInputs } from '../../home/displaced-inputs.ts'
import type { FileStream } from '../../http/endpoint.ts'
import { refused, type Reply } from '../../http/refusal.ts'
import type { ChunkStore } from '../../staging/chunk-store.ts'
import { fileBytes } from './job-streams.ts'
import { selectRun, type RunQuery } from './result-tree.ts'

/** A restore requests the files of one task in a row, and finding them reads two manifests. */
const latest = new WeakMap<Tables, { key: string; files: ReadonlyMap<string, ManifestFile> }>()

/** @throws CHUNK_MISSING, TREE_REFUSED */
export async function displacedFile(
  parts: { readonly tables: Tables; readonly chunks: ChunkStore },
  job: JobId,
  { path, ...query }: RunQuery & { readonly path: string },
): Reply<FileStream> {
  const { tables, chunks } = parts
  const run = await selectRun(tables, job, query)
  if (!run.ok) return refused('not_found', `task ${query.task} of job ${job} has no results`)
  const { task, tree, kept } = run.value
  const key = `${taskKey(job, task.task)} ${tree} ${kept?.inputs}`
  if (latest.get(tables)?.key !== key) {
    const files = await displacedInputs(parts, task, tree, kept)
    latest.set(tables, { key, files: new Map(files.map((file) => [file.path, file])) })
  }
  const file = latest.get(tables)!.files.get(path)
  if (!file || (await chunks.missing(chunksOf({ files: [file], directories: [] }))).size > 0) {
    return refused('not_found', `the home site has no earlier version of ${path}`)
  }
  return ok({ sizeBytes: file.sizeBytes, bytes: fileBytes(chunks, file) })
}
