// Serves the earlier version of an input file that a task has deleted or replaced [ARCHIVE-5].

import { parseHash, type JobId } from '../../../protocol/base/ids.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { chunksOf, type ManifestFile } from '../../../protocol/rules/jobs/manifest.ts'
import { displacedInputs } from '../../home/displaced-inputs.ts'
import type { FileStream } from '../../http/endpoint.ts'
import { refused, type Reply } from '../../http/refusal.ts'
import { get } from '../../loop/tables.ts'
import type { ChunkStore } from '../../staging/chunk-store.ts'
import { fileBytes } from './job-streams.ts'

/** A restore requests the files of one task in a row, and finding them reads two manifests. */
const latest = new WeakMap<Tables, { key: string; files: ReadonlyMap<string, ManifestFile> }>()

/** @throws CHUNK_MISSING, TREE_REFUSED */
export async function displacedFile(
  parts: { readonly tables: Tables; readonly chunks: ChunkStore },
  job: JobId,
  { task: number, path }: { readonly task: number; readonly path: string },
): Reply<FileStream> {
  const { tables, chunks } = parts
  const task = get(tables, 'homeTasks', taskKey(job, number))
  const tree = parseHash(task?.report?.tree ?? '')
  if (!task || !tree) return refused('not_found', `task ${number} of job ${job} has no results`)
  const key = `${taskKey(job, number)} ${tree}`
  if (latest.get(tables)?.key !== key) {
    const files = await displacedInputs(parts, task, tree)
    latest.set(tables, { key, files: new Map(files.map((file) => [file.path, file])) })
  }
  const file = latest.get(tables)!.files.get(path)
  if (!file || (await chunks.missing(chunksOf({ files: [file], directories: [] }))).size > 0) {
    return refused('not_found', `the home site has no earlier version of ${path}`)
  }
  return ok({ sizeBytes: file.sizeBytes, bytes: fileBytes(chunks, file) })
}
