// Stores input trees with named, offered and private files.

import type { ChunkStore } from '../../../node/staging/chunk-store.ts'
import { storeGeneratedFile, withFiles } from '../../../node/staging/generated-file.ts'
import { emptyManifest, storeTree } from '../../../node/staging/stored-tree.ts'
import type { Hash } from '../../../protocol/base/ids.ts'
import type { FileAttributes } from '../../../protocol/rules/jobs/file-attributes.ts'

export type Entry = readonly [content: string, attributes?: FileAttributes]
export type Entries = Readonly<Record<string, Entry>>

export const offered = (content: string, more: FileAttributes = {}): Entry => [
  content,
  { offeredBy: 1, ...more },
]
export const withheld = (content: string, more: FileAttributes = {}): Entry => [
  '',
  { withheldBytes: content.length, ...more },
]
export const checked = { check: ['required', 'moved'] } as const

export async function storeEntries(
  store: ChunkStore,
  entries: Entries,
  owner = 'test',
): Promise<Hash> {
  const files = Object.entries(entries).map(async ([path, [content, attributes]]) => ({
    ...(await storeGeneratedFile(store, path, Buffer.from(content))),
    ...attributes,
  }))
  return storeTree(store, withFiles(emptyManifest, await Promise.all(files)), owner)
}
