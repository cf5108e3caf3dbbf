// Unpacks the layers or the file of an untrusted image into a directory, and prepares it for tasks
// [IMAGE-2].
//
// Invariants: only sandboxed programs parse the archives, and no program of the image runs. The
// daemon follows no symbolic link of the image. The result is readable by all accounts, writable
// only by the daemon's, and has no setuid bits.

import { createReadStream, createWriteStream } from 'node:fs'
import { chmod, lstat, mkdir, readFile, stat, unlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { createZstdDecompress } from 'node:zlib'
import { run, type RunResult } from '../scheduler/processes/exec.ts'
import { hostFiles } from '../scheduler/processes/image-mounts.ts'
import { codeOf, ignoreAbsent } from '../system/failure.ts'
import { createSha256 } from '../system/sha256.ts'
import { DataError } from './interface.ts'
import {
  diskUsage,
  findProgram,
  lastLine,
  runUnpacker,
  SpaceExceeded,
  type UnpackSpace,
} from './unpack-sandbox.ts'

interface Layer {
  readonly path: string
  readonly mediaType: string
  readonly sha256?: string | undefined
}

export type Archive =
  | {
      readonly kind: 'registry'
      readonly config: string
      readonly layers: readonly Layer[]
    }
  | { readonly kind: 'file'; readonly path: string; readonly offset: number }

/** The name of the root file system in the directory of `UnpackSpace`. */
export const rootName = 'root'

const blockBytes = 1024 * 1024
const configBytesMax = 4 * 1024 * 1024
const environmentBytesMax = 64 * 1024
const layerType = 'application/vnd.oci.image.layer.v1.tar'
const mountDirectories = ['dev', 'proc', 'sys', 'tmp', 'etc', 'gridnode', 'gridnode/task']

/**
 * Unpacks the archive and returns the image's variables.
 *
 * @throws SpaceExceeded; DataError `bad_image`, `unavailable`
 */
export async function unpack(
  archive: Archive,
  space: UnpackSpace,
): Promise<Record<string, string>> {
  const environment = archive.kind === 'registry' ? await readEnvironment(archive.config) : {}
  if (archive.kind === 'registry') await unpackLayers(archive, space)
  else await unpackFile(archive, space)
  const root = join(space.directory, rootName)
  if (!(await entryAt(root))?.isDirectory()) throw badImage('it has no root directory')
  await finishTree(space)
  await createMountPoints(root)
  return environment
}

/**
 * Unpacks the archive of a job's layer [ROOT-4] into the directory of `space`.
 *
 * @throws SpaceExceeded; DataError `bad_image`, `unavailable`
 */
export async function unpackTar(path: string, space: UnpackSpace): Promise<void> {
  const [tar, root] = [join(space.directory, 'layer.tar'), join(space.directory, rootName)]
  await decompress({ path, tar }, space)
  await mkdir(root)
  const argv = ['tar', '-x', '--no-same-owner', '-p', '-f', '/layer.tar']
  const inRoot = { ...space, directory: root }
  requireSuccess('tar', await runUnpacker(argv, new Map([['/layer.tar', tar]]), inRoot))
  await unlink(tar)
  await finishTree(space)
}

async function finishTree(space: UnpackSpace): Promise<void> {
  const modes = ['chmod', '-R', 'u+rwX,go+rX,go-w,a-st', rootName]
  requireSuccess('chmod', await runUnpacker(modes, new Map(), space))
  const bytes = await diskUsage(join(space.directory, rootName), space.signal)
  if (bytes > space.bytesMax) throw new SpaceExceeded()
}

/** Returns the compression of a layer's media type, for both OCI and Docker types. */
export function compressionOf(mediaType: string): '' | 'gzip' | 'zstd' {
  const match =
    /^application\/vnd\.(?:oci\.image\.layer\.(?:nondistributable\.)?v1|docker\.image\.rootfs\.(?:foreign\.)?diff)\.tar(?:[+.](gzip|zstd))?$/.exec(
      mediaType,
    )
  if (!match) throw badImage(`layers of type ${lastLine(mediaType)} are not supported`)
  return match[1] === 'gzip' ? 'gzip' : match[1] === 'zstd' ? 'zstd' : ''
}

/** Writes an OCI layout with its own manifest, so that the unpacker gets only types that it knows. */
async function unpackLayers(
  { config, layers }: Extract<Archive, { kind: 'registry' }>,
  space: UnpackSpace,
): Promise<void> {
  const inputs = new Map<string, string>()
  const describe = async (path: string, mediaType: string, sha256?: string) => {
    const hex = sha256 ?? (await digestOf(path, space.signal))
    inputs.set(`/layout/blobs/sha256/${hex}`, path)
    return { mediaType, digest: `sha256:${hex}`, size: (await stat(path)).size }
  }
  const write = async (name: string, value: unknown): Promise<string> => {
    await writeFile(join(space.directory, name), JSON.stringify(value))
    return join(space.directory, name)
  }
  const described = []
  let bytesLeft = space.bytesMax
  for (const [index, { path, mediaType, sha256 }] of layers.entries()) {
    const compression = compressionOf(mediaType)
    const tar = compression === 'zstd' ? join(space.directory, `layer-${index}.tar`) : path
    if (tar !== path)
      bytesLeft -= await decompress({ path, tar }, { ...space, bytesMax: bytesLeft })
    const type = compression === 'gzip' ? `${layerType}+gzip` : layerType
    described.push(await describe(tar, type, tar === path ? sha256 : undefined))
  }
  const manifestType = 'application/vnd.oci.image.manifest.v1+json'
  const manifest = await write('manifest.json', {
    schemaVersion: 2,
    mediaType: manifestType,
    config: await describe(config, 'application/vnd.oci.image.config.v1+json'),
    layers: described,
  })
  const annotations = { 'org.opencontainers.image.ref.name': 'image' }
  const manifests = [{ ...(await describe(manifest, manifestType)), annotations }]
  inputs.set('/layout/index.json', await write('index.json', { schemaVersion: 2, manifests }))
  inputs.set('/layout/oci-layout', await write('oci-layout', { imageLayoutVersion: '1.0.0' }))
  // Apptainer gets only this layout: it would run a guest's file that is a definition file.
  const argv = findProgram('umoci')
    ? ['umoci', 'raw', 'unpack', '--rootless', '--image', '/layout:image', rootName]
    : ['apptainer', '-s', 'build', '--disable-cache', '--sandbox', rootName, 'oci:/layout']
  requireSuccess(argv[0]!, await runUnpacker(argv, inputs, space))
}

async function digestOf(path: string, signal: AbortSignal): Promise<string> {
  const hash = createSha256()
  for await (const bytes of createReadStream(path, { signal })) hash.update(bytes as Buffer)
  return hash.hex()
}

/** Decompresses a zstd layer, which umoci cannot read before version 0.5. Returns its size. */
async function decompress(
  { path, tar }: { readonly path: string; readonly tar: string },
  { bytesMax, signal }: UnpackSpace,
): Promise<number> {
  let sizeBytes = 0
  async function* limited(chunks: AsyncIterable<Buffer>): AsyncIterable<Buffer> {
    for await (const chunk of chunks) {
      if ((sizeBytes += chunk.length) > bytesMax) throw new SpaceExceeded()
      yield chunk
    }
  }
  const input = createReadStream(path, { highWaterMark: blockBytes })
  const output = createWriteStream(tar, { highWaterMark: blockBytes })
  try {
    await pipeline(input, createZstdDecompress({ chunkSize: blockBytes }), limited, output, {
      signal,
    })
  } catch (error) {
    if (/^Z(STD)?_/.test(codeOf(error) ?? '')) throw badImage('a zstd layer is corrupt')
    throw error
  }
  return sizeBytes
}

async function unpackFile(
  { path, offset }: Extract<Archive, { kind: 'file' }>,
  space: UnpackSpace,
): Promise<void> {
  // Before version 4.4, unsquashfs has no option for an offset.
  const needsCopy = offset > 0 && !(await hasOffsetOption(space.signal))
  const file = needsCopy ? join(space.directory, 'image.sqsh') : path
  if (needsCopy) {
    const { signal } = space
    await pipeline(createReadStream(path, { start: offset }), createWriteStream(file), { signal })
  }
  const start = offset > 0 && !needsCopy ? ['-o', String(offset)] : []
  const argv = ['unsquashfs', '-no-progress', '-no-xattrs', ...start, '-d', rootName, '/image']
  const result = await runUnpacker(argv, new Map([['/image', file]]), space)
  // Exit code 2 reports entries that were skipped, such as device files.
  if (result.code !== 2) requireSuccess('unsquashfs', result)
}

async function hasOffsetOption(signal: AbortSignal): Promise<boolean> {
  const { stdout } = await run(['unsquashfs', '-version'], { timeoutMs: 30_000, signal })
  return !/ version 4\.[0-3]\b/.test(stdout)
}

async function readEnvironment(path: string): Promise<Record<string, string>> {
  if ((await stat(path)).size > configBytesMax) throw badImage('its configuration exceeds 4 MiB')
  const text = await readFile(path, 'utf8')
  let assignments: unknown
  try {
    assignments = (JSON.parse(text) as { config?: { Env?: unknown } }).config?.Env
  } catch {
    throw badImage('its configuration is not a JSON object')
  }
  const pairs = (Array.isArray(assignments) ? assignments : []).flatMap((one: unknown) => {
    const match = typeof one === 'string' ? /^([A-Za-z_]\w*)=([^\0]*)$/.exec(one) : null
    return match ? [[match[1]!, match[2]!] as const] : []
  })
  if (JSON.stringify(pairs).length > environmentBytesMax) {
    throw badImage('its variables exceed 64 KiB')
  }
  return Object.fromEntries(pairs)
}

/** Replaces entries of the wrong type. Parents come first, so no path contains a symbolic link. */
async function createMountPoints(root: string): Promise<void> {
  for (const path of mountDirectories.map((name) => join(root, name))) {
    const found = await entryAt(path)
    if (found?.isDirectory()) continue
    if (found) await unlink(path)
    await mkdir(path)
    await chmod(path, 0o755)
  }
  for (const path of hostFiles.map((name) => join(root, 'etc', name))) {
    const found = await entryAt(path)
    if (found?.isFile() || found?.isDirectory()) continue
    if (found) await unlink(path)
    await writeFile(path, '', { flag: 'wx' })
    await chmod(path, 0o644)
  }
}

function entryAt(path: string) {
  return lstat(path).catch(ignoreAbsent)
}

function requireSuccess(program: string, { code, stdout, stderr }: RunResult): void {
  if (code === 0) return
  const detail = `${program} exited with code ${code}: ${lastLine(stderr || stdout)}`
  // A program that was killed, for example for lack of memory, says nothing about the image.
  if (code > 128 && code < 255)
    throw new DataError('unavailable', `cannot unpack the image or layer: ${detail}`)
  throw badImage(detail)
}

function badImage(reason: string): DataError {
  return new DataError('bad_image', `cannot unpack the image or layer: ${reason}`)
}
