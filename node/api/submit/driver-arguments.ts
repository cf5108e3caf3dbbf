// [NATIVE-11] Expresses the resources of a job in the terms of the home's scheduler.

import { mebibyte } from '../../../protocol/base/units.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { optionalResources } from '../../host/host-work.ts'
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
    environment: {},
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
