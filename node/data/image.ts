// Prepares the image of a job for its tasks: unpacks it once into the cache [IMAGE-2], or uses it in
// place in a data set, and verifies that it can run the job's script.
//
// A cache entry contains the root file system and the image's variables. The cache makes it
// accessible to tasks only when it is complete, under a name that cannot be guessed.

import { mkdir, readFile, rename, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { imageCacheName } from '../../protocol/rules/jobs/data/cache-name.ts'
import type { TaskImage } from '../scheduler/driver.ts'
import { run } from '../scheduler/processes/exec.ts'
import { missingInImage, type ImageJob } from './image-check.ts'
import { DataError, type DataCache } from './interface.ts'
import { SpaceExceeded } from './unpack-sandbox.ts'
import { compressionOf, rootName, unpack, type Archive } from './unpack.ts'

export interface ImageFile {
  /** The name of the file's cache entry [DATA-10], from which that of the image is derived. */
  readonly name: string
  readonly sizeBytes: number
  readonly sha256?: string | undefined
  /** Returns the file's path. Not called if the image is in the cache. */
  fetch(signal: AbortSignal): Promise<string>
}

type PackedImage =
  | {
      readonly kind: 'registry'
      readonly config: ImageFile
      readonly layers: readonly (ImageFile & { readonly mediaType: string })[]
    }
  | { readonly kind: 'file'; readonly file: ImageFile; readonly offset: number }

export interface ImageRequest {
  readonly cache: DataCache
  /** See `CacheRequest`. */
  readonly owner?: string | undefined
  readonly runtime: TaskImage['runtime']
  readonly job: ImageJob
  /** The path of a data set image must be a real path inside the data set. */
  readonly input: PackedImage | { readonly kind: 'dataset'; readonly path: string }
  readonly signal: AbortSignal
}

type Unpacked = Pick<TaskImage, 'root' | 'environment'>

const environmentName = 'environment.json'
/** Images typically expand to three times their size. */
const growthFactor = 4
const reservedBytesMin = 16 * 1024 * 1024

/** @throws DataError `bad_image`, `cache_full`, `unavailable`, and the errors of `fetch` */
export async function prepareImage(request: ImageRequest): Promise<TaskImage> {
  const { input, runtime, job } = request
  const unpacked =
    input.kind === 'dataset' ? { root: input.path, environment: {} } : await acquire(request, input)
  const missing = await missingInImage(unpacked, job)
  if (missing !== undefined) throw new DataError('bad_image', missing)
  return { runtime, ...unpacked }
}

/**
 * The unpacked size is unknown, and a reservation evicts other entries. The reservation therefore
 * starts with an estimate, and grows until the image fits or the cache has no more space.
 */
async function acquire(request: ImageRequest, input: PackedImage): Promise<Unpacked> {
  const { cache, owner, signal } = request
  const files = input.kind === 'file' ? [input.file] : [input.config, ...input.layers]
  const format =
    input.kind === 'file' ? input.offset : input.layers.map((one) => compressionOf(one.mediaType))
  const name = imageCacheName([JSON.stringify(format), ...files.map((file) => file.name)])
  const packedBytes = files.reduce((sum, file) => sum + file.sizeBytes, 0)
  let archive: Archive | undefined
  const availableBytes = (): number => {
    const { bytesMax, bytesInUse } = cache.usage()
    return Math.max(0, bytesMax - bytesInUse - (archive ? 0 : packedBytes))
  }
  let sizeBytes = Math.min(availableBytes(), reservedBytesMin + growthFactor * packedBytes)
  for (;;) {
    const bytesMax = sizeBytes
    try {
      const { path } = await cache.acquire({
        name,
        sizeBytes,
        owner,
        signal,
        async fill(directory, stop) {
          const fetched = (archive ??= await fetchArchive(input, stop))
          await withWorkDirectory(directory, async (work) => {
            const environment = await unpack(fetched, { directory: work, bytesMax, signal: stop })
            await rename(join(work, rootName), join(directory, rootName))
            await writeFile(join(directory, environmentName), JSON.stringify(environment), {
              mode: 0o600,
            })
          })
        },
      })
      const stored = await readFile(join(path, environmentName), 'utf8')
      const environment = JSON.parse(stored) as Unpacked['environment']
      return { root: join(path, rootName), environment }
    } catch (error) {
      sizeBytes = Math.min(availableBytes(), reservedBytesMin + growthFactor * sizeBytes)
      if (!(error instanceof SpaceExceeded) || sizeBytes <= bytesMax) throw error
    }
  }
}

async function fetchArchive(input: PackedImage, signal: AbortSignal): Promise<Archive> {
  if (input.kind === 'file') {
    return { kind: 'file', path: await input.file.fetch(signal), offset: input.offset }
  }
  const [config, ...paths] = await Promise.all(
    [input.config, ...input.layers].map((file) => file.fetch(signal)),
  )
  const layers = input.layers.map((layer, at) => ({ ...layer, path: paths[at]! }))
  return { kind: 'registry', config: config!, layers }
}

/** Recreates `directory`, and calls `use` with a temporary directory inside it. */
export async function withWorkDirectory(
  directory: string,
  use: (work: string) => Promise<void>,
): Promise<void> {
  const work = join(directory, 'work')
  await removeTree(directory)
  await mkdir(work, { recursive: true, mode: 0o700 })
  try {
    await use(work)
  } finally {
    await removeTree(work)
  }
}

/** Removes a tree that may have inaccessible directories, or paths beyond PATH_MAX. */
async function removeTree(path: string): Promise<void> {
  const script = '[ ! -e "$1" ] || rm -rf "$1" || { chmod -R u+rwx "$1"; rm -rf "$1"; }'
  const { code } = await run(['sh', '-c', `{ ${script}; } 2>/dev/null`, 'sh', path], {
    timeoutMs: 30 * 60_000,
  })
  if (code !== 0) throw new DataError('unavailable', 'cannot remove a partly unpacked image')
}
