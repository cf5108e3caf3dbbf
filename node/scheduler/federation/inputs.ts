// Uploads a task's directory to the other federation as a tree of input files.
//
// Invariant: symbolic links are never followed, so a job cannot name a file of this machine [FED-3].

import { open, readdir, readlink } from 'node:fs/promises'
import { join } from 'node:path'
import * as v from 'valibot'
import { encodeBundle } from '../../../protocol/api/chunk-bundle.ts'
import { routeRequest, type RouteRequest } from '../../../protocol/api/route-request.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { uploadChunks, type ChunkTarget } from '../../web/chunk-upload.ts'
import type { Submission, TaskRun } from '../driver.ts'
import type { Client } from './client.ts'
import { runName, runScript, taskDirectory, type Link } from './job.ts'
import { missingSchema, treeSchema } from './responses.ts'

interface TreeFile {
  readonly path: string
  readonly sizeBytes: number
  readonly executable: boolean
  readonly chunks: readonly string[]
}

interface Listing {
  readonly files: TreeFile[]
  readonly directories: string[]
  readonly links: Link[]
  /** The size of each chunk and a function that reads it again, by its hash. */
  readonly chunks: Map<string, { readonly sizeBytes: number; read(): Promise<Uint8Array> }>
}

/** Leaves most of the client's connections to polls and downloads. */
const concurrency = 4

/** Returns the tree hash. Chunks that the site already has are not sent again. */
export async function uploadInputs(
  client: Client,
  submission: Submission,
  { taskIndex, directory }: TaskRun,
  signal: AbortSignal,
): Promise<string> {
  const listing: Listing = { files: [], directories: [], links: [], chunks: new Map() }
  await list(listing, directory, '', signal)
  const { files, directories, links, chunks } = listing
  const script = Buffer.from(runScript(submission, taskIndex, links))
  const read = async (at: number) => script.subarray(at, at + limits.chunkBytes)
  const sizeBytes = script.length
  files.push({
    path: runName,
    sizeBytes,
    executable: false,
    chunks: await split(listing, sizeBytes, read),
  })
  await uploadChunks([...chunks.keys()], {
    target: chunkTarget(client, signal),
    sizeOf: (hash) => chunks.get(hash)!.sizeBytes,
    async read(hashes, send) {
      const contents: Uint8Array[] = []
      for (const hash of hashes) contents.push(await chunks.get(hash)!.read())
      await send(contents)
    },
    concurrency,
  })
  const call = routeRequest('POST /v1/trees', { body: { files, directories } })
  return (await client.json(call, treeSchema, signal)).treeHash
}

function chunkTarget(client: Client, signal: AbortSignal): ChunkTarget<Uint8Array> {
  const put = async (
    request: RouteRequest<'PUT /v1/chunks' | 'PUT /v1/chunks/:hash'>,
  ): Promise<void> => {
    await client.json(request, v.unknown(), signal)
  }
  return {
    findMissing: (hashes) =>
      client.json(
        routeRequest('POST /v1/chunks/missing', { body: { hashes } }),
        missingSchema,
        signal,
      ),
    put: (hash, body) => put(routeRequest('PUT /v1/chunks/:hash', { hash, body })),
    putBundle: (contents) => put(routeRequest('PUT /v1/chunks', { body: encodeBundle(contents) })),
  }
}

async function list(listing: Listing, root: string, path: string, signal: AbortSignal) {
  const entries = await readdir(join(root, path), { withFileTypes: true })
  if (entries.every((entry) => !entry.isFile() && !entry.isDirectory())) {
    listing.directories.push(join(taskDirectory, path))
  }
  for (const entry of entries) {
    signal.throwIfAborted()
    const child = join(path, entry.name)
    const local = join(root, child)
    if (entry.isDirectory()) await list(listing, root, child, signal)
    else if (entry.isSymbolicLink()) {
      listing.links.push({ path: child, target: await readlink(local) })
    } else if (entry.isFile()) {
      await using file = await open(local)
      const { size, mode } = await file.stat()
      listing.files.push({
        path: join(taskDirectory, child),
        sizeBytes: size,
        executable: (mode & 0o100) !== 0,
        chunks: await split(listing, size, (at) => readChunk(local, at, size)),
      })
    }
  }
}

async function split(
  { chunks }: Listing,
  sizeBytes: number,
  read: (at: number) => Promise<Uint8Array>,
): Promise<string[]> {
  const hashes: string[] = []
  for (let at = 0; at < sizeBytes; at += limits.chunkBytes) {
    const content = await read(at)
    const hash = sha256Hex(content)
    chunks.set(hash, { sizeBytes: content.length, read: () => read(at) })
    hashes.push(hash)
  }
  return hashes
}

async function readChunk(path: string, at: number, sizeBytes: number): Promise<Uint8Array> {
  await using file = await open(path)
  const buffer = Buffer.alloc(Math.min(limits.chunkBytes, sizeBytes - at))
  const { bytesRead } = await file.read(buffer, 0, buffer.length, at)
  if (bytesRead < buffer.length) throw new Error(`${path} was truncated while it was read`)
  return buffer
}
