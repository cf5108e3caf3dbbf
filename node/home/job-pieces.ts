// Computes the pieces of a job's inputs and of a task's results from the stored trees [PLACE-1].
// They are only hints for placement, so a tree that cannot be read has none; the code that uses the
// tree reports the error.

import { sha256Hex } from '../../protocol/base/crypto.ts'
import type { Hash } from '../../protocol/base/ids.ts'
import {
  dataListBytesMax,
  dataListPath,
  decodeDataList,
  type DataList,
} from '../../protocol/rules/jobs/data/data-list.ts'
import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import type { Manifest } from '../../protocol/rules/jobs/manifest.ts'
import { siteLayersOf } from '../../protocol/rules/jobs/platform/home-software.ts'
import { archivePath } from '../../protocol/rules/jobs/roots.ts'
import {
  piecesOf,
  producedPieces,
  type JobPieces,
  type Piece,
} from '../../protocol/rules/market/locality/pieces.ts'
import { largeBytesMin } from '../../protocol/rules/market/locality/staged.ts'
import type { ChunkStore } from '../staging/chunk-store.ts'
import { ignoreStagingError } from '../staging/staging-error.ts'
import { loadTreeIfStored, storedContent } from '../staging/stored-tree.ts'
import { uploadsOf } from './inherited-sources.ts'

/**
 * Names the pieces of local files by their owner's key too, as the cache of a host does. Every id is
 * hashed again, so that the pieces in a client's quote cannot name those of another user.
 *
 * @param shared the final ids of pieces that all users have in common
 */
export function ownedPieces(
  pieces: readonly Piece[],
  owner: string,
  shared: readonly string[] = [],
): Piece[] {
  return pieces.map((piece) => {
    const isShared = piece.from === 'urls' || shared.includes(idIn('shared', piece))
    return { ...piece, id: idIn(isShared ? 'shared' : owner, piece) }
  })
}

function idIn(scope: string, { id }: Piece): string {
  return sha256Hex(`${scope} ${id}`).slice(0, id.length)
}

/** `inherited` are the sources of a merged tree. */
export async function loadPieces(
  store: ChunkStore,
  tree: Hash,
  document: JobDocument,
  inherited: DataList['entries'] = [],
): Promise<JobPieces | undefined> {
  const manifest = (await loadTreeIfStored(store, tree))?.manifest
  if (!manifest) return undefined
  const own = await listOf(store, manifest)
  const dataList = { ...own, entries: [...(own?.entries ?? []), ...inherited] }
  const { key: owner, nonce } = document
  const ofSite = new Set(siteLayersOf(document).map(archivePath))
  const files = manifest.files.filter(({ path }) => ofSite.has(path))
  const shared = producedPieces({ files, owner }).map((piece) => idIn('shared', piece))
  const pieces = piecesOf({ manifest, dataList, owner, nonce })
  return pieces && { ...pieces, common: ownedPieces(pieces.common, owner, shared) }
}

/** Returns the large files among the results of a task, including the uploaded ones. */
export async function resultPieces(
  store: ChunkStore,
  { tree, task, bytes }: { readonly tree: Hash; readonly task: number; readonly bytes: number },
  document: JobDocument,
): Promise<Piece[]> {
  if (bytes < largeBytesMin) return []
  const manifest = (await loadTreeIfStored(store, tree))?.manifest
  if (!manifest) return []
  const sources = await uploadsOf(store, { document, task, manifest }).catch(ignoreStagingError)
  const pieces = producedPieces({
    files: manifest.files,
    sources: sources ?? [],
    owner: document.key,
  })
  return ownedPieces(pieces, document.key).filter((piece) => piece.bytes >= largeBytesMin)
}

async function listOf(store: ChunkStore, { files }: Manifest): Promise<DataList | undefined> {
  const file = files.find(({ path }) => path === dataListPath)
  if (!file || file.sizeBytes > dataListBytesMax) return undefined
  const list = decodeDataList(await storedContent(store, file.chunks))
  return list.ok ? list.value : undefined
}
