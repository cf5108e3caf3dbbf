// [HOST-10] Writes the results of a task to stable storage. Its home may purge them once it has the report.

import { open } from 'node:fs/promises'
import { dirname } from 'node:path'
import { ignoring } from '../../node/system/failure.ts'
import { inParallel } from '../../node/system/parallel.ts'
import type { Merge } from './merge-state.ts'
import type { Step } from './plan-merge.ts'
import { localPath, treeParentsOf } from './result-paths.ts'

/** A journal commits concurrent requests together. */
const concurrency = 16

export async function syncResults({ share, sent }: Merge, steps: readonly Step[]): Promise<void> {
  const paths = steps.flatMap(({ path, after }) => {
    const created = treeParentsOf(share, path).filter((one) => !sent.has(one))
    const parents = [...created, path].map((one) => dirname(localPath(share, one)))
    return after.kind === 'file' ? [localPath(share, path), ...parents] : parents
  })
  await inParallel(new Set(paths), concurrency, (path) =>
    // Some file systems cannot sync a directory, and a result may have been refused or moved since.
    syncFile(path).catch(
      ignoring('EINVAL', 'ENOTSUP', 'EACCES', 'ENOENT', 'ENOTDIR', 'ENAMETOOLONG', 'ELOOP'),
    ),
  )
}

export async function syncFile(path: string): Promise<void> {
  await using handle = await open(path)
  await handle.sync()
}
