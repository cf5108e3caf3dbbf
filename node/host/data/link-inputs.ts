// Fills the data directory of a tranche with its sources, data sets and read-only local files, and
// prepares its image [DATA-11].
//
// [DATA-6] A failed source of one task does not stop the others, so that the home learns of all
// failures together and the remaining tasks find their files in the cache.

import { setMaxListeners } from 'node:events'
import type { Image } from '../../../protocol/rules/jobs/data/data-list.ts'
import type { Manifest } from '../../../protocol/rules/jobs/manifest.ts'
import { sourceErrorText } from '../../data/download.ts'
import { DataError } from '../../data/interface.ts'
import { inParallel } from '../../system/parallel.ts'
import { openCachedFiles, type CachedFiles } from './cached-files.ts'
import { DataDirectory, uncoveredPath, type Mounts } from './data-directory.ts'
import { resolveDataset } from './datasets.ts'
import { obtainFiles } from './obtain-files.ts'
import type { LinkedInput } from './select-inputs.ts'
import { imageLabel, stageImage } from './stage-image.ts'
import { stageRoots } from './stage-roots.ts'
import { SourcesFailed, type SourceFailure, type Staging } from './staging.ts'

interface LinkRequest {
  readonly linked: readonly LinkedInput[]
  readonly image: Image | undefined
  /** The tree that contains a local image, and the archives of layers. */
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
  /** Whether a DataError concerns this host or the home, rather than a source. */
  readonly isLocal: boolean
  run(): Promise<unknown>
}

/** Number of files that one tranche fetches concurrently. */
const concurrency = 6
/** A server that is down would otherwise cost the retries of every file. */
const unavailableMax = concurrency

/** @throws SourcesFailed, DataError `cache_full` and `unavailable`, StagingError */
export async function linkInputs(given: Staging, request: LinkRequest): Promise<DataDirectory> {
  const failed = new AbortController()
  const staging = { ...given, signal: AbortSignal.any([given.signal, failed.signal]) }
  setMaxListeners(0, staging.signal)
  const directory = new DataDirectory(staging.data.jobsDirectory, staging.tranche, staging.document)
  await directory.create(staging.account)
  const readOnly = new Set(request.linked.length > 0 ? [directory.root] : [])
  const linking = { ...staging, directory, files: openCachedFiles(staging), readOnly }
  // Data sets need no transfer, so their errors are found first.
  const [datasets, sources] = (['dataset', 'source'] as const).map((kind) =>
    request.linked.flatMap((input) => (input.kind === kind ? linkStep(linking, input) : [])),
  )
  const shared = request.linked.filter((input) => input.kind === 'shared')
  const sharedStep: Step = {
    label: 'the read-only inputs',
    isLocal: true,
    async run() {
      const files = new Set(shared.map(({ file }) => file))
      const paths = await obtainFiles(linking, [...files], { hasExactTimes: true })
      await inParallel(shared, concurrency, (one) => directory.addFile(one, paths.get(one.file)!))
    },
  }
  let image: Mounts | undefined
  const imageSteps = (request.image ? [request.image] : []).map((one): Step => ({
    label: imageLabel,
    isLocal: true,
    run: async () => (image = await stageImage(linking, one, request.submitted)),
  }))
  let roots: Mounts | undefined
  const rootsStep: Step = {
    label: 'the software and files of the job',
    isLocal: true,
    run: async () => (roots = await stageRoots(linking, request.submitted)),
  }
  await runSteps(linking, [...datasets!, ...imageSteps, rootsStep, sharedStep, ...sources!], failed)
  if (directory.isCovered && readOnly.delete(directory.root)) {
    const inputs = { kind: 'layer', source: directory.root, path: uncoveredPath } as const
    roots = { ...roots, roots: [...(roots?.roots ?? []), inputs] }
  }
  await directory.writeMounts({ readOnly: [...readOnly], ...image, ...roots })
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

function linkStep(linking: Linking, input: Exclude<LinkedInput, { kind: 'shared' }>): Step {
  const { directory, files, data, tranche } = linking
  const step = { label: input.path, task: input.task, isLocal: false }
  if (input.kind === 'dataset') {
    return { ...step, run: async () => directory.addLink(input, await datasetPath(linking, input)) }
  }
  const pending = files.source(input, data.tickets.forSource(tranche, input))
  pending.announce()
  return { ...step, run: async () => directory.addFile(input, await pending.fetch()) }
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
