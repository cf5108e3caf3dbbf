// Provides the image of a tranche. Its files are fetched only if the cache lacks the unpacked image.

import { localImagePath, type Image } from '../../../protocol/rules/jobs/data/data-list.ts'
import type { Manifest } from '../../../protocol/rules/jobs/manifest.ts'
import { sourceErrorText } from '../../data/download.ts'
import { prepareImage, type ImageFile, type ImageRequest } from '../../data/image.ts'
import { DataError } from '../../data/interface.ts'
import { hasPreface } from '../foreign-scripts/variables.ts'
import type { CachedFiles, PendingFile } from './cached-files.ts'
import type { DataDirectory, Mounts } from './data-directory.ts'
import { resolveDataset } from './datasets.ts'
import { invalidList } from './input-trees.ts'
import { verifiedReference } from './pulled-image.ts'
import { SourcesFailed, type Staging } from './staging.ts'

type ImageStaging = Staging & { readonly files: CachedFiles; readonly directory: DataDirectory }

export const imageLabel = 'the image'
/** Number of layers that are fetched concurrently. */
const concurrency = 4

/** @throws SourcesFailed, StagingError, and DataError if this host or the home is the cause */
export async function stageImage(
  staging: ImageStaging,
  image: Image,
  submitted: Manifest,
): Promise<Pick<Mounts, 'image' | 'imageReference'>> {
  const { data, document, tranche, transfers, signal } = staging
  const support = await data.imageSupport()
  if (support.runtime === undefined) throw new DataError('unavailable', support.reason)
  if (support.runtime === 'kubelet') {
    const verified = verifiedReference(staging, image, staging.directory.root)
    return { imageReference: await verified.catch((error: unknown) => failSource(staging, error)) }
  }
  const { script, seen_at: seenAt } = document
  const job = { script, hasPreface: hasPreface(document), seenAt }
  const { runtime } = support
  const input = await inputOf(staging, image, submitted)
  try {
    const request = { cache: data.cache, owner: tranche.id, runtime, signal, job, input }
    return { image: await prepareImage(request) }
  } catch (error) {
    const isBad = error instanceof DataError && error.code === 'bad_image'
    throw isBad ? new SourcesFailed([{ detail: error.message }]) : error
  } finally {
    transfers.setUnpacking(false)
  }
}

async function inputOf(
  staging: ImageStaging,
  image: Image,
  submitted: Manifest,
): Promise<ImageRequest['input']> {
  const { site, files, data, tranche } = staging
  const asFailedSource = (error: unknown): never => failSource(staging, error)
  const remote: CachedFiles['source'] = (source, ticket) => {
    const file = files.source(source, ticket)
    return { ...file, fetch: () => file.fetch().catch(asFailedSource) }
  }
  if (image.kind === 'dataset') {
    const access = { datasets: data.config().datasets, site, home: tranche.home }
    const { path } = await resolveDataset(access, image).catch(asFailedSource)
    return { kind: 'dataset', path }
  }
  if (image.kind === 'file') {
    const found = submitted.files.find(({ path }) => path === localImagePath)
    if (!found) throw invalidList(`the inputs do not contain ${localImagePath}`)
    const [file] = imageFiles(staging, [files.local(found)])
    return { kind: 'file', file: file!, offset: image.offset }
  }
  if (image.kind === 'url') {
    const { tickets } = data
    const ticket = tickets[image.file.media_type ? 'forBlob' : 'forSource'](tranche, image.file)
    const [file] = imageFiles(staging, [remote(image.file, ticket)])
    return { kind: 'file', file: file!, offset: image.offset }
  }
  const platform = image.platforms.find(({ arch }) => arch === data.architecture())
  if (!platform) throw invalidList(`the image has no variant for ${data.architecture()}`)
  const blobs = [platform.config, ...platform.layers]
  const pending = blobs.map((blob) => remote(blob, data.tickets.forBlob(tranche, blob)))
  const [config, ...layers] = imageFiles(staging, pending).map((file, at) => ({
    ...file,
    sha256: blobs[at]!.sha256,
    mediaType: blobs[at]!.media_type,
  }))
  return { kind: 'registry', config: config!, layers }
}

function failSource({ site }: Staging, error: unknown): never {
  if (!(error instanceof DataError) || error.code === 'cache_full') throw error
  throw new SourcesFailed([{ detail: sourceErrorText(error, { path: imageLabel, site }) }])
}

/** Limits the concurrency of the fetches. Unpacking starts when the last one has finished. */
function imageFiles({ transfers }: Staging, pending: readonly PendingFile[]): ImageFile[] {
  const queues: Promise<unknown>[] = []
  let left = pending.length
  return pending.map((file, at) => ({
    name: file.name,
    sizeBytes: file.sizeBytes,
    async fetch() {
      file.announce()
      const fetched = Promise.resolve(queues[at % concurrency]).then(() => file.fetch())
      queues[at % concurrency] = fetched
      const path = await fetched
      if (--left === 0) transfers.setUnpacking(true)
      return path
    },
  }))
}
