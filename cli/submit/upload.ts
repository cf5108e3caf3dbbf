// Hands the inputs of a job to the node, as far as it lacks them: large chunks one by one, small
// ones many in a request.

import { open } from 'node:fs/promises'
import {
  bundleBytesMax,
  bundleChunksMax,
  bundledBytesMax,
  encodeBundle,
} from '../../node/http/api/chunk-bundle.ts'
import { sha256Hex } from '../../protocol/base/crypto.ts'
import type { Hash } from '../../protocol/base/ids.ts'
import type { Client } from '../base/client.ts'
import { CommandFailure } from '../base/failure.ts'
import { transferText, type LiveLine } from '../base/progress.ts'
import { changed, readFully, type Snapshot } from './inputs.ts'

const parallelUploads = 8
const hashesPerQuestion = 4_096

/** Sends what the node lacks; gives the number of bytes sent. */
export async function uploadSnapshot(
  snapshot: Snapshot,
  client: Client,
  line: LiveLine,
): Promise<number> {
  const missing = await missingChunks([...snapshot.chunks.keys()], client)
  const lengthOf = (hash: Hash): number => {
    const place = snapshot.chunks.get(hash)!
    return place.kind === 'file' ? place.bytes : place.content.length
  }
  const total = missing.reduce((sum, hash) => sum + lengthOf(hash), 0)
  let sent = 0
  const loads = bundled(missing, lengthOf)
  const worker = async (): Promise<void> => {
    for (let load = loads.pop(); load !== undefined; load = loads.pop()) {
      await sendChunks(load, snapshot, client)
      for (const hash of load) sent += lengthOf(hash)
      line.show(transferText('sending', sent, total))
    }
  }
  await Promise.all(Array.from({ length: parallelUploads }, worker))
  line.clear()
  return sent
}

/** Large chunks alone, small ones many at a time. */
function bundled(hashes: readonly Hash[], lengthOf: (hash: Hash) => number): Hash[][] {
  const loads: Hash[][] = []
  let [load, room]: [Hash[], number] = [[], 0]
  for (const hash of hashes) {
    const length = lengthOf(hash)
    if (length > bundledBytesMax) {
      loads.push([hash])
      continue
    }
    // Each chunk has a head of less than 16 bytes.
    room -= length + 16
    if (room < 0 || load.length === bundleChunksMax) {
      load = []
      loads.push(load)
      room = bundleBytesMax - length - 16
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
      // A node that still runs an older version takes them one by one.
      if (!(error instanceof CommandFailure) || error.code !== 'not_found') throw error
    }
  }
  for (const hash of load) await client.put(`/v1/chunks/${hash}`, await readAgain(hash, snapshot))
}

async function missingChunks(hashes: readonly Hash[], client: Client): Promise<Hash[]> {
  const missing: Hash[] = []
  for (let at = 0; at < hashes.length; at += hashesPerQuestion) {
    const asked = hashes.slice(at, at + hashesPerQuestion)
    const answer = await client.post<{ missing: Hash[] }>('/v1/chunks/missing', { hashes: asked })
    const known = new Set(asked)
    missing.push(...answer.missing.filter((hash) => known.has(hash)))
  }
  return missing
}

async function readAgain(hash: Hash, snapshot: Snapshot): Promise<Uint8Array> {
  const place = snapshot.chunks.get(hash)!
  if (place.kind === 'memory') return place.content
  const handle = await open(place.path, 'r')
  try {
    const content = Buffer.allocUnsafe(place.bytes)
    await readFully(handle, content, place.start, place.path)
    if (sha256Hex(content) !== hash) throw changed(place.path)
    return content
  } finally {
    await handle.close()
  }
}
