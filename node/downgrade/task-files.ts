// Inspects and converts what a host has added to `staging.jobs` since 0.4.0.

import { readdir, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { keptDirectoryName } from '../host/kept-tasks.ts'
import { openRoot } from '../staging/confined.ts'
import { sentinelName, sentinelState } from '../staging/sentinel.ts'
import type { Store } from '../store/level.ts'
import { ignoreAbsent } from '../system/failure.ts'
import { resident } from './records.ts'

/** [RUN-18] Returns the directories of the tasks whose results wait for `job rescue`. */
export async function keptDirectories(jobsDirectory: string): Promise<string[]> {
  const names = await readdir(join(jobsDirectory, keptDirectoryName)).catch(ignoreAbsent)
  return (names ?? []).map((name) => join(jobsDirectory, ...name.split('.')))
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
