// Reads the input trees of a tranche, from its home or from the local store: the tree that the
// owner submitted, and the inherited tree or checkpoint that replaces it.

import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { parseHash, type Hash } from '../../../protocol/base/ids.ts'
import type { HostTranche } from '../../../protocol/machine/model/host-records.ts'
import {
  dataListBytesMax,
  decodeDataList,
  type DataList,
} from '../../../protocol/rules/jobs/data/data-list.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import type { Manifest, ManifestFile } from '../../../protocol/rules/jobs/manifest.ts'
import type { Inbox } from '../../attachments/inbox.ts'
import type { Network } from '../../net/interface.ts'
import type { ChunkStore } from '../../staging/chunk-store.ts'
import { StagingError } from '../../staging/staging-error.ts'
import { joinChunks, loadTree } from '../../staging/stored-tree.ts'
import { fetchSelected, type FetchOptions } from '../../staging/transfer.ts'

export interface InputTree {
  readonly hash: Hash
  /** Undefined for a local job, whose inputs have been in the store since its submission. */
  readonly peer: Pick<FetchOptions, 'source' | 'scope'> | undefined
  /** Fetches the manifest and the selected files into the store. */
  fetch(
    select: (manifest: Manifest) => readonly ManifestFile[],
    options: Pick<FetchOptions, 'signal' | 'onProgress'>,
  ): Promise<Manifest>
}

export interface InputTrees {
  readonly submitted: InputTree | undefined
  readonly later: InputTree | undefined
}

export function inputTreesOf(
  {
    site,
    network,
    store,
    inbox,
  }: { site: string; network: Network; store: ChunkStore; inbox: Inbox },
  { tranche, document }: { readonly tranche: HostTranche; readonly document: JobDocument },
): InputTrees {
  const { id, home, contract, inputs } = tranche
  const source: FetchOptions['source'] = {
    prepare: (bytes) => network.prepare(home, bytes),
    fetch: (header, stop, bytes) => network.fetch(home, header, stop, bytes),
  }
  /** @param bytesMax the input size on which the bid was based */
  const treeOf = (hash: Hash, scope: string, bytesMax: number): InputTree => {
    const peer = home === site ? undefined : { source, scope }
    const common = { treeHash: hash, store, owner: stageOwner(id), bytesMax }
    return {
      hash,
      peer,
      async fetch(select, options) {
        if (!peer) return (await loadTree(store, hash)).manifest
        await inbox.store(home, common)
        return fetchSelected({ ...common, ...peer, ...options }, select)
      },
    }
  }
  const submitted = parseHash(document.inputs)
  return {
    submitted: submitted && treeOf(submitted, `in/${contract}`, document.inputs_bytes),
    later: inputs && treeOf(inputs.tree, `in/${contract}/${id}`, inputs.bytes),
  }
}

export function stageOwner(tranche: string): string {
  return `stage-${tranche}`
}

/** Returns the file at `path` in a list of one, unless it is missing or too large for a list. */
export function listFileOf({ files }: Manifest, path: string): ManifestFile[] {
  return files.filter((file) => file.path === path && file.sizeBytes <= dataListBytesMax)
}

/**
 * [DATA-2] Reads a data list whose chunks are in the store.
 *
 * @throws TREE_REFUSED, CHUNK_MISSING
 */
export async function readDataList(
  store: ChunkStore,
  tree: Pick<InputTree, 'hash'>,
  file: ManifestFile,
): Promise<{ readonly hash: Hash; readonly dataList: DataList }> {
  const bytes = await joinChunks(store, file.chunks, tree.hash)
  const decoded = decodeDataList(bytes)
  if (!decoded.ok) throw invalidList(decoded.refusal.detail)
  return { hash: sha256Hex(bytes), dataList: decoded.value }
}

export function invalidList(why: string): StagingError {
  return new StagingError('TREE_REFUSED', `invalid data list: ${why}`)
}
