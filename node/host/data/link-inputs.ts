// Fills the data directory of a tranche with its sources, data sets and read-only local files, and
// prepares its image [DATA-11].
//
// [DATA-6] A failed source of one task does not stop the others, so that the home learns of all
// failures together and the remaining tasks find their files in the cache.

import { setMaxListeners } from 'node:events'
import { localImagePath, type Image } from '../../../protocol/rules/jobs/data/data-list.ts'
import type { Manifest } from '../../../protocol/rules/jobs/manifest.ts'
import { sourceErrorText } from '../../data/download.ts'
import { prepareImage, type ImageInput } from '../../data/image.ts'
import { DataError } from '../../data/interface.ts'
import type { TaskImage } from '../../scheduler/driver.ts'
import { inParallel } from '../../staging/parallel.ts'
import { hasPreface } from '../foreign-scripts/variables.ts'
import { openCachedFiles, type CachedFiles } from './cached-files.ts'
import { DataDirectory } from './data-directory.ts'
import { resolveDataset } from './datasets.ts'
import { invalidList } from './input-trees.ts'
import type { LinkedInput } from './select-inputs.ts'
import { SourcesFailed, type SourceFailure, type Staging } from './staging.ts'

export interface LinkRequest {
  readonly linked: readonly LinkedInput[]
  readonly image: Image | undefined
  /** The tree that contains a local image. */
  readonly submitted: Manifest
}

interface Linking extends Staging {
  readonly directory: DataDirectory
  readonly files: CachedFiles
  /** The directories that tasks must be able to read. */
  readonly readOnly: Set<string>
}

/** Obtains one input. */
interface Step {
  /** The name of the input in messages. */
  readonly label: string
  readonly task?: number | undefined
  /** A file that comes from the home is never a failed source. */
  readonly isLocal: boolean
  run(): Promise<unknown>
}

/** Number of files that one tranche fetches concurrently. */
const concurrency = 6
/** A server that is down would otherwise cost the retries of every file. */
const unavailableMax = concurrency
const imageLabel = 'the image'

/** @throws SourcesFailed, DataError `cache_full` and `unavailable`, StagingError */
export async function linkInputs(given: Staging, request: LinkRequest): Promise<DataDirectory> {
  const failed = new AbortController()
  const staging = { ...given, signal: AbortSignal.any([given.signal, failed.signal]) }
  setMaxListeners(0, staging.signal)
  const directory = new DataDirectory(staging.data.jobsDirectory, staging.tranche)
  await directory.create(staging.account)
  const readOnly = new Set(request.linked.length > 0 ? [directory.root] : [])
  const linking = { ...staging, directory, files: openCachedFiles(staging), readOnly }
  // Data sets need no transfer, so their errors are found first.
  const [datasets, files] = [true, false].map((isDataset) =>
    request.linked
      .filter(({ kind }) => (kind === 'dataset') === isDataset)
      .map((input) => linkStep(linking, input)),
  )
  const plan = request.image && planImage(linking, request.image, request.submitted)
  await runSteps(linking, [...datasets!, ...(plan?.steps ?? []), ...files!], failed)
  const image = plan && (await unpackImage(linking, await plan.input()))
  await directory.writeMounts({ readOnly: [...readOnly], ...(image && { image }) })
  return directory
}

async function runSteps(
  { site, signal }: Linking,
  steps: readonly Step[],
  failed: AbortController,
): Promise<void> {
  const failures: SourceFailure[] = []
  let unavailable = 0
  await inParallel(steps, concurrency, async ({ label, task, isLocal, run }) => {
    signal.throwIfAborted()
    try {
      await run()
    } catch (error) {
      signal.throwIfAborted()
      if (!(error instanceof DataError)) return failed.abort(error)
      const detail = sourceErrorText(error, { path: label, site })
      if (isLocal || error.code === 'cache_full') {
        return failed.abort(new DataError(error.code, detail))
      }
      failures.push({ ...(task !== undefined && { task }), detail })
      if (error.code === 'unavailable') unavailable++
      if (task === undefined || unavailable >= unavailableMax) {
        failed.abort(new SourcesFailed(failures))
      }
    }
  })
  signal.throwIfAborted()
  if (failures.length > 0) throw new SourcesFailed(failures)
}

function linkStep(linking: Linking, input: LinkedInput): Step {
  const { directory, files, data, tranche } = linking
  const step = { label: input.path, task: input.task, isLocal: input.kind === 'shared' }
  if (input.kind === 'dataset') {
    return { ...step, run: async () => directory.addLink(input, await datasetPath(linking, input)) }
  }
  const pending =
    input.kind === 'shared'
      ? files.local(input.file)
      : files.source(input, () => data.tickets.forSource(tranche, input))
  return { ...step, run: async () => directory.addFile(input, (await pending()).path) }
}

async function datasetPath(
  { data, site, tranche, readOnly }: Linking,
  part: { readonly name: string; readonly subpath: string },
): Promise<string> {
  const access = { datasets: data.config().datasets, site, home: tranche.home }
  const { root, path } = await resolveDataset(access, part)
  readOnly.add(root)
  return path
}

/** Returns the steps that fetch an image, and a function that lists its files afterward. */
function planImage(
  linking: Linking,
  image: Image,
  submitted: Manifest,
): { readonly steps: readonly Step[]; input(): Promise<ImageInput> } {
  const { files, data, tranche } = linking
  const stepOf = (run: Step['run']): Step => ({
    label: imageLabel,
    isLocal: image.kind === 'file',
    run,
  })
  if (image.kind === 'dataset') {
    const path = (): Promise<string> => datasetPath(linking, image)
    return { steps: [stepOf(path)], input: async () => ({ kind: 'dataset', path: await path() }) }
  }
  if (image.kind === 'file') {
    const found = submitted.files.find(({ path }) => path === localImagePath)
    if (!found) throw invalidList(`the inputs do not contain ${localImagePath}`)
    const file = files.local(found)
    const { offset } = image
    return { steps: [stepOf(file)], input: async () => ({ kind: 'file', file: await file(), offset }) }
  }
  const platform = image.platforms.find(({ arch }) => arch === data.architecture())
  if (!platform) throw invalidList(`the image has no variant for ${data.architecture()}`)
  const blobs = [platform.config, ...platform.layers].map((blob) => ({
    mediaType: blob.media_type,
    fetch: files.source(blob, () => data.tickets.forBlob(tranche, blob)),
  }))
  return {
    steps: blobs.map(({ fetch }) => stepOf(fetch)),
    async input() {
      const [config, ...layers] = await Promise.all(
        blobs.map(async ({ mediaType, fetch }) => ({ ...(await fetch()), mediaType })),
      )
      return { kind: 'registry', config: config!, layers }
    },
  }
}

async function unpackImage(linking: Linking, input: ImageInput): Promise<TaskImage> {
  const { data, document, tranche, transfers, signal } = linking
  const support = await data.imageSupport()
  if (support.runtime === undefined) throw new DataError('unavailable', support.reason)
  const { script, seen_at: seenAt } = document
  const job = { script, hasPreface: hasPreface(document), ...(seenAt !== undefined && { seenAt }) }
  const { runtime } = support
  transfers.setUnpacking(true)
  try {
    return await prepareImage({ cache: data.cache, owner: tranche.id, runtime, signal, job, input })
  } catch (error) {
    const isBad = error instanceof DataError && error.code === 'bad_image'
    throw isBad ? new SourcesFailed([{ detail: error.message }]) : error
  } finally {
    transfers.setUnpacking(false)
  }
}
