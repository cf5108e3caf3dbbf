// Indexes the sources of a data list that need a ticket, so that the home can authorize a request
// without parsing the list again [DATA-9].

import { sha256Hex } from '../../protocol/base/crypto.ts'
import type { Hash } from '../../protocol/base/ids.ts'
import {
  dataListBytesMax,
  decodeDataList,
  imageVariants,
  type DataList,
  type Source,
} from '../../protocol/rules/jobs/data/data-list.ts'
import type { ChunkStore } from '../staging/chunk-store.ts'
import { loadTree, storedContent, treeRefused } from '../staging/stored-tree.ts'
import { BoundedMap } from '../system/bounded-map.ts'

export interface SourceIndex {
  /** The SHA-256 of the list. */
  readonly hash: Hash
  /** By secret and URL: the tasks that have the source. `undefined` stands for all tasks. */
  readonly tasks: ReadonlyMap<string, ReadonlyMap<string, readonly (number | undefined)[]>>
}

/** Resolves with undefined if the tree has no such file. @throws StagingError */
export type SourceIndexes = (tree: Hash, path: string) => Promise<SourceIndex | undefined>

const cachedIndexesMax = 16

export function openSourceIndexes(store: ChunkStore): SourceIndexes {
  const cache = new BoundedMap<string, Promise<SourceIndex | undefined>>(cachedIndexesMax)
  return (tree, path) => {
    const key = `${tree} ${path}`
    const index =
      cache.get(key) ??
      loadIndex(store, tree, path).catch((error: unknown) => {
        cache.delete(key)
        throw error
      })
    cache.refresh(key, index)
    return index
  }
}

async function loadIndex(
  store: ChunkStore,
  tree: Hash,
  path: string,
): Promise<SourceIndex | undefined> {
  const file = (await loadTree(store, tree)).manifest.files.find((one) => one.path === path)
  if (!file) return undefined
  if (file.sizeBytes > dataListBytesMax) throw treeRefused(tree, `${path} is too large`)
  const bytes = await storedContent(store, file.chunks)
  const list = decodeDataList(bytes)
  if (!list.ok) throw treeRefused(tree, `${path}: ${list.refusal.detail}`)
  const tasks = new Map<string, Map<string, (number | undefined)[]>>()
  for (const { secret, url, task } of sourcesOf(list.value)) {
    if (secret === undefined) continue
    const urls = tasks.get(secret) ?? new Map<string, (number | undefined)[]>()
    const known = urls.get(url) ?? []
    known.push(task)
    tasks.set(secret, urls.set(url, known))
  }
  return { hash: sha256Hex(bytes), tasks }
}

function sourcesOf({ entries, image }: DataList): (Source & { readonly task?: number })[] {
  return [...entries.filter((entry) => entry.kind === 'source'), ...imageVariants(image).flat()]
}
