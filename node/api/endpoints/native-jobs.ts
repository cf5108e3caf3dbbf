// The endpoints for jobs that their owners submit to the home's scheduler.

import { parseJobNumber } from '../../../protocol/base/decimal-id.ts'
import type { JobId } from '../../../protocol/base/ids.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { record } from '../../../protocol/base/shape.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { beginTurn } from '../../../protocol/machine/model/turn.ts'
import { jobDocumentShape, jobNoteBytesMax } from '../../../protocol/rules/jobs/job.ts'
import {
  nativeRegistrationShape,
  nativeUpdateShape,
  type TaskOutput,
} from '../../../protocol/rules/jobs/native/native-job.ts'
import { traitsOf } from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { storeOutput } from '../../home/native/output-relay.ts'
import { outOfScope, viewerOf, type Caller } from '../../http/caller.ts'
import { booleanParam, count, json, query, required, stringParam } from '../../http/params.ts'
import { refused } from '../../http/refusal.ts'
import { refusalOf, stagingRefusal } from '../../loop/refusals.ts'
import { get, viewOf } from '../../loop/tables.ts'
import { clock } from '../../system/clock.ts'
import { briefLookups, taskLookups } from '../../views/jobs/failures/task-lookups.ts'
import { taskWithNativeId } from '../../views/jobs/native/native-task.ts'
import { nativeJobsOf } from '../../views/jobs/native/native-view.ts'
import { givenTo, listingOf } from '../../views/jobs/result-tree.ts'
import { isOwn, maySee } from '../../views/jobs/visibility.ts'
import { logPartsOf } from '../job-requests.ts'
import type { Services } from '../services.ts'
import { driverArguments, reserveTaskNumbers } from '../submit/driver-arguments.ts'
import { admitReplacement, submit } from '../submit/submission.ts'
import { endpoint, isTrusted, ofJob, readerOf, strictReaderOf } from './endpoint.ts'

const access = { socket: 'user', browser: 'none', remote: 'user' } as const
/** Only a user on the home's own machines can submit to its scheduler. */
const localAccess = { ...access, remote: 'local' } as const
const noOverflow = refused('conflict', 'only a site with Slurm forwards jobs')

export const nativeJobEndpoints = [
  /** [NATIVE-1] */
  endpoint(
    'POST /v1/native-jobs',
    localAccess,
    json(nativeRegistrationShape, 2 * jobNoteBytesMax),
    async (node, registration, caller) => {
      const { job, id, stays, translated, proxy } = registration
      const { task_indices: taskIndices, first_task_number: firstTaskNumber } = registration
      if (proxy && !traitsOf(node.info().scheduler).hasOverflow) return noOverflow
      if (!proxy && !(node.nativeWatch.isAvailable && node.self.accounts?.inPlace)) {
        return refused('conflict', 'this site does not run jobs in place; see accounts.in_place')
      }
      const native = {
        id,
        scheduler: node.info().scheduler,
        ...(stays !== undefined && { staysBecause: stays }),
        ...(translated && { isTranslated: true as const }),
        ...(taskIndices !== undefined && { taskIndices }),
      }
      const parts = { ...node, mustProve: !isTrusted(caller), viewer: viewerOf(caller) }
      const numbers = { number: id, ...(firstTaskNumber !== undefined && { firstTaskNumber }) }
      const forwarded = proxy && {
        proxy: { id, partition: proxy.partition, hasHome: proxy.has_home === 1 },
      }
      const response = await submit(parts, { job }, { native, ...forwarded, ...numbers })
      node.nativeWatch.pollSoon()
      return response
    },
  ),

  /** [NATIVE-11] */
  endpoint(
    'POST /v1/native-jobs/arguments',
    localAccess,
    json(record({ job: jobDocumentShape }), 2 * jobNoteBytesMax),
    async (node, { job }) => {
      const args = await driverArguments(node, job)
      return ok(args ? { args, ...(await reserveTaskNumbers(node, job)) } : {})
    },
  ),

  endpoint(
    'GET /v1/native-jobs',
    access,
    query({ user: stringParam, forwarded: booleanParam }),
    async (node, { user = '', forwarded }, caller) => {
      return ok({
        scheduler: node.info().scheduler,
        ...nativeJobsOf(
          beginTurn(node.self, viewOf(node.tables), clock.now()),
          user,
          ownedBy(node, caller),
          forwarded,
        ),
      })
    },
  ),

  /** [JOB-20] */
  endpoint(
    'GET /v1/native-jobs/task',
    access,
    query({ id: required("the scheduler's ID of an array task", parseJobNumber) }),
    async (node, { id }, caller) => {
      const found = await taskWithNativeId(node.tables, id, ownedBy(node, caller))
      return found && maySee(node.tables, found.job, readerOf(node, caller), 'summary')
        ? ok(found)
        : refused('not_found', `task ${id} not found, or not accessible to you`)
    },
  ),

  /** [NATIVE-8] Waits up to 20 s. */
  endpoint(
    'GET /v1/native-jobs/reads',
    access,
    query({ user: stringParam }),
    async (node, { user = '' }, caller) => {
      return ok(await node.outputRelay.take(user, ownedBy(node, caller), caller.signal))
    },
  ),

  /** [MISS-1] */
  endpoint(
    'GET /v1/jobs/:id/lookups',
    { ...access, remote: 'read' },
    query({
      task: count({ min: 0, max: limits.taskNumberMax, otherwise: 0 }),
      brief: count({ min: 0, max: 1, otherwise: 0 }),
    }),
    ofJob(async (node, job, params, { signal }) => {
      const task = get(node.tables, 'homeTasks', taskKey(job.id, params.task))
      if (!task)
        return refused('not_found', `task ${params.task} of job ${job.id} has not been placed`)
      if (params.brief) return ok(await briefLookups(logPartsOf(node), task, signal))
      return Promise.all([taskLookups(logPartsOf(node), task, signal), givenTo(node, task)]).then(
        ([lookups, given]) => ok({ ...lookups, ...(given && { given: listingOf(given) }) }),
        stagingRefusal,
      )
    }, 'contents'),
  ),

  endpoint(
    'PUT /v1/jobs/:id/native',
    { ...access, remote: 'submit' },
    json(nativeUpdateShape, 16 * jobNoteBytesMax),
    ofJob(async (node, job, { id: _, read, outputs = [], ...update }, caller) => {
      if (!ownedBy(node, caller)(job.id)) {
        return refused('not_owner', `only ${job.user} may report on job ${job.id}`)
      }
      // [MISS-2] A token's jobs are not in the scheduler, but their runs need a verdict.
      const token = viewerOf(caller)?.token
      if (token && (read || outputs.length > 0 || Object.keys(update).join() !== 'checked')) {
        const { reason, detail } = outOfScope(token)
        return refused(reason, detail)
      }
      if (read) {
        node.outputRelay.respond(job.id, read.n, read.bytes)
        return ok(undefined)
      }
      const trees = await storeOutputs(node, job, outputs).catch(stagingRefusal)
      if (!Array.isArray(trees)) return trees
      const parts = { ...node, mustProve: !isTrusted(caller), viewer: viewerOf(caller) }
      const notes = await admitReplacement(parts, job.id, update.copy ?? {})
      if (!notes.ok) return notes
      const event = { kind: 'nativeUpdated', job: job.id, update, trees, ...notes.value } as const
      const response = await node.watchers.request(node.loop, event)
      // What has delayed the job so far would not explain its return.
      if (update.copy && response.kind === 'done') node.stays.causes.delete(job.id)
      node.nativeWatch.pollSoon()
      return response.kind === 'done' ? ok(undefined) : refusalOf(response)
    }),
  ),
]

export function ownedBy(node: Services, caller: Caller): (job: JobId) => boolean {
  const reader = strictReaderOf(node, caller)
  return (job) => reader === 'unrestricted' || isOwn(node.tables, job, reader.key)
}

/** Each finished task gets its output once, which bounds what a job can store. */
async function storeOutputs(
  { tables, chunks }: Services,
  job: Job,
  outputs: readonly TaskOutput[],
) {
  const trees = []
  for (const output of job.isPurged ? [] : outputs) {
    const { isNative, report } = get(tables, 'homeTasks', taskKey(job.id, output.task)) ?? {}
    if (!isNative || report?.state !== 'ended' || report.tree !== '') continue
    trees.push(await storeOutput(chunks, job.id, output))
  }
  return trees
}
