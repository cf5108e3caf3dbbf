// The endpoint at which the owner of a job reports the progress of its copy-back.

import { ok } from '../../../protocol/base/outcome.ts'
import { shownJob } from '../../../protocol/machine/home/archive/job-numbers.ts'
import { copyBackReportShape } from '../../../protocol/rules/jobs/data/copy-back-report.ts'
import { json } from '../../http/params.ts'
import { refused } from '../../http/refusal.ts'
import { refusalOf } from '../../loop/refusals.ts'
import { isOwn } from '../../views/jobs/visibility.ts'
import { endpoint, ofJob, strictReaderOf } from './endpoint.ts'

const bodyBytesMax = 16 * 1024

export const copyBackEndpoints = [
  endpoint(
    'PUT /v1/jobs/:id/copy-back',
    { socket: 'user', browser: 'none', remote: 'submit' },
    json(copyBackReportShape, bodyBytesMax),
    ofJob(async (node, job, { id: _, ...report }, caller) => {
      const reader = strictReaderOf(node, caller)
      if (reader !== 'unrestricted' && !isOwn(node.tables, job.id, reader.key)) {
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
]
