// [NATIVE-11] Expresses the resources of a job in the terms of the home's scheduler, and reserves
// the numbers of its tasks.

import { rangesSize } from '../../../protocol/base/ranges.ts'
import { mebibyte } from '../../../protocol/base/units.ts'
import { tasksOf, type JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { optionalResources } from '../../host/capacity/optional-resources.ts'
import { clock } from '../../system/clock.ts'
import type { Services } from '../services.ts'

const timeoutMs = 30_000

/** Returns the driver's command for one task, or undefined if the scheduler cannot run it. */
export async function driverArguments(
  { self, nativeWatch }: Pick<Services, 'self' | 'nativeWatch'>,
  document: JobDocument,
): Promise<readonly string[] | undefined> {
  if (!self.accounts?.inPlace) return undefined
  const submission = {
    tag: '0'.repeat(16),
    jobName: '',
    tasks: [{ taskIndex: 0, directory: '/' }],
    command: [],
    environment: Object.fromEntries(document.environment.map(({ name, value }) => [name, value])),
    resources: {
      coresPerTask: document.cores,
      memoryBytesPerTask: document.memory_mib * mebibyte,
      walltimeSeconds: document.walltime_seconds,
      ...optionalResources(document),
    },
    ...(document.project && { chargeAccount: document.project }),
  }
  return nativeWatch.submitCommand(submission, clock.deadline(timeoutMs))
}

/** Each task of a Slurm array has a job ID of its own, which the home's scheduler cannot supply. */
export async function reserveTaskNumbers(
  { loop, watchers }: Pick<Services, 'loop' | 'watchers'>,
  document: JobDocument,
): Promise<{ readonly firstTaskNumber?: number }> {
  const tasks = tasksOf(document)
  if (document.dialect !== 'slurm' || document.array !== 1 || !tasks.ok) return {}
  const count = rangesSize(tasks.value)
  const response = await watchers.request(loop, { kind: 'taskNumbersRequested', count })
  return response.kind === 'numbered' ? { firstTaskNumber: response.first } : {}
}
