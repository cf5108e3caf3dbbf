// [MISS-1] Reads the record of earlier runs, which a checkpoint carries to the next run and its host.

import { earlierLookupsPath, lookupsBytesMax } from '../../../protocol/rules/jobs/data/lookups.ts'
import type { Manifest, ManifestFile } from '../../../protocol/rules/jobs/manifest.ts'
import type { ChunkStore } from '../../staging/chunk-store.ts'
import { storedContent } from '../../staging/stored-tree.ts'
import { incompleteLine, recordLines } from './read-record.ts'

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
