// Reads the lists of uploaded and of inherited files from stored trees [PLACE-4].

import { dataListBytesMax, decodeDataList } from '../../protocol/rules/jobs/data/data-list.ts'
import {
  decodeUploadList,
  inheritedListPath,
  uploadedSources,
  uploadListBytesMax,
  uploadListPath,
  type SourceEntry,
} from '../../protocol/rules/jobs/data/uploads.ts'
import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import type { Manifest } from '../../protocol/rules/jobs/manifest.ts'
import type { ChunkStore } from '../staging/chunk-store.ts'
import { StagingError } from '../staging/staging-error.ts'

/**
 * Returns the sources that a merged input tree has inherited.
 * @throws CHUNK_MISSING, TREE_REFUSED
 */
export async function inheritedSources(
  store: ChunkStore,
  manifest: Manifest,
): Promise<readonly SourceEntry[]> {
  const bytes = await readList(store, manifest, inheritedListPath, dataListBytesMax)
  if (!bytes) return []
  const list = decodeDataList(bytes)
  if (!list.ok) throw invalid(inheritedListPath, list.refusal.detail)
  return list.value.entries.filter((entry) => entry.kind === 'source')
}

/**
 * Returns the files that a task has uploaded, according to its result tree.
 * @throws CHUNK_MISSING, TREE_REFUSED
 */
export async function uploadsOf(
  store: ChunkStore,
  result: { readonly document: JobDocument; readonly task: number; readonly manifest: Manifest },
): Promise<readonly SourceEntry[]> {
  const { document, task, manifest } = result
  if (!document.data?.out_to) return []
  const bytes = await readList(store, manifest, uploadListPath, uploadListBytesMax)
  if (!bytes) return []
  const files = decodeUploadList(bytes)
  if (!files.ok) throw invalid(uploadListPath, files.refusal.detail)
  return uploadedSources(document, task, files.value)
}

async function readList(
  store: ChunkStore,
  { files }: Manifest,
  path: string,
  bytesMax: number,
): Promise<Buffer | undefined> {
  const file = files.find((one) => one.path === path)
  if (!file) return undefined
  if (file.sizeBytes > bytesMax) throw invalid(path, `it exceeds ${bytesMax} bytes`)
  const chunks: Buffer[] = []
  for (const hash of file.chunks) {
    const bytes = await store.read(hash)
    if (!bytes) throw new StagingError('CHUNK_MISSING', `chunk ${hash} of ${path} is missing`)
    chunks.push(bytes)
  }
  return Buffer.concat(chunks)
}

function invalid(path: string, detail: string): StagingError {
  return new StagingError('TREE_REFUSED', `${path} is invalid: ${detail}`)
}
