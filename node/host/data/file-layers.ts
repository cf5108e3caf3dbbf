// [ROOT-7] Builds a layer from hard links to cached files and to the entries of its unpacked archive.
// It is in the tranche's data directory, so it takes no space and outlasts none of those entries.
//
// Invariant: the name of its directory states the number of its entries, so that a loss is noticed.

import { readdir } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import type { ManifestFile } from '../../../protocol/rules/jobs/manifest.ts'
import { layerFilesPath, type Layer } from '../../../protocol/rules/jobs/roots.ts'
import { isUnpackedIntact } from '../../data/cache-directory.ts'
import { DataError } from '../../data/interface.ts'
import { linkUnchanged } from '../../data/layer.ts'
import { quoted } from '../../staging/staging-error.ts'
import { codeOf, ignoreAbsent } from '../../system/failure.ts'
import { inParallel } from '../../system/parallel.ts'
import type { DataDirectory } from './data-directory.ts'
import { obtainFiles } from './obtain-files.ts'
import type { Staging } from './staging.ts'

interface LayerParts {
  readonly layer: Layer
  /** The result of `prepareLayer` for the archive. */
  readonly unpacked: string
  readonly files: readonly ManifestFile[]
}

const concurrency = 8
/** The counts in progress by directory, which the tasks of an array share. */
const counts = new Map<string, Promise<number>>()

/** Returns the path to mount. @throws DataError `cache_full` and `unavailable`, StagingError */
export async function linkLayer(
  staging: Staging & { readonly directory: DataDirectory },
  { layer, unpacked, files }: LayerParts,
): Promise<string> {
  const { directory, signal } = staging
  const cached = await obtainFiles(staging, files, { hasExactTimes: true, isMounted: true })
  const from = dirname(unpacked)
  const name = `${layer.archive}.${(await countEntries(from)) + files.length}`
  const to = directory.pathOf({ task: 'layers', path: name })
  const start = layerFilesPath(layer).length
  try {
    // The files come first, so that none is placed through a link of the archive.
    await inParallel(files, concurrency, async (file) => {
      signal.throwIfAborted()
      const path = name + file.path.slice(start)
      await directory.addFile({ task: 'layers', path }, cached.get(file)!)
    })
    await linkUnchanged({ from, to, deleted: new Set(), hasSourceTimes: true, signal }, '')
  } catch (error) {
    if (codeOf(error) !== 'ENOENT') throw error
  }
  if ((await isUnpackedIntact(from)) && (await isLayerIntact(to)))
    return join(to, basename(layer.path))
  throw new DataError('unavailable', `files of ${quoted(layer.path)} are missing in the cache`)
}

/** [STAGE-12] Returns false if the layer or image at `path` has lost files. */
export async function isLayerIntact(path: string): Promise<boolean> {
  const [top, expected] = /^.*?\.data\/\w{32}\/layers\/[0-9a-f]{64}\.(\d+)/s.exec(path) ?? []
  if (top === undefined) return isUnpackedIntact(path)
  const count = counts.get(top) ?? countEntries(top).finally(() => counts.delete(top))
  counts.set(top, count)
  return (await count) >= Number(expected)
}

async function countEntries(directory: string): Promise<number> {
  const entries = (await readdir(directory, { withFileTypes: true }).catch(ignoreAbsent)) ?? []
  let count = entries.length
  for (const entry of entries)
    if (entry.isDirectory()) count += await countEntries(join(directory, entry.name))
  return count
}
