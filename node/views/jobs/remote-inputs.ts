// Lists the URLs and data sets in a job's data list, for the web console [DATA-2].

import type { RemoteInputs } from '../../../protocol/api/transfers.ts'
import { parseHash, type Hash, type JobId } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import {
  dataListPath,
  decodeDataList,
  type DataEntry,
} from '../../../protocol/rules/jobs/data/data-list.ts'
import { withoutVariant } from '../../../protocol/rules/jobs/data/source-variant.ts'
import { get } from '../../loop/tables.ts'
import type { ChunkStore } from '../../staging/chunk-store.ts'
import { joinChunks, loadTree } from '../../staging/stored-tree.ts'

const rowsMax = 20
/** Parsing a larger list would block the daemon for too long. */
const listBytesMax = 2 ** 20

/** Returns no rows if the job has no list, or if it is too large or no longer stored. */
export async function remoteInputsOf(
  { tables, chunks }: { readonly tables: Tables; readonly chunks: ChunkStore },
  job: JobId,
): Promise<RemoteInputs> {
  const document = get(tables, 'jobNotes', job)?.document
  const tree = document?.data && parseHash(document.inputs)
  const bytes = tree && (await listBytesOf(chunks, tree).catch(() => undefined))
  const list = bytes && decodeDataList(bytes)
  const rows = list?.ok ? list.value.entries.flatMap(rowsOf) : []
  return { rows: rows.slice(0, rowsMax), total: rows.length }
}

async function listBytesOf(store: ChunkStore, tree: Hash): Promise<Uint8Array | undefined> {
  const file = (await loadTree(store, tree)).manifest.files.find(
    ({ path }) => path === dataListPath,
  )
  if (!file || file.sizeBytes > listBytesMax) return undefined
  return joinChunks(store, file.chunks, tree)
}

function rowsOf(entry: DataEntry): RemoteInputs['rows'] {
  if (entry.kind === 'local') return []
  const place = { path: entry.path, ...(entry.task !== undefined && { task: entry.task }) }
  if (entry.kind === 'source') {
    return [
      { kind: 'url', source: withoutVariant(entry.url), sizeBytes: entry.size_bytes, ...place },
    ]
  }
  const source = entry.subpath === '' ? entry.name : `${entry.name}/${entry.subpath}`
  return [{ kind: 'dataset', source, ...place }]
}
