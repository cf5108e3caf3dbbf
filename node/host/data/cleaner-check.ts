// [STAGE-12] Checks whether a scratch cleaner has removed the inputs or the software of a task. Such a
// run has no results, and is placed again. It is free only on evidence that the task cannot create.

import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { inputsMissingCode } from '../../../protocol/rules/jobs/run.ts'
import { isUnpackedIntact } from '../../data/cache-directory.ts'
import { get } from '../../loop/tables.ts'
import { inputsMissingName } from '../../scheduler/processes/input-check.ts'
import { Failure } from '../../system/failure.ts'
import { dataDirectoryOf, inputTreeOf, type HostParts, type Work } from '../host-work.ts'

/** Returns whether the task did not start because an input was missing. A task can feign that. */
export async function lackedInputs(
  { workspace, loop }: HostParts,
  work: Work,
  task: number,
): Promise<boolean> {
  const { id } = work.tranche
  return (
    Boolean(inputTreeOf(work)) &&
    get(loop.tables, 'hostTasks', taskKey(id, task))?.exit_code === inputsMissingCode &&
    (await workspace.marker(workspace.directory(id, task), [inputsMissingName])) !== undefined
  )
}

/**
 * Returns false if a cleaner can be neither confirmed nor ruled out.
 * @throws Failure `cleaned`
 */
export async function requireUncleaned(parts: HostParts, work: Work): Promise<boolean> {
  if (!inputTreeOf(work)) return true
  const sentinel = await parts.workspace.sentinelState(work.tranche.id)
  if (sentinel === 'removed') throw cleaned('input files of the task')
  const { roots = [], image } =
    (await dataDirectoryOf(parts, work)?.readMounts({ isRequired: false })) ?? {}
  const layers = roots.filter(({ kind }) => kind === 'layer').map(({ source }) => source)
  for (const path of [...layers, ...(image ? [image.root] : [])]) {
    if (!(await isUnpackedIntact(path)))
      throw cleaned("files of the task's software or read-only data")
  }
  return sentinel === 'intact'
}

function cleaned(what: string): Failure {
  return new Failure(
    'cleaned',
    `a scratch cleaner at the host removed ${what}; the host's administrator must exempt staging.jobs`,
  )
}
