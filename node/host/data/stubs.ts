// [SUPPLY-2] Replaces the offered and private inputs of a tree by empty files, and lists them for the
// recorder. Pure.

import { defersOffered } from '../../../protocol/rules/jobs/data/lookups.ts'
import { isStub, modeOf } from '../../../protocol/rules/jobs/file-attributes.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import type { Manifest, ManifestFile } from '../../../protocol/rules/jobs/manifest.ts'
import { hasContent } from '../../../protocol/rules/jobs/results.ts'
import { isRootPath } from '../../../protocol/rules/jobs/roots.ts'
import { isOutsideInput } from '../../staging/collect-outside.ts'
import { StagingError } from '../../staging/staging-error.ts'
import { stubBit } from '../../staging/stubs.ts'
import type { TaskEnvironment } from '../environment/task-environment.ts'

/** These files are in `.gridnode`. The recorder's stubs.h and supply.h have their names and formats. */
export const [stubListName, wantedName, supplyName] = [
  'record-stubs',
  'record-wanted',
  'record-supply',
]

/** [SUPPLY-3] A task waits this long for a file, and longer for a large one. */
const [waitSecondsMin, bytesPerSecondMin] = [300, 2 ** 20]

interface Stub extends ManifestFile {
  readonly stubBytes?: number
}

/** @param isLocal the store has all chunks, so that only the private files need stubs */
export function withStubs(
  manifest: Manifest,
  { document, isLocal }: { readonly document: JobDocument; readonly isLocal: boolean },
): Manifest {
  if (!manifest.files.some(isStub)) return manifest
  // Only the recorder keeps a task from reading a stub.
  if (!defersOffered(document)) return { ...manifest, files: manifest.files.filter(hasContent) }
  const files = manifest.files.map((file): Stub => {
    const isOffered = file.offeredBy && !isLocal && isInTaskView(document, file.path)
    const stubBytes = file.withheldBytes ?? (isOffered ? file.sizeBytes : 0)
    if (!stubBytes) return file
    return { ...file, sizeBytes: 0, chunks: [], mode: modeOf(file) | stubBit, stubBytes }
  })
  return { ...manifest, files }
}

/** The host itself reads or moves the other entries of a tree. */
function isInTaskView(document: JobDocument, path: string): boolean {
  if (isRootPath(path)) return !isOutsideInput(document, path)
  return !path.startsWith('.gridnode-')
}

/**
 * Returns the files for `.gridnode`, by name.
 *
 * @throws PLACE_REFUSED if the task would have stubs, but no recorder
 */
export function stubFiles(
  { files }: { readonly files: readonly Stub[] },
  { recordsLookups }: Pick<TaskEnvironment, 'recordsLookups'>,
): [name: string, text: string][] {
  const stubs = files.filter(({ stubBytes }) => stubBytes)
  if (stubs.length === 0) return []
  if (!recordsLookups)
    throw new StagingError('PLACE_REFUSED', 'the inputs of the job need the recorder')
  const entries = stubs.map((stub) => {
    const { path, stubBytes = 0, withheldBytes, modifiedEpochUs = 0, modifiedExtraNs = 0 } = stub
    const waitSeconds = withheldBytes
      ? 0
      : waitSecondsMin + Math.floor(stubBytes / bytesPerSecondMin)
    const mode = (modeOf(stub) & ~stubBit).toString(8)
    const modifiedNs = BigInt(modifiedEpochUs) * 1_000n + BigInt(modifiedExtraNs)
    return `${waitSeconds} ${mode} ${stubBytes} ${modifiedNs} ${path}\0`
  })
  const isOffered = stubs.some(hasContent)
  // An NFS client would remember for a minute that the file of requests does not exist.
  return [
    [stubListName, entries.join('')],
    ...(isOffered ? [[wantedName, '\0'] as [string, string]] : []),
  ]
}
