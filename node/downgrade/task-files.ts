// Inspects the files of a stopped host in `staging.jobs`.

import { existsSync } from 'node:fs'
import { realpath } from 'node:fs/promises'
import { join } from 'node:path'
import { rangesValues } from '../../protocol/base/ranges.ts'
import type { HostTranche } from '../../protocol/machine/model/host-records.ts'
import { taskKey } from '../../protocol/machine/model/tables.ts'
import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import { ownerPath } from '../data/cache-directory.ts'
import { DataDirectory } from '../host/data/data-directory.ts'
import { largeThresholds } from '../host/data/large-inputs.ts'
import { filesDirectory } from '../host/files/staged-files.ts'
import type { Store } from '../store/level.ts'
import { ignoreAbsent } from '../system/failure.ts'
import { find } from './records.ts'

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

/** [ROOT-3] Returns whether a directory of the job contains `staging.jobs`, which 0.5.0 refuses. */
export async function coversJobs(jobsDirectory: string, tranche: HostTranche, job: JobDocument) {
  const real = await realpath(jobsDirectory).catch(ignoreAbsent)
  return new DataDirectory(real ?? jobsDirectory, tranche, job).isCovered
}
