// [MISS-1] Provides a task's record in the form that its home reads. A checkpoint carries the record
// of its runs to the next one, which may be at another host.

import {
  checkOf,
  earlierLookupsPath,
  lookupsBytesMax,
} from '../../../protocol/rules/jobs/data/lookups.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import type { Manifest, ManifestFile } from '../../../protocol/rules/jobs/manifest.ts'
import type { ChunkStore } from '../../staging/chunk-store.ts'
import { storedContent } from '../../staging/stored-tree.ts'
import type { Workspace } from '../../staging/workspace.ts'
import { readOwnFile } from '../files/own-file.ts'
import { incompleteLine, readRecord, recordBytes, recordLines } from './read-record.ts'
import { releasedRecord } from './released-record.ts'

interface RecordedTask {
  readonly workspace: Pick<Workspace, 'peek'>
  readonly directory: string
  readonly document: Pick<JobDocument, 'environment' | 'seen_at'>
}

/** COMPAT Every request of a released home converts the record again. */
const convertedBytesMax = 4 * 2 ** 20

/** Returns the record of a finished task. It is empty if the node did not record. */
export async function finalRecord(
  task: RecordedTask,
  earlier?: readonly string[],
): Promise<Buffer> {
  const { workspace, directory, document } = task
  return checkOf(document)?.full
    ? recordBytes(await readRecord(workspace, directory, earlier))
    : converted(task, await readRecord(workspace, directory))
}

/** Returns part of what the first node of a running task has recorded. */
export async function peekRecord(
  task: RecordedTask,
  range: { readonly offset: number; readonly bytesMax: number },
): Promise<Uint8Array> {
  const { workspace, directory, document } = task
  if (checkOf(document)?.full) return (await workspace.peek(directory, 'lookups', range)).bytes
  const start = await readOwnFile(workspace, directory, {
    name: 'lookups',
    bytesMax: convertedBytesMax,
  })
  const record = await converted(task, recordLines(start))
  return record.subarray(range.offset, range.offset + range.bytesMax)
}

/** Returns the file of a checkpoint that has the record of all earlier runs, if there is one. */
export function earlierRecordIn({ files }: Manifest, restarts = 0): ManifestFile[] {
  const wanted = earlierLookupsPath(restarts)
  return files.filter(({ path, sizeBytes }) => path === wanted && sizeBytes <= lookupsBytesMax)
}

export async function earlierLines(
  store: ChunkStore,
  checkpoint: Manifest,
  restarts: number,
): Promise<string[]> {
  const [file] = earlierRecordIn(checkpoint, restarts)
  const content = file && (await storedContent(store, file.chunks))
  const lines = content && content.length === file.sizeBytes ? recordLines(content) : []
  return lines.includes('full /') ? lines : [incompleteLine]
}

async function converted(
  { workspace, directory, document }: RecordedTask,
  lines: readonly string[],
): Promise<Buffer> {
  const host = await readOwnFile(workspace, directory, { name: 'lookups-host', bytesMax: 65_536 })
  // A task that started before an upgrade has a released record.
  if (host.length === 0) return recordBytes(lines)
  const [path = '', account] = recordLines(host)
  return recordBytes(releasedRecord(lines, document, { path, home: account?.split(':').at(-2) }))
}
