// Uploads the chunks of a job's input files that the site lacks. An interrupted upload resumes
// where it stopped.

import { bundleHeader } from '../../../../protocol/api/chunk-bundle.ts'
import type { TreeResponse } from '../../../../protocol/api/drafts.ts'
import type { DraftBody, DraftTreeFile } from '../../../../protocol/api/request-bodies.ts'
import { formatBytes } from '../../../../protocol/base/units.ts'
import { findMissingChunks, uploadChunks, type ChunkTarget } from '../../../web/chunk-upload.ts'
import { call, Refused } from '../shared/session.ts'
import type { Dropped } from './dropped.ts'
import { bytesOf, readAll, Unreadable, type Part, type ReadFile } from './read-files.ts'
import { withRetry } from './retry.ts'

type Content = Part['file']

const concurrency = 4
const uncheckedBytesMax = 64 * 2 ** 20

const site: ChunkTarget<Content> = {
  findMissing: (hashes) => call('POST /v1/chunks/missing', { body: { hashes } }),
  put: (hash, content) => call('PUT /v1/chunks/:hash', { hash, body: new Blob([content]) }),
  putBundle(contents) {
    const parts = contents.flatMap((one) => [
      bundleHeader(one instanceof Blob ? one.size : one.length),
      one,
    ])
    return call('PUT /v1/chunks', { body: new Blob(parts) })
  },
}

export interface Progress {
  (step: 'reading' | 'sending', done: number, total: number): void
}

/**
 * @param again the inputs of an earlier job, which are included
 * @param draft the request body of a draft that has an image, URLs or data sets
 */
export async function upload(
  { files, directories }: Dropped,
  {
    again,
    draft,
  }: { readonly again: TreeResponse | undefined; readonly draft: DraftBody | undefined },
  onProgress: Progress,
  lost: () => void,
): Promise<TreeResponse> {
  if (!draft && files.length + directories.length === 0)
    return again ?? { treeHash: '', sizeBytes: 0 }
  const refusal = await retrying(() => whyTooLarge(files), lost)
  if (refusal) throw new Refused('too_large', `the inputs are ${refusal}`)
  const total = files.reduce((sum, { bytes }) => sum + bytes, 0)
  const parts = new Map<string, Part>()
  const listed: DraftTreeFile[] = []
  let done = 0
  await readAll(files, ({ path, bytes }, read) => {
    if (read instanceof Unreadable) throw new Refused('inputs_changed', read.message)
    for (const part of read.chunks) parts.set(part.hash, part)
    listed.push(listing(path, read))
    onProgress('reading', (done += bytes), total)
  })
  const tree = await retrying(
    () =>
      call('POST /v1/view/tree', {
        body: { files: listed, directories, draft, ...(again && { again: again.treeHash }) },
      }),
    lost,
  )
  const partOf = (hash: string): Part => parts.get(hash)!
  await uploadChunks([...parts.keys()], {
    target: { ...site, findMissing: (hashes) => retrying(() => site.findMissing(hashes), lost) },
    sizeOf: (hash) => partOf(hash).end - partOf(hash).start,
    read: (hashes, send) => retrying(() => readParts(hashes.map(partOf), send), lost),
    concurrency,
    pause,
    onProgress: (sentBytes, totalBytes) => onProgress('sending', sentBytes, totalBytes),
  })
  return tree
}

/** Decides from the sizes alone, before any file is read. */
export async function whyTooLarge(files: Dropped['files']): Promise<string | undefined> {
  const total = files.reduce((sum, { bytes }) => sum + bytes, 0)
  if (total <= uncheckedBytesMax) return undefined
  const { spoolBytesMax } = await call('GET /v1/info')
  return total > spoolBytesMax
    ? `more than this site's limit of ${formatBytes(spoolBytesMax)}`
    : undefined
}

function listing(path: string, { chunks, ...file }: ReadFile): DraftTreeFile {
  return { path, ...file, chunks: chunks.map(({ hash }) => hash) }
}

/** An error response from the daemon or a proxy is permanent. */
const isFinal = (error: unknown): boolean => error instanceof Refused

const pause = (milliseconds: number): Promise<void> =>
  new Promise((resolve) => setTimeout(resolve, milliseconds))

function retrying<Result>(work: () => Promise<Result>, lost: () => void): Promise<Result> {
  return withRetry(work, {
    isFinal,
    lost,
    wait: pause,
  })
}

async function readParts(
  parts: readonly Part[],
  send: (contents: Content[]) => Promise<void>,
): Promise<void> {
  // Avoids needless slices, which cost the browser as much as reading a small file.
  const slices = parts.map(({ file, start, end }) =>
    file instanceof Blob && end - start < file.size ? file.slice(start, end) : file,
  )
  try {
    await send(slices)
  } catch (error) {
    // Browsers report a deleted file and a lost connection with the same error.
    for (const part of isFinal(error) ? [] : parts) {
      await bytesOf(part).catch(({ message }: Unreadable) => {
        throw new Refused('inputs_changed', message)
      })
    }
    throw error
  }
}

/** Returns the hashes of the chunks that the site lacks. */
export async function missingOf(hashes: readonly string[]): Promise<string[]> {
  return (await findMissingChunks(hashes, site)).missing
}
