// Packs a layer and uploads its archive to the daemon, as a stream without a temporary file. The
// archive of unchanged files has the same bytes each time, so hosts find the layer in their caches.
//
// Only the hashes of an archive are cached on this machine. If the daemon no longer has its chunks,
// the layer is packed again. The changes since earlier versions are packed with it [ROOT-6].

import { once } from 'node:events'
import { lstatSync } from 'node:fs'
import { dirname } from 'node:path'
import { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { compress, inChunks } from '../../../node/packing/archive-stream.ts'
import { binaryNeeds, readElf, type BinaryNeeds } from '../../../node/packing/elf.ts'
import { isQuiet } from '../../../node/packing/file-version.ts'
import { openUploadWindow } from '../../../node/web/upload-window.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { Hash } from '../../../protocol/base/ids.ts'
import { formatBytes } from '../../../protocol/base/units.ts'
import { contentIdOf } from '../../../protocol/rules/jobs/data/cache-name.ts'
import type { Context } from '../../base/command.ts'
import { failure, messageOf } from '../../base/failure.ts'
import type { LiveLine } from '../../base/progress.ts'
import { inputChangedError } from '../inputs.ts'
import { missingChunks } from '../upload.ts'
import { lockCacheFile, readCacheFile, writeCacheFile } from './file-hashes.ts'
import { openHistory } from './layer-history.ts'
import type { ListedLayer } from './list-layer.ts'

export interface Uploaded {
  readonly chunks: readonly Hash[]
  readonly sizeBytes: number
}

interface PackedChanges {
  readonly base: string
  readonly changed: Uploaded
  readonly deleted?: Uploaded
}

export interface PackedLayer extends Uploaded, BinaryNeeds {
  /** Absent if the layer has no history. */
  readonly changes?: readonly PackedChanges[]
}

const concurrentUploads = 4
/** Has exact times, so that an index stays newer than its data. */
const format = [
  '--format=posix',
  '--pax-option=exthdr.name=%d/pax/%f,delete=atime,delete=ctime',
  '--blocking-factor=2048',
]

/** Returns the archive from an earlier submission, which the daemon may no longer have. */
export function knownArchive({ terminal }: Context, layer: ListedLayer) {
  return readCacheFile<PackedLayer>(terminal, `archive ${layer.key}`)
}

/** @throws CommandFailure `inputs_changed`, `bad_inputs`, and those of the upload */
export async function uploadLayer(
  context: Context,
  layer: ListedLayer,
  line: LiveLine,
): Promise<PackedLayer> {
  const { terminal } = context
  const known = await storedArchive(context, layer)
  if (known) return known
  const mayCache = isQuiet(layer.changedEpochMs, terminal.nowEpochMs())
  // A workflow manager submits many jobs at once, of which one packs the layer for all.
  line.show(`packing ${layer.label}`)
  const release = mayCache ? await lockCacheFile(terminal, `archive ${layer.key}`) : undefined
  try {
    const packedMeanwhile = await storedArchive(context, layer)
    if (packedMeanwhile) return packedMeanwhile
    const packed = {
      ...(await packWithChanges(context, layer, line)),
      ...binaryNeeds(layer.binaries.map(readElf)),
    }
    if (mayCache) writeCacheFile(terminal, `archive ${layer.key}`, packed)
    return packed
  } finally {
    release?.()
    line.clear()
  }
}

async function storedArchive(context: Context, layer: ListedLayer) {
  const known = knownArchive(context, layer)
  if (!known) return undefined
  const files = [known, ...(known.changes ?? []).flatMap((one) => [one.changed, one.deleted])]
  const hashes = new Set(files.flatMap((file) => file?.chunks ?? []))
  const { missing } = await missingChunks([...hashes], context.client())
  return missing.length === 0 ? known : undefined
}

async function packWithChanges(
  context: Context,
  layer: ListedLayer,
  line: LiveLine,
): Promise<PackedLayer> {
  const history = await openHistory(context.terminal, layer)
  const archive = await pack(context, layer, line)
  if (!history) return archive
  const id = contentIdOf({ ...archive, executable: 0 })
  const changes: PackedChanges[] = []
  for (const { base, names, deleted } of history.changesUpTo(id)) {
    const list = deleted.length > 0 && Readable.from([Buffer.from(deleted.join('\0'))])
    changes.push({
      base,
      changed: await pack(context, { ...layer, names }, line),
      ...(list && { deleted: await uploadStream(context, list, () => undefined) }),
    })
  }
  return (await history.record(id)) ? { ...archive, changes } : archive
}

async function pack(context: Context, layer: ListedLayer, line: LiveLine): Promise<Uploaded> {
  const options = ['--owner=0', '--group=0', '--numeric-owner', '--no-recursion']
  // [HOST-18] With this option, tar cannot open the files of other users.
  if (layer.isOwned && process.platform === 'linux') options.push('--atime-preserve=system')
  // Loaded here, because most submissions pack nothing.
  const { spawn } = process.getBuiltinModule('node:child_process')
  const tar = spawn('tar', ['-c', ...format, '-f', '-', ...options, '--null', '-T', '-'], {
    cwd: dirname(layer.path),
    signal: context.signal,
    env: { PATH: '/usr/bin:/bin', LC_ALL: 'C' },
  })
  const ended = Promise.all([once(tar, 'close') as Promise<[number | null]>, text(tar.stderr)])
  ended.catch(() => undefined)
  // If tar fails, its exit code says why.
  tar.stdin.on('error', () => undefined).end(layer.names.map((name) => `${name}\0`).join(''))
  let readBytes = 0
  tar.stdout.on('data', ({ length }: Buffer) =>
    context.terminal.onTransfer?.('packing', (readBytes += length), layer.sizeBytes),
  )
  const archive = await uploadStream(context, compress(tar.stdout), (sizeBytes) =>
    line.show(`packing ${layer.label}  ${formatBytes(sizeBytes)}`),
  ).finally(() => {
    if (!tar.stdout.readableEnded) tar.kill()
    line.clear()
  })
  context.signal?.throwIfAborted()
  const [[code], errors] = await ended.catch((error: unknown) => {
    throw failure('bad_inputs', `cannot pack ${layer.path}: ${messageOf(error)}; install tar`)
  })
  if (code === 0) return archive
  if (code === 1 || layer.names.some((name) => isGone(layer, name)))
    throw inputChangedError(layer.path)
  throw failure('bad_inputs', `cannot pack ${layer.path}: ${errors.trim().split('\n', 1)[0]}`)
}

async function uploadStream(
  context: Context,
  blocks: AsyncIterable<Buffer>,
  onProgress: (sizeBytes: number) => void,
): Promise<Uploaded> {
  const client = context.client()
  const [chunks, uploads]: [Hash[], Promise<void>[]] = [[], []]
  let sizeBytes = 0
  const inWindow = openUploadWindow(concurrentUploads, (ms) => context.terminal.sleep(ms))
  const upload = async (hash: Hash, content: Buffer): Promise<void> => {
    const { missing } = await missingChunks([hash], client)
    if (missing.length > 0) await client.call('PUT /v1/chunks/:hash', { hash, body: content })
  }
  for await (const content of inChunks(blocks)) {
    const hash = sha256Hex(content)
    chunks.push(hash)
    sizeBytes += content.length
    uploads.push(inWindow(() => upload(hash, content)))
    uploads.at(-1)!.catch(() => undefined)
    if (uploads.length >= concurrentUploads) await uploads.shift()
    onProgress(sizeBytes)
  }
  await Promise.all(uploads)
  return { chunks, sizeBytes }
}

function isGone({ path }: ListedLayer, name: string): boolean {
  return !lstatSync(`${dirname(path)}/${name}`, { throwIfNoEntry: false })
}
