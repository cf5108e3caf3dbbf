// Uploads the chunks of a job's input files that the site lacks. An interrupted upload resumes
// where it stopped.

import type { TreeResponse } from '../../../../protocol/api/drafts.ts'
import { apiRequest, Refused } from '../shared/session.ts'
import type { Dropped } from './dropped.ts'
import { bytesOf, readAll, Unreadable, type Part, type ReadFile } from './read-files.ts'
import { withRetry } from './retry.ts'

/** Must match protocol/api/chunk-bundle.ts. */
const bundledBytesMax = 64 * 1024
const bundleBytesMax = 2 * 1024 * 1024
const bundleChunksMax = 2_048
const hashesPerRequest = 4_096
const concurrency = 4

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
  }: { readonly again: TreeResponse | undefined; readonly draft: object | undefined },
  onProgress: Progress,
  lost: () => void,
): Promise<TreeResponse> {
  if (!draft && files.length + directories.length === 0)
    return again ?? { treeHash: '', sizeBytes: 0 }
  const total = files.reduce((sum, { bytes }) => sum + bytes, 0)
  const parts = new Map<string, Part>()
  const listed: object[] = []
  let done = 0
  await readAll(files, ({ path, bytes }, read) => {
    if (read instanceof Unreadable) throw new Refused('inputs_changed', read.message)
    for (const part of read.chunks) parts.set(part.hash, part)
    listed.push(listing(path, read))
    onProgress('reading', (done += bytes), total)
  })
  const tree = await retrying(
    () =>
      apiRequest<TreeResponse>('v1/view/tree', {
        body: { files: listed, directories, draft, ...(again && { again: again.treeHash }) },
      }),
    lost,
  )
  await send(parts, onProgress, lost)
  return tree
}

function listing(path: string, { chunks, ...file }: ReadFile): object {
  return { path, ...file, chunks: chunks.map(({ hash }) => hash) }
}

/** An error response from the daemon or a proxy is permanent. */
const isFinal = (error: unknown): boolean => error instanceof Refused

function retrying<Result>(work: () => Promise<Result>, lost: () => void): Promise<Result> {
  return withRetry(work, {
    isFinal,
    lost,
    wait: (milliseconds) => new Promise((go) => setTimeout(go, milliseconds)),
  })
}

async function send(
  parts: ReadonlyMap<string, Part>,
  onProgress: Progress,
  lost: () => void,
): Promise<void> {
  const missing = await retrying(() => missingOf([...parts.keys()]), lost)
  const sizeOf = (hash: string): number => parts.get(hash)!.end - parts.get(hash)!.start
  const total = missing.reduce((sum, hash) => sum + sizeOf(hash), 0)
  const loads = loadsOf(missing, sizeOf)
  let sent = 0
  const next = async (): Promise<void> => {
    for (let load = loads.pop(); load; load = loads.pop()) {
      const hashes = load
      await retrying(() => sendLoad(hashes, parts), lost)
      for (const hash of hashes) sent += sizeOf(hash)
      onProgress('sending', sent, total)
    }
  }
  await Promise.all(Array.from({ length: concurrency }, next))
}

async function sendLoad(hashes: readonly string[], all: ReadonlyMap<string, Part>): Promise<void> {
  const parts = hashes.map((hash) => all.get(hash)!)
  // Avoids needless slices, which cost the browser as much as reading a small file.
  const slices = parts.map(({ file, start, end }) =>
    file instanceof Blob && end - start < file.size ? file.slice(start, end) : file,
  )
  const sent = hashes.length === 1 ? slices : parts.flatMap((one, at) => [head(one), slices[at]!])
  try {
    await apiRequest(hashes.length === 1 ? `v1/chunks/${hashes[0]}` : 'v1/chunks', {
      bytes: new Blob(sent),
    })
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

/** Groups chunks into requests: large ones individually, small ones in bundles. */
function loadsOf(hashes: readonly string[], sizeOf: (hash: string) => number): string[][] {
  const loads: string[][] = []
  let [load, freeBytes]: [string[], number] = [[], 0]
  for (const hash of hashes) {
    const needed = sizeOf(hash) + 4
    if (needed > bundledBytesMax) {
      loads.push([hash])
      continue
    }
    if (needed > freeBytes || load.length === bundleChunksMax) {
      ;[load, freeBytes] = [[], bundleBytesMax]
      loads.push(load)
    }
    load.push(hash)
    freeBytes -= needed
  }
  return loads
}

/** Encodes a chunk's length as 4 big-endian bytes. */
function head({ start, end }: Part): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(4)
  new DataView(bytes.buffer).setUint32(0, end - start)
  return bytes
}

/** Returns the hashes of the chunks that the site lacks. */
export async function missingOf(hashes: readonly string[]): Promise<string[]> {
  const missing: string[] = []
  for (let at = 0; at < hashes.length; at += hashesPerRequest) {
    const some = hashes.slice(at, at + hashesPerRequest)
    const response = await apiRequest<{ missing: string[] }>('v1/chunks/missing', {
      body: { hashes: some },
    })
    missing.push(...response.missing)
  }
  return missing
}
