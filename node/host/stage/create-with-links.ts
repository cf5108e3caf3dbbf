// [FILE-3] Creates the task directories of a tranche that has inputs, with links to the large ones if the
// file system allows that.

import { rangesValues } from '../../../protocol/base/ranges.ts'
import { withTimesUpTo } from '../../../protocol/rules/jobs/file-attributes.ts'
import { sizeOf, type ManifestFile } from '../../../protocol/rules/jobs/manifest.ts'
import type { ChunkStore } from '../../staging/chunk-store.ts'
import type { Workspace } from '../../staging/workspace.ts'
import { clock } from '../../system/clock.ts'
import { codeOf, messageOf } from '../../system/failure.ts'
import type { Logger } from '../../system/logger.ts'
import type { HostData } from '../data/host-data.ts'
import { createTaskDirectories, type DirectoryPlan } from '../data/job-directories.ts'
import { filesDirectory, writeStagedFiles } from '../files/staged-files.ts'

interface Parts {
  readonly workspace: Workspace
  readonly store: ChunkStore
  readonly data: Pick<HostData, 'cache' | 'inputs' | 'jobsDirectory'>
  readonly logger: Pick<Logger, 'warn'>
}

/** @throws the errors of `Workspace.place` */
export async function createWithLinks(parts: Parts, given: DirectoryPlan, signal: AbortSignal) {
  const { workspace, data, logger } = parts
  const { tranche, large, inputsOf, manifest } = given
  const plan = {
    ...given,
    share: (all: DirectoryPlan) => data.inputs.share(workspace, all, signal),
  }
  if (!large?.size) return createTaskDirectories(parts, plan, signal)
  const tasks = [...rangesValues(tranche.tasks)]
  const files = new Set<ManifestFile>()
  for (const task of inputsOf ? tasks : [0]) {
    for (const file of (inputsOf?.(task).manifest ?? manifest).files)
      if (large.has(file.chunks)) files.add(file)
  }
  const changedEpochUs = clock.systemNow() * 1_000
  const staged = withTimesUpTo([...files], changedEpochUs).map(
    ({ isReadDenied: _, linkGroup: __, ...file }) => ({
      ...large.get(file.chunks)!,
      file: { ...file, changedEpochUs },
    }),
  )
  const create = async (linking: DirectoryPlan['linking']): Promise<void> => {
    // An earlier attempt may have chosen another way.
    await Promise.all([workspace.removeTasks(tranche.id, tasks), data.inputs.remove(tranche.id)])
    // [SPACE-4] A task that lacks the space for its copies could not report the cause.
    if (linking === 'at_start') {
      const own = (inputsOf?.(tasks[0]!).manifest ?? manifest).files.filter((one) => files.has(one))
      using _ = await data.cache.disk.claim(sizeOf({ files: own, directories: [] }))
    }
    await writeStagedFiles(
      filesDirectory(data.jobsDirectory, tranche.id),
      staged.map((one) => ({ ...one, isCopiedOnWrite: linking === 'on_write' })),
    )
    await createTaskDirectories(parts, { ...plan, linking }, signal)
  }
  await create(data.inputs.linking(plan)).catch((error: unknown) => {
    if (codeOf(error) !== 'no_links') throw error
    logger.warn('hard links are unavailable in staging.jobs; tasks copy their large inputs', {
      tranche: tranche.id,
      why: messageOf(error),
    })
    return create(undefined)
  })
}
