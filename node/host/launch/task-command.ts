// Determines the command with which a driver starts the tasks of a job. Pure.

import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { traitsOf } from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import type { Driver, Submission } from '../../scheduler/driver.ts'
import { sharesCommands, startName } from '../data/job-directories.ts'
import { isBareCommand, scriptArguments } from '../environment/script-setup.ts'
import type { TaskEnvironment } from '../environment/task-environment.ts'
import { refuseSubmissions } from '../foreign-scripts/own-job.ts'
import { recorderPrefix } from '../lookups/recorder.ts'

export function commandOf(
  driver: Driver,
  document: JobDocument,
  environment: TaskEnvironment,
): Pick<Submission, 'command' | 'pathSetup'> {
  const args = scriptArguments(document, environment)
  const bare = isBareCommand(document, environment)
  const recorder = environment.recordsLookups ? recorderPrefix : []
  const withScript = [...recorder, `./.gridnode/${startName(document)}`, ...args]
  if (!traitsOf(driver.kind).hasSchedulerCommands) return { command: bare ? args : withScript }
  // Under a batch scheduler, either the script or `pathSetup` rejects submissions.
  if (!sharesCommands(document, environment)) return { command: withScript }
  return { command: bare ? args : withScript, pathSetup: refuseSubmissions }
}
