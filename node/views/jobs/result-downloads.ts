// Resumable downloads of a job's results: a single file, or all files as a tar or zip archive
// generated on the fly.

import { archiveName } from '../../../protocol/api/archive-name.ts'
import type { ResultFile } from '../../../protocol/api/jobs.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import type { ManifestFile } from '../../../protocol/rules/jobs/manifest.ts'
import type { FileStream } from '../../http/endpoint.ts'
import { get } from '../../loop/tables.ts'
import { tarEnd, tarHead, tarPadding, type TarEntry } from '../../packing/tar.ts'
import type { ChunkStore } from '../../staging/chunk-store.ts'
import { clock } from '../../system/clock.ts'
import { resultList, resultNamed } from './job-results.ts'
import { requireStored, fileBytes } from './job-streams.ts'
import { zipBytes, zipSize } from './zip.ts'

const skippedPiecesPerTurn = 1_000

/** @throws CHUNK_MISSING, TREE_REFUSED */
export async function resultsTar(tables: Tables, store: ChunkStore, job: Job): Promise<FileStream> {
  const listed = await resultList(tables, store, job, { directories: true })
  const entries = listed.filter(({ url }) => url === undefined)
  // The archive unpacks into the same directory that `gridnode fetch` creates.
  const placed = (entry: TarEntry): TarEntry => ({
    ...entry,
    path: `${job.id}/${entry.path}${entry.directory ? '/' : ''}`,
  })
  const head = (entry: ResultFile): Uint8Array =>
    tarHead(placed(entry), (entry.modifiedEpochUs ?? job.submittedEpochMs * 1_000) / 1_000)
  const sizeBytes = entries.reduce(
    (sum, entry) => sum + head(entry).length + entry.sizeBytes + tarPadding(entry.sizeBytes).length,
    tarEnd.length,
  )
  async function* from(offset: number): AsyncGenerator<Uint8Array, void, undefined> {
    let skip = offset
    const skipped = (length: number): number => {
      const count = Math.min(skip, length)
      skip -= count
      return count
    }
    const rest = (part: Uint8Array): Uint8Array => part.subarray(skipped(part.length))
    for (const entry of entries) {
      yield rest(head(entry))
      const start = skipped(entry.sizeBytes)
      const file = start < entry.sizeBytes && (await resultNamed(tables, store, job, entry.path))
      if (file) yield* fileBytes(store, file, start)
      yield rest(tarPadding(entry.sizeBytes))
    }
    yield rest(tarEnd)
  }
  const version = sha256Hex(JSON.stringify([job.id, job.submittedEpochMs, entries]))
  return { sizeBytes, bytes: from(0), resumable: { version, from } }
}

/**
 * Returns an archive that unpacks into one directory, named after the job.
 *
 * @throws CHUNK_MISSING, TREE_REFUSED
 */
export async function resultsZip(tables: Tables, store: ChunkStore, job: Job): Promise<FileStream> {
  const root = archiveName({ id: job.id, name: get(tables, 'jobNotes', job.id)!.document.name })
  const entries = (await resultList(tables, store, job, { directories: true }))
    .filter(({ url }) => url === undefined)
    .map(({ path, sizeBytes, executable, directory, modifiedEpochUs }) => ({
      path: `${root}/${path}${directory ? '/' : ''}`,
      sizeBytes,
      executable,
      modifiedEpochMs: (modifiedEpochUs ?? job.submittedEpochMs * 1_000) / 1_000,
    }))
  async function* contentOf({ path }: { readonly path: string }): AsyncIterable<Uint8Array> {
    const file = await resultNamed(tables, store, job, path.slice(root.length + 1))
    if (!file) throw new Error(`the result ${path} was removed during the download`)
    yield* fileBytes(store, file)
  }
  // The central directory needs every checksum, so a resumed download reads the skipped files too.
  async function* from(offset: number): AsyncGenerator<Uint8Array, void, undefined> {
    let [skip, skippedPieces] = [offset, 0]
    for await (const piece of zipBytes(entries, contentOf)) {
      if (skip > 0 && ++skippedPieces % skippedPiecesPerTurn === 0) await clock.sleep(0)
      // An empty piece lets the server notice that the client has disconnected.
      yield piece.subarray(Math.min(skip, piece.length))
      skip = Math.max(0, skip - piece.length)
    }
  }
  const version = sha256Hex(JSON.stringify(['zip', job.id, entries]))
  return { sizeBytes: zipSize(entries), bytes: from(0), resumable: { version, from } }
}

export async function resultDownload(store: ChunkStore, file: ManifestFile): Promise<FileStream> {
  await requireStored(store, file)
  // The server has sent a large piece before it requests the next one.
  const from = (offset: number): AsyncIterable<Uint8Array> => fileBytes(store, file, offset, true)
  const version = sha256Hex(file.chunks.join())
  return { sizeBytes: file.sizeBytes, bytes: from(0), resumable: { version, from } }
}
