// [NATIVE-11] Builds the submit description with which a user's command passes a generated script to
// HTCondor. Nothing in it comes from the daemon, because a description can run commands.

import { rangesValues, type Ranges } from '../../../protocol/base/ranges.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { startsAttribute } from '../htcondor/output.ts'
import {
  argument,
  mayStart,
  removalLine,
  requestLines,
  sharedFilesLines,
  startsMax,
} from '../htcondor/submit-lines.ts'
import { beginAttribute, taskAttribute } from './htcondor.ts'

export interface DescribedJob {
  readonly document: JobDocument
  readonly name: string
  /** The script gets the job's ID and the task's index as its arguments. */
  readonly scriptPath: string
  readonly tasks: Ranges
  readonly isHeld: boolean
  readonly beginEpochMs: number | undefined
}

const graceSeconds = 30

/** Returns undefined if a value cannot be written in a description. */
export function submitDescription(job: DescribedJob): string | undefined {
  const { document, name, scriptPath, tasks, isHeld, beginEpochMs = 0 } = job
  const { cores, memory_mib: memoryMebibytes, gpus, licences: licenses, project } = document
  if (/[$\\\n\r]/.test(scriptPath + name + (project ?? ''))) return undefined
  return [
    ...sharedFilesLines,
    // HTCondor signals only this process, which passes the signal to its entire group.
    'executable = /usr/bin/timeout',
    `arguments = "-k ${graceSeconds} 0 /bin/sh ${argument(scriptPath)} $(Cluster) $(Task)"`,
    // If the machine cannot read the script, HTCondor then holds the job and states the reason.
    `input = ${scriptPath}`,
    `description = ${name}`,
    `batch_name = ${name}`,
    `+${taskAttribute} = $(Task)`,
    `+${beginAttribute} = ${Math.ceil(beginEpochMs / 1_000)}`,
    `+${startsAttribute} = ${document.rerun === 0 ? 1 : startsMax}`,
    ...requestLines({ cores, memoryMebibytes, gpus, licenses }),
    `requirements = time() >= ${beginAttribute} && (${mayStart})`,
    removalLine(document.walltime_seconds),
    ...(isHeld ? ['hold = true'] : []),
    ...(project ? [`accounting_group = ${project}`] : []),
    'queue Task from (',
    ...rangesValues(tasks),
    ')',
    '',
  ].join('\n')
}
