// Reads the part of a stored tree that is small enough to be attached [ATTACH-2]: the tree
// without its offered files, or only its root and manifest, which still saves the peer two requests.

import type { Hash } from '../../protocol/base/ids.ts'
import { isStub } from '../../protocol/rules/jobs/file-attributes.ts'
import {
  applyAttributes,
  attributesFileOf,
  chunksOf,
  unpackManifest,
  unpackRoot,
} from '../../protocol/rules/jobs/manifest.ts'
import { isArchivePath } from '../../protocol/rules/jobs/roots.ts'
import type { ChunkStore } from '../staging/chunk-store.ts'
import { lengthBytes } from './format.ts'

export interface SmallTree {
  readonly chunks: ReadonlyMap<Hash, Uint8Array>
  /** The size in an attachment. */
  readonly bytes: number
  /** An estimate that includes the overhead of each chunk. */
  readonly memoryBytes: number
}

const treeBytesMax = 64 * 1024
const fileChunksMax = 128
const chunkOverheadBytes = 256

/** Returns undefined if even the manifest is too large, or if a chunk is missing. */
export async function readSmallTree(
  store: ChunkStore,
  treeHash: Hash,
): Promise<SmallTree | undefined> {
  const chunks = new Map<Hash, Uint8Array>()
  const read = async (hash: Hash): Promise<Uint8Array | undefined> => {
    const bytes = await store.read(hash)
    if (bytes) chunks.set(hash, bytes)
    return bytes
  }
  const bytesWith = (lengths: Iterable<number>): number =>
    [...Array.from(chunks.values(), ({ length }) => length), ...lengths].reduce(
      (sum, length) => sum + lengthBytes + length,
      0,
    )
  const rootBytes = await read(treeHash)
  const root = rootBytes && unpackRoot(rootBytes)
  if (!root?.ok || bytesWith([root.value.sizeBytes]) > treeBytesMax) return undefined
  const manifestBytes = await read(root.value.chunks[0]!)
  const manifest = manifestBytes && unpackManifest(root.value, manifestBytes)
  if (!manifest?.ok) return undefined
  const attributes = attributesFileOf(manifest.value)
  // The attributes say which files are offered, so no file is attached without them.
  const isKnown = !attributes || bytesWith([attributes.sizeBytes]) <= treeBytesMax
  const content = attributes && isKnown ? await read(attributes.chunks[0]!) : undefined
  const listed = content ? applyAttributes(manifest.value, content) : manifest.value
  // [EXPORT-7] An attached chunk enters the host's spool, which serves all homes. [SUPPLY-6]
  const own =
    attributes && !content
      ? []
      : listed.files.filter((file) => !isArchivePath(file.path) && !isStub(file))
  const files = chunksOf({ ...manifest.value, files: own })
  if (files.size <= fileChunksMax && bytesWith(files.values()) <= treeBytesMax) {
    await Promise.all(Array.from(files.keys(), read))
  }
  const bytes = bytesWith([])
  return { chunks, bytes, memoryBytes: bytes + chunks.size * chunkOverheadBytes }
}
