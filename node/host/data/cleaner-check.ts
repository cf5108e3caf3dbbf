// [STAGE-12] Checks whether a scratch cleaner has removed the inputs or the software of a task. Such a
// run is the host's failure: its results are discarded, and it is not charged.

import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { isUnpackedIntact } from '../../data/cache-directory.ts'
import { get } from '../../loop/tables.ts'
import { inputsMissingCode, inputsMissingName } from '../../scheduler/processes/input-check.ts'
import { Failure } from '../../system/failure.ts'
import { dataDirectoryOf, inputTreeOf, type HostParts, type Work } from '../host-work.ts'

/** A task can create the marker itself, so a longer run is charged. */
const inputCheckMsMax = 60_000

/**
 * Returns false if a cleaner can be neither confirmed nor ruled out.
 * @throws Failure `cleaned`
 */
export async function requireUncleaned(
  parts: HostParts,
  work: Work,
  task: number,
): Promise<boolean> {
  if (!inputTreeOf(work)) return true
  const [{ workspace, loop }, { id }] = [parts, work.tranche]
  const report = get(loop.tables, 'hostTasks', taskKey(id, task))
  const wasMissing =
    report?.exit_code === inputsMissingCode &&
    (await workspace.marker(workspace.directory(id, task), [inputsMissingName])) !== undefined
  if (wasMissing && report.ended_ms - report.started_ms <= inputCheckMsMax) {
    throw cleaned('input files before the task started')
  }
  const sentinel = await workspace.sentinelState(id)
  if (sentinel === 'removed') throw cleaned('input files of the task')
  const { roots = [], image } =
    (await dataDirectoryOf(parts, work)?.readMounts({ isRequired: false })) ?? {}
  const layers = roots.filter(({ kind }) => kind === 'layer').map(({ source }) => source)
  for (const path of [...layers, ...(image ? [image.root] : [])]) {
    if (!(await isUnpackedIntact(path)))
      throw cleaned("files of the task's software or read-only data")
  }
  return sentinel === 'intact' && !wasMissing
}

function cleaned(what: string): Failure {
  return new Failure(
    'cleaned',
    `a scratch cleaner at the host removed ${what}; the host's administrator must exempt staging.jobs`,
  )
}
