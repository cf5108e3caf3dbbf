// Uploads the input chunks that the daemon does not have yet: large chunks individually, small
// chunks in bundles.

import { open } from 'node:fs/promises'
import {
  bundleBytesMax,
  bundleChunksMax,
  bundledBytesMax,
  encodeBundle,
  type MissingChunks,
} from '../../protocol/api/chunk-bundle.ts'
import { sha256Hex } from '../../protocol/base/crypto.ts'
import type { Hash } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import { formatBytes } from '../../protocol/base/units.ts'
import type { Client } from '../base/client.ts'
import { CommandFailure, failure } from '../base/failure.ts'
import { transferText, type LiveLine } from '../base/progress.ts'
import { inputChangedError, readFully, type ChunkLocation, type Snapshot } from './inputs.ts'

type FileLocation = Extract<ChunkLocation, { kind: 'file' }>

const parallelUploads = 8
const hashesPerRequest = 4_096

/**
 * Uploads the inputs, then calls `post`. A site that restarts in between may have lost the latest
 * chunks, or its record of who uploaded them, so the missing ones are sent once more.
 */
export async function uploadAndPost<Response>(
  snapshot: Snapshot,
  client: Client,
  line: LiveLine,
  post: () => Promise<Response>,
): Promise<{ readonly response: Response; readonly sentBytes: number }> {
  const sentBytes = await uploadSnapshot(snapshot, client, line)
  try {
    return { response: await post(), sentBytes }
  } catch (error) {
    const mayBeLost = error instanceof CommandFailure && error.code === 'conflict'
    if (!mayBeLost || (await uploadSnapshot(snapshot, client, line)) === 0) throw error
    return { response: await post(), sentBytes }
  }
}

/** Uploads the missing chunks and returns the number of bytes sent. */
export async function uploadSnapshot(
  snapshot: Snapshot,
  client: Client,
  line: LiveLine,
): Promise<number> {
  const { missing, bytesFree } = await missingChunks([...snapshot.chunks.keys()], client)
  const lengthOf = (hash: Hash): number => {
    const location = snapshot.chunks.get(hash)!
    return location.kind === 'file' ? location.bytes : location.content.length
  }
  const total = missing.reduce((sum, hash) => sum + lengthOf(hash), 0)
  if (total > bytesFree) {
    throw failure(
      'spool_full',
      `the job needs an upload of ${formatBytes(total)}, but the site accepts only ` +
        `${formatBytes(bytesFree)} from you now. Uploads from another machine that no job uses ` +
        "yet may fill a tenth of staging.spool_max, and count for an hour. Submit on the site's " +
        'own machine, or pass large inputs by URL.',
    )
  }
  let sent = 0
  const loads = bundled(missing, lengthOf)
  const worker = async (): Promise<void> => {
    let buffer: Buffer | undefined
    for (let load = loads.pop(); load !== undefined; load = loads.pop()) {
      const [first] = load
      const location = snapshot.chunks.get(first!)!
      if (location.kind === 'file' && location.bytes > bundledBytesMax) {
        buffer ??= Buffer.allocUnsafeSlow(limits.chunkBytes)
        await sendLarge(first!, { location, buffer, client })
      } else await sendChunks(load, snapshot, client)
      for (const hash of load) sent += lengthOf(hash)
      line.show(transferText('sending', sent, total))
    }
  }
  await Promise.all(Array.from({ length: parallelUploads }, worker))
  line.clear()
  return sent
}

/** Groups chunks into requests: one per large chunk, and bundles of small chunks. */
function bundled(hashes: readonly Hash[], lengthOf: (hash: Hash) => number): Hash[][] {
  const loads: Hash[][] = []
  let [load, freeBytes]: [Hash[], number] = [[], 0]
  for (const hash of hashes) {
    const length = lengthOf(hash)
    if (length > bundledBytesMax) {
      loads.push([hash])
      continue
    }
    // Each chunk has a header of less than 16 bytes.
    freeBytes -= length + 16
    if (freeBytes < 0 || load.length === bundleChunksMax) {
      load = []
      loads.push(load)
      freeBytes = bundleBytesMax - length - 16
    }
    load.push(hash)
  }
  return loads
}

async function sendChunks(
  load: readonly Hash[],
  snapshot: Snapshot,
  client: Client,
): Promise<void> {
  if (load.length > 1) {
    const chunks: Uint8Array[] = []
    for (const hash of load) chunks.push(await readAgain(hash, snapshot))
    try {
      return await client.put('/v1/chunks', encodeBundle(chunks))
    } catch (error) {
      // A daemon that runs an older version accepts only individual chunks.
      if (!(error instanceof CommandFailure) || error.code !== 'not_found') throw error
    }
  }
  for (const hash of load) await client.put(`/v1/chunks/${hash}`, await readAgain(hash, snapshot))
}

/** The daemon verifies the hash, so the chunk is not hashed again here. */
async function sendLarge(
  hash: Hash,
  { location, buffer, client }: { location: FileLocation; buffer: Buffer; client: Client },
): Promise<void> {
  const content = await readInto(buffer.subarray(0, location.bytes), location)
  try {
    await client.put(`/v1/chunks/${hash}`, content)
  } catch (error) {
    throw sha256Hex(content) === hash ? error : inputChangedError(location.path)
  }
}

export async function missingChunks(
  hashes: readonly Hash[],
  client: Client,
): Promise<{ readonly missing: Hash[]; readonly bytesFree: number }> {
  const missing: Hash[] = []
  let bytesFree = Infinity
  for (let at = 0; at < hashes.length; at += hashesPerRequest) {
    const requested = hashes.slice(at, at + hashesPerRequest)
    const response = await client.post<MissingChunks>('/v1/chunks/missing', {
      hashes: requested,
    })
    const named = new Set(response.missing)
    missing.push(...requested.filter((hash) => named.has(hash)))
    bytesFree = response.bytesFree ?? Infinity
  }
  return { missing, bytesFree }
}

async function readAgain(hash: Hash, snapshot: Snapshot): Promise<Uint8Array> {
  const location = snapshot.chunks.get(hash)!
  if (location.kind === 'memory') return location.content
  const content = await readInto(Buffer.allocUnsafe(location.bytes), location)
  if (sha256Hex(content) !== hash) throw inputChangedError(location.path)
  return content
}

async function readInto(content: Buffer, { path, start }: FileLocation): Promise<Buffer> {
  const handle = await open(path, 'r')
  try {
    await readFully(handle, content, start, path)
    return content
  } finally {
    await handle.close()
  }
}
