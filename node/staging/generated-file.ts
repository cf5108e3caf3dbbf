// Stores a file that the daemon generates, such as a list, so that it can be added to a tree.

import { sha256Hex } from '../../protocol/base/crypto.ts'
import type { Hash } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import {
  describeStageRefusal,
  manifestOf,
  type Manifest,
  type ManifestFile,
} from '../../protocol/rules/jobs/manifest.ts'
import type { ChunkStore } from './chunk-store.ts'
import { StagingError } from './staging-error.ts'

/** @throws SPOOL_FULL */
export async function storeGeneratedFile(
  store: ChunkStore,
  path: string,
  content: Uint8Array,
): Promise<ManifestFile> {
  const chunks: Hash[] = []
  for (let at = 0; at < content.length; at += limits.chunkBytes) {
    const bytes = content.subarray(at, at + limits.chunkBytes)
    const hash = sha256Hex(bytes)
    await store.put(hash, bytes)
    chunks.push(hash)
  }
  return { path, executable: 0, sizeBytes: content.length, chunks }
}

/** Adds files to a manifest, and replaces those of the same paths. @throws TREE_TOO_LARGE */
export function withFiles(manifest: Manifest, files: readonly ManifestFile[]): Manifest {
  const paths = new Set(files.map(({ path }) => path))
  const others = manifest.files.filter(({ path }) => !paths.has(path))
  const extended = manifestOf({ ...manifest, files: [...others, ...files] })
  if (!extended.ok) throw new StagingError('TREE_TOO_LARGE', describeStageRefusal(extended.refusal))
  return extended.value
}
