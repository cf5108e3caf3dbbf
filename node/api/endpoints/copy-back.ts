// The endpoints for the copy-back of a job, and for its owner's reports of long transfers.

import { tasksPerRequestMax } from '../../../protocol/api/batch.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { integer, list, record, shaped } from '../../../protocol/base/shape.ts'
import { shownJob } from '../../../protocol/machine/home/archive/job-numbers.ts'
import { copyBackReportShape } from '../../../protocol/rules/jobs/data/copy-back-report.ts'
import { progressReportShape } from '../../../protocol/rules/jobs/data/progress-report.ts'
import { json, query, required } from '../../http/params.ts'
import { refused } from '../../http/refusal.ts'
import { refusalOf } from '../../loop/refusals.ts'
import { get } from '../../loop/tables.ts'
import { noteTransfer } from '../../views/jobs/long-transfers.ts'
import { resultTrees } from '../../views/jobs/result-tree.ts'
import { endpoint, ofJob } from './endpoint.ts'
import { ownedBy } from './native-jobs.ts'

const bodyBytesMax = 16 * 1024
const taskList = list(integer({ min: 0, max: limits.taskNumberMax }), { max: tasksPerRequestMax })

export const copyBackEndpoints = [
  /** [COMMIT-5] */
  endpoint(
    'GET /v1/jobs/:id/trees',
    { socket: 'user', browser: 'none', remote: 'read' },
    query({
      tasks: required(`with at most ${tasksPerRequestMax} task numbers`, (text) => {
        const tasks = shaped(taskList, text.split(',').map(Number))
        return tasks.ok ? tasks.value : undefined
      }),
    }),
    ofJob(async (node, job, { tasks }) => ok(await resultTrees(node, job.id, tasks)), 'contents'),
  ),

  /** [COMMIT-5] The events share their writes to the database. */
  endpoint(
    'PUT /v1/jobs/:id/commits',
    { socket: 'user', browser: 'none', remote: 'submit' },
    json(record({ tasks: taskList }), bodyBytesMax),
    ofJob(async (node, job, { tasks }, caller) => {
      if (!ownedBy(node, caller)(job.id))
        return refused('not_owner', `only ${job.user} may report on job ${shownJob(job)}`)
      const responses = await Promise.all(
        tasks.map((task) =>
          node.watchers.request(node.loop, {
            kind: 'nativeUpdated',
            job: job.id,
            update: { checked: { task } },
          }),
        ),
      )
      const hasEnded = get(node.tables, 'jobs', job.id)?.state.kind === 'ended'
      // The jobs that depend on it are about to become eligible.
      if (hasEnded) node.nativeWatch.pollSoon()
      const refusal = responses.find(({ kind }) => kind !== 'done')
      return refusal ? refusalOf(refusal) : ok({ hasEnded })
    }),
  ),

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
