// The endpoints at which the owner of a job reports its copy-back and its long transfers.

import { ok } from '../../../protocol/base/outcome.ts'
import { shownJob } from '../../../protocol/machine/home/archive/job-numbers.ts'
import { copyBackReportShape } from '../../../protocol/rules/jobs/data/copy-back-report.ts'
import { progressReportShape } from '../../../protocol/rules/jobs/data/progress-report.ts'
import { json } from '../../http/params.ts'
import { refused } from '../../http/refusal.ts'
import { refusalOf } from '../../loop/refusals.ts'
import { noteTransfer } from '../../views/jobs/long-transfers.ts'
import { endpoint, ofJob } from './endpoint.ts'
import { ownedBy } from './native-jobs.ts'

const bodyBytesMax = 16 * 1024

export const copyBackEndpoints = [
  endpoint(
    'PUT /v1/jobs/:id/copy-back',
    { socket: 'user', browser: 'none', remote: 'submit' },
    json(copyBackReportShape, bodyBytesMax),
    ofJob(async (node, job, { id: _, ...report }, caller) => {
      if (!ownedBy(node, caller)(job.id)) {
        return refused(
          'not_owner',
          `only ${job.user} may report the copy-back of job ${shownJob(job)}`,
        )
      }
      const event = { kind: 'copyBackReported', job: job.id, report } as const
      const response = await node.watchers.request(node.loop, event)
      return response.kind === 'done' ? ok(undefined) : refusalOf(response)
    }),
  ),

  /** [PROGRESS-2] */
  endpoint(
    'PUT /v1/jobs/:id/progress',
    { socket: 'user', browser: 'none', remote: 'submit' },
    json(progressReportShape, bodyBytesMax),
    ofJob(async (node, job, { id: _, ...report }, caller) => {
      if (!ownedBy(node, caller)(job.id))
        return refused('not_owner', `only ${job.user} may report on job ${shownJob(job)}`)
      noteTransfer(node, job.id, 'owner', report)
      return ok(undefined)
    }),
  ),
]
