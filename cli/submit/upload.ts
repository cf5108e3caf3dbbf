// Uploads the input chunks that the daemon does not have yet, and detects files that have changed
// since they were hashed.

import { setTimeout as sleep } from 'node:timers/promises'
import { openUntimed } from '../../node/packing/untimed-reads.ts'
import { findMissingChunks, uploadChunks, type ChunkTarget } from '../../node/web/chunk-upload.ts'
import { bundledBytesMax, encodeBundle } from '../../protocol/api/chunk-bundle.ts'
import { sha256Hex } from '../../protocol/base/crypto.ts'
import type { Hash } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import { formatBytes } from '../../protocol/base/units.ts'
import type { Client } from '../base/client.ts'
import { failure, hasCode } from '../base/failure.ts'
import type { LiveLine } from '../base/progress.ts'
import { readFully } from './hash-chunks.ts'
import { inputChangedError, type ChunkLocation, type Snapshot } from './inputs.ts'

type FileLocation = Extract<ChunkLocation, { kind: 'file' }>

const parallelUploads = 8

/**
 * Uploads the inputs, then calls `post`. A site that restarts in between may have lost the latest
 * chunks, so the missing ones are sent once more.
 */
export async function uploadAndPost<Response>(
  snapshot: Pick<Snapshot, 'chunks'>,
  client: Pick<Client, 'call'>,
  line: LiveLine,
  post: () => Promise<Response>,
): Promise<{ readonly response: Response; readonly sentBytes: number }> {
  const sentBytes = await uploadSnapshot(snapshot, client, line)
  try {
    return { response: await post(), sentBytes }
  } catch (error) {
    const mayBeLost = hasCode(error, 'conflict')
    if (!mayBeLost || (await uploadSnapshot(snapshot, client, line)) === 0) throw error
    return { response: await post(), sentBytes }
  }
}

/** Uploads the missing chunks and returns the number of bytes sent. */
export async function uploadSnapshot(
  snapshot: Pick<Snapshot, 'chunks'>,
  client: Pick<Client, 'call'>,
  line: LiveLine,
): Promise<number> {
  const buffers: Buffer[] = []
  const sentBytes = await uploadChunks([...snapshot.chunks.keys()], {
    target: chunkTarget(client),
    sizeOf(hash) {
      const location = snapshot.chunks.get(hash)!
      return location.kind === 'file' ? location.bytes : location.content.length
    },
    read: (hashes, send) => readChunks(hashes, { snapshot, buffers }, send),
    concurrency: parallelUploads,
    pause: sleep,
    onStart: requireSpace,
    onProgress: (sent, total) => line.transfer('sending', sent, total),
  })
  line.clear()
  return sentBytes
}

export function missingChunks(
  hashes: readonly Hash[],
  client: Pick<Client, 'call'>,
): Promise<{ readonly missing: Hash[]; readonly bytesFree: number }> {
  return findMissingChunks(hashes, chunkTarget(client))
}

function chunkTarget(client: Pick<Client, 'call'>): ChunkTarget<Uint8Array> {
  return {
    findMissing: (hashes) => client.call('POST /v1/chunks/missing', { body: { hashes } }),
    put: (hash, content) => client.call('PUT /v1/chunks/:hash', { hash, body: content }),
    putBundle: (contents) => client.call('PUT /v1/chunks', { body: encodeBundle(contents) }),
  }
}

function requireSpace({ totalBytes, bytesFree }: { totalBytes: number; bytesFree: number }): void {
  if (totalBytes <= bytesFree) return
  throw failure(
    'spool_full',
    `the job needs an upload of ${formatBytes(totalBytes)}, but the site accepts only ` +
      `${formatBytes(bytesFree)} from you now. Free some of its spool with 'gridnode job purge', ` +
      'or pass large inputs by URL. Uploads from another machine that no job uses yet count ' +
      'toward your share for an hour.',
  )
}

/** `buffers` has the idle buffers for large chunks: at most one for each concurrent request. */
async function readChunks(
  hashes: readonly Hash[],
  { snapshot, buffers }: { snapshot: Pick<Snapshot, 'chunks'>; buffers: Buffer[] },
  send: (contents: Uint8Array[]) => Promise<void>,
): Promise<void> {
  const hash = hashes[0]!
  const location = snapshot.chunks.get(hash)!
  if (location.kind === 'memory' || location.bytes <= bundledBytesMax) {
    const contents: Uint8Array[] = []
    for (const one of hashes) contents.push(await readAgain(one, snapshot))
    return send(contents)
  }
  const buffer = buffers.pop() ?? Buffer.allocUnsafeSlow(limits.chunkBytes)
  const content = await readInto(buffer.subarray(0, location.bytes), location)
  // The daemon verifies the hash, so a large chunk is hashed again only to explain an error.
  await send([content]).catch((error: unknown) => {
    throw hasCode(error, 'busy') || sha256Hex(content) === hash
      ? error
      : inputChangedError(location.path)
  })
  buffers.push(buffer)
}

async function readAgain(hash: Hash, snapshot: Pick<Snapshot, 'chunks'>): Promise<Uint8Array> {
  const location = snapshot.chunks.get(hash)!
  if (location.kind === 'memory') return location.content
  const content = await readInto(Buffer.allocUnsafe(location.bytes), location)
  if (sha256Hex(content) !== hash) throw inputChangedError(location.path)
  return content
}

async function readInto(content: Buffer, { path, start }: FileLocation): Promise<Buffer> {
  await using handle = await openUntimed(path)
  if (!(await readFully(handle, content, start))) throw inputChangedError(path)
  return content
}
