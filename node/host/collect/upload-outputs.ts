// Uploads the outputs of a task to the job's `out_to` URL, and keeps them in the data cache for the
// jobs that inherit them [PLACE-4]. The files never enter the spool.

import type { FileHandle } from 'node:fs/promises'
import type { Hash } from '../../../protocol/base/ids.ts'
import { sourceCacheName } from '../../../protocol/rules/jobs/data/cache-name.ts'
import type { JobData } from '../../../protocol/rules/jobs/data/job-data.ts'
import { isArrayJob, outputUrl } from '../../../protocol/rules/jobs/data/tickets.ts'
import {
  uploadBytesMax,
  uploadedSource,
  type UploadedFile,
} from '../../../protocol/rules/jobs/data/uploads.ts'
import { comparePaths } from '../../../protocol/rules/jobs/manifest.ts'
import { adoptFile } from '../../data/adopt.ts'
import { DataError } from '../../data/interface.ts'
import { uploadFile } from '../../data/upload.ts'
import { fileChanged, readRange, type ExternalFile } from '../../staging/external-files.ts'
import { codeOf, Failure, messageOf } from '../../system/failure.ts'
import { inParallel } from '../../system/parallel.ts'
import { createSha256 } from '../../system/sha256.ts'
import type { HostParts, Work } from '../tranche-work.ts'

interface TaskUpload {
  readonly work: Work
  readonly task: number
  readonly target: NonNullable<JobData['out_to']>
  readonly signal: AbortSignal
}

/** The message is for the job's owner. It contains no secret and no path of the host. */
export class UploadError extends Failure<'upload'> {
  override readonly name = 'UploadError'
}

type Parts = Pick<HostParts, 'data' | 'logger'>

const concurrentFiles = 8

/** Returns the files in the order of their paths. @throws UploadError */
export async function uploadOutputs(
  parts: Parts,
  upload: TaskUpload,
  files: readonly ExternalFile[],
): Promise<readonly UploadedFile[]> {
  const uploaded: UploadedFile[] = []
  const failure = new AbortController()
  const signal = AbortSignal.any([upload.signal, failure.signal])
  await inParallel(files, concurrentFiles, async (file) => {
    try {
      await using handle = await file.open()
      const done = await uploadOne(parts, { ...upload, signal }, file.path, handle)
      await keepInCache(parts, { ...upload, signal }, done, handle)
      uploaded.push(done)
    } catch (error) {
      upload.signal.throwIfAborted()
      failure.abort(new UploadError('upload', `${file.path}: ${reasonOf(error)}`, error))
      throw failure.signal.reason
    }
  })
  return uploaded.toSorted((a, b) => comparePaths(a.path, b.path))
}

async function uploadOne(
  { data }: Parts,
  { work: { tranche, document }, task, target, signal }: TaskUpload,
  path: string,
  file: FileHandle,
): Promise<UploadedFile> {
  const before = await file.stat({ bigint: true })
  const sizeBytes = Number(before.size)
  if (sizeBytes > uploadBytesMax) throw new DataError('denied', 'it is larger than 5 TiB')
  const hash = createSha256()
  for await (const bytes of readRange(file, { offset: 0, sizeBytes })) {
    signal.throwIfAborted()
    hash.update(bytes)
  }
  const url = outputUrl({ url: target.url, isArray: isArrayJob(document) }, task, path)
  await uploadFile({
    client: data.client,
    origin: URL.parse(url)?.origin ?? '',
    sizeBytes,
    read: (range) => readRange(file, range),
    ticketFor: (operation) =>
      target.secret === undefined
        ? async () => ({ url, headers: {} })
        : data.tickets.forOutput(tranche, { task, path, ...operation }, url),
    signal,
  })
  const after = await file.stat({ bigint: true })
  if (after.size !== before.size || after.mtimeNs !== before.mtimeNs) throw fileChanged()
  return { path, size_bytes: sizeBytes, sha256: hash.hex() as Hash }
}

/** A failure only means that the next job downloads the file. */
async function keepInCache(
  { data, logger }: Parts,
  { work: { tranche, document }, task, target, signal }: TaskUpload,
  uploaded: UploadedFile,
  file: FileHandle,
): Promise<void> {
  const { size_bytes: sizeBytes, sha256, path } = uploaded
  const source = uploadedSource({ ...target, isArray: isArrayJob(document) }, task, uploaded)
  try {
    await adoptFile(data.cache, {
      name: sourceCacheName(source, {
        ownerKey: document.key,
        nonce: document.nonce,
        from: data.config().from,
      }),
      sizeBytes,
      sha256,
      open: () => readRange(file, { offset: 0, sizeBytes }),
      signal,
    })
  } catch (error) {
    signal.throwIfAborted()
    if (codeOf(error) === 'cache_full') return
    const fields = { tranche: tranche.id, task, path, error: messageOf(error) }
    logger.warn('cannot keep an uploaded file in the cache', fields)
  }
}

function reasonOf(error: unknown): string {
  if (error instanceof Failure) return error.message
  return `it cannot be read (${codeOf(error) || 'unknown error'})`
}
