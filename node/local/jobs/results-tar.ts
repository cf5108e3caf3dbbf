// All that a job has left, as one archive that is made while it is sent.

import type { Tables } from '../../../protocol/base/tables.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import type { ResultFile } from '../../http/api/jobs.ts'
import type { FileStream } from '../../http/endpoint.ts'
import type { ChunkStore } from '../../staging/chunk-store.ts'
import { resultList, resultNamed } from './job-results.ts'
import { fileBytes } from './job-streams.ts'
import type { TarEntry } from './tar.ts'
import { tarEnd, tarHead, tarPadding } from './tar.ts'

/** @throws CHUNK_MISSING, TREE_REFUSED */
export async function resultsTar(tables: Tables, store: ChunkStore, job: Job): Promise<FileStream> {
  const entries = await resultList(tables, store, job, { directories: true })
  // It unpacks into the folder that `gridnode fetch` makes.
  const placed = (entry: TarEntry): TarEntry => ({
    ...entry, path: `${job.id}/${entry.path}${entry.directory ? '/' : ''}`,
  })
  const head = (entry: ResultFile): Uint8Array =>
    tarHead(placed(entry), (entry.modifiedEpochUs ?? job.submittedEpochMs * 1_000) / 1_000)
  const sizeBytes = entries.reduce((sum, entry) =>
    sum + head(entry).length + entry.sizeBytes + tarPadding(entry.sizeBytes).length, tarEnd.length)
  async function* bytes(): AsyncGenerator<Uint8Array, void, undefined> {
    for (const entry of entries) {
      yield head(entry)
      const file = entry.directory ? undefined : await resultNamed(tables, store, job, entry.path)
      if (!file) continue
      yield* fileBytes(store, file)
      yield tarPadding(entry.sizeBytes)
    }
    yield tarEnd
  }
  return { sizeBytes, bytes: bytes() }
}
