// Inspects and converts what a host has added to `staging.jobs` since 0.4.0.

import { existsSync } from 'node:fs'
import { readdir, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { rangesValues } from '../../protocol/base/ranges.ts'
import type { HostTranche } from '../../protocol/machine/model/host-records.ts'
import { taskKey } from '../../protocol/machine/model/tables.ts'
import { ownerPath } from '../data/cache-directory.ts'
import { largeThresholds } from '../host/files/large-inputs.ts'
import { filesDirectory } from '../host/files/staged-files.ts'
import { keptDirectoryName } from '../host/kept-tasks.ts'
import { openRoot } from '../staging/confined.ts'
import { sentinelName, sentinelState } from '../staging/sentinel.ts'
import type { Store } from '../store/level.ts'
import { ignoreAbsent } from '../system/failure.ts'
import { find, resident } from './records.ts'

/** [RUN-18] Returns the directories of the tasks whose results wait for `job rescue`. */
export async function keptDirectories(jobsDirectory: string): Promise<string[]> {
  const names = await readdir(join(jobsDirectory, keptDirectoryName)).catch(ignoreAbsent)
  return (names ?? []).map((name) => join(jobsDirectory, ...name.split('.')))
}

/** [FILE-3] [FILE-5] Returns whether the tranche has linked inputs, or results that only the cache holds. */
export async function usesCachedFiles(
  store: Store,
  jobsDirectory: string,
  { id, tasks }: HostTranche,
) {
  if (existsSync(filesDirectory(jobsDirectory, id))) return true
  if (!existsSync(ownerPath(join(jobsDirectory, 'cache'), id))) return false
  for (const task of rangesValues(tasks)) {
    const report = await find(store, 'hostTasks', taskKey(id, task))
    if ((report?.tree_bytes ?? 0) >= largeThresholds.totalBytes) return true
  }
  return false
}

/** [STAGE-12] */
export async function wasCleaned(jobsDirectory: string, { id }: { id: string }): Promise<boolean> {
  await using root = await openRoot(jobsDirectory).catch(ignoreAbsent)
  return root !== undefined && (await sentinelState(root, id)) === 'removed'
}

/** 0.4.0 would never delete the directory of a tranche that has a sentinel. */
export async function removeSentinels(store: Store, jobsDirectory: string): Promise<void> {
  for await (const [id] of resident(store, 'hostTranches')) {
    const [path, aside] = [sentinelName, `${sentinelName}.old`].map((name) =>
      join(jobsDirectory, id, name),
    ) as [string, string]
    // A partly removed sentinel would look like the work of a scratch cleaner.
    await rename(path, aside).catch(ignoreAbsent)
    await rm(aside, { recursive: true, force: true })
  }
}
