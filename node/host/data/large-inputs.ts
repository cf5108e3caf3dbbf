// [FILE-1] Selects the inputs of a tranche that go to the data cache instead of the chunk store.

import { stat } from 'node:fs/promises'
import { checkOf } from '../../../protocol/rules/jobs/data/lookups.ts'
import { reservedName, sizeOf, type ManifestFile } from '../../../protocol/rules/jobs/manifest.ts'
import { streamNames } from '../../../protocol/rules/jobs/results.ts'
import { isRootPath } from '../../../protocol/rules/jobs/roots.ts'
import { inParallel } from '../../system/parallel.ts'
import type { CachedFile, LargeInputs } from '../files/staged-files.ts'
import type { InputTree } from './input-trees.ts'
import { obtainFiles } from './obtain-files.ts'
import type { Staging } from './staging.ts'

/** Below these sizes, a copy is cheaper than a cache entry. Tests lower them. */
export const largeThresholds = { fileBytes: 2 ** 20, totalBytes: 16 * 2 ** 20 }

export function largeFilesOf(
  { data, site, tranche, document }: Staging,
  files: readonly ManifestFile[],
): ManifestFile[] {
  const isSingle = tranche.tasks[0]![0] === tranche.tasks.at(-1)![1]
  // Such a task needs a copy, which the chunk store of its home provides.
  if (tranche.home === site && isSingle && !checkOf(document)?.home) return []
  const large = [...new Set(files)].filter(
    ({ path, sizeBytes }) => sizeBytes >= largeThresholds.fileBytes && isUsersFile(path),
  )
  const isEnough = sizeOf({ files: large, directories: [] }) >= largeThresholds.totalBytes
  return data.sharesFiles && isEnough ? large : []
}

/** The daemon reads its own files and the standard streams from the chunk store. */
export function isUsersFile(path: string): boolean {
  return isRootPath(path) || (!path.startsWith(reservedName) && !streamNames.includes(path))
}

/** Omits the files for which the cache has no free space. @throws the errors of `obtainFiles` */
export async function obtainLargeInputs(
  staging: Staging,
  tree: InputTree,
  files: readonly ManifestFile[],
): Promise<LargeInputs> {
  const inputs = new Map<ManifestFile['chunks'], CachedFile>()
  const paths = await obtainFiles(staging, files, { tree, mayOmit: true })
  await inParallel(paths, 8, async ([{ chunks }, path]) => {
    const { ino, uid, mtimeNs } = await stat(path, { bigint: true })
    const modifiedEpochMs = Number(mtimeNs / 1_000n) / 1_000
    inputs.set(chunks, { path, inode: String(ino), uid: Number(uid), modifiedEpochMs })
  })
  return inputs
}
