// Brings the files of a job to the site: sends what the site lacks of them. An upload that broke
// off goes on where it was.

import type { TreeResponse } from '../../../http/api/drafts.ts'
import { ask, Refused } from '../shared/session.ts'
import type { Dropped } from './dropped.ts'
import { bytesOf, readAll, Unreadable, type Part, type ReadFile } from './read-files.ts'
import { keepTrying } from './retry.ts'

/** Those of node/http/api/chunk-bundle.ts. */
const bundledBytesMax = 64 * 1024
const bundleBytesMax = 2 * 1024 * 1024
const bundleChunksMax = 2_048
const hashesPerQuestion = 4_096
const atOnce = 4

export interface Progress {
  (step: 'reading' | 'sending', done: number, total: number): void
}

/** @param again the inputs of an earlier job, which come along */
export async function upload(
  { files, directories }: Dropped,
  again: TreeResponse | undefined,
  tell: Progress,
  lost: () => void,
): Promise<TreeResponse> {
  if (files.length + directories.length === 0) return again ?? { treeHash: '', sizeBytes: 0 }
  const total = files.reduce((sum, { bytes }) => sum + bytes, 0)
  const parts = new Map<string, Part>()
  const listed: object[] = []
  let done = 0
  await readAll(files, ({ path, bytes }, read) => {
    if (read instanceof Unreadable) throw new Refused('inputs_changed', read.message)
    for (const part of read.chunks) parts.set(part.hash, part)
    listed.push(listing(path, read))
    tell('reading', (done += bytes), total)
  })
  const tree = await persist(
    () =>
      ask<TreeResponse>('v1/view/tree', {
        body: { files: listed, directories, ...(again && { again: again.treeHash }) },
      }),
    lost,
  )
  await send(parts, tell, lost)
  return tree
}

function listing(path: string, { chunks, ...file }: ReadFile): object {
  return { path, ...file, chunks: chunks.map(({ hash }) => hash) }
}

/** The site, or a server before it, says so for good. */
const isFinal = (error: unknown): boolean => error instanceof Refused

function persist<Result>(work: () => Promise<Result>, lost: () => void): Promise<Result> {
  return keepTrying(work, {
    isFinal,
    lost,
    wait: (milliseconds) => new Promise((go) => setTimeout(go, milliseconds)),
  })
}

async function send(
  parts: ReadonlyMap<string, Part>,
  tell: Progress,
  lost: () => void,
): Promise<void> {
  const missing = await persist(() => missingOf([...parts.keys()]), lost)
  const sizeOf = (hash: string): number => parts.get(hash)!.end - parts.get(hash)!.start
  const total = missing.reduce((sum, hash) => sum + sizeOf(hash), 0)
  const loads = loadsOf(missing, sizeOf)
  let sent = 0
  const next = async (): Promise<void> => {
    for (let load = loads.pop(); load; load = loads.pop()) {
      const hashes = load
      await persist(() => sendLoad(hashes, parts), lost)
      for (const hash of hashes) sent += sizeOf(hash)
      tell('sending', sent, total)
    }
  }
  await Promise.all(Array.from({ length: atOnce }, next))
}

async function sendLoad(hashes: readonly string[], all: ReadonlyMap<string, Part>): Promise<void> {
  const parts = hashes.map((hash) => all.get(hash)!)
  // A slice of a file costs the browser as much as to read a small one.
  const slices = parts.map(({ file, start, end }) =>
    file instanceof Blob && end - start < file.size ? file.slice(start, end) : file,
  )
  const sent = hashes.length === 1 ? slices : parts.flatMap((one, at) => [head(one), slices[at]!])
  try {
    await ask(hashes.length === 1 ? `v1/chunks/${hashes[0]}` : 'v1/chunks', {
      bytes: new Blob(sent),
    })
  } catch (error) {
    // A browser says the same of a file that is gone and of a connection that is lost.
    for (const part of isFinal(error) ? [] : parts) {
      await bytesOf(part).catch(({ message }: Unreadable) => {
        throw new Refused('inputs_changed', message)
      })
    }
    throw error
  }
}

/** Large chunks alone, small ones many at a time. */
function loadsOf(hashes: readonly string[], sizeOf: (hash: string) => number): string[][] {
  const loads: string[][] = []
  let [load, room]: [string[], number] = [[], 0]
  for (const hash of hashes) {
    const needed = sizeOf(hash) + 4
    if (needed > bundledBytesMax) {
      loads.push([hash])
      continue
    }
    if (needed > room || load.length === bundleChunksMax) {
      ;[load, room] = [[], bundleBytesMax]
      loads.push(load)
    }
    load.push(hash)
    room -= needed
  }
  return loads
}

/** Its length, 4 bytes, big-endian. */
function head({ start, end }: Part): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(4)
  new DataView(bytes.buffer).setUint32(0, end - start)
  return bytes
}

/** Which of these chunks the site lacks. */
export async function missingOf(hashes: readonly string[]): Promise<string[]> {
  const missing: string[] = []
  for (let at = 0; at < hashes.length; at += hashesPerQuestion) {
    const some = hashes.slice(at, at + hashesPerQuestion)
    const answer = await ask<{ missing: string[] }>('v1/chunks/missing', { body: { hashes: some } })
    missing.push(...answer.missing)
  }
  return missing
}
