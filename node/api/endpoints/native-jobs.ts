// The endpoints for jobs that their owners submit to the home's scheduler.

import { ok } from '../../../protocol/base/outcome.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import { jobNoteBytesMax } from '../../../protocol/rules/jobs/job.ts'
import {
  nativeRegistrationShape,
  nativeUpdateShape,
} from '../../../protocol/rules/jobs/native/native-job.ts'
import { viewerOf } from '../../http/caller.ts'
import { json, query, stringParam } from '../../http/params.ts'
import { refused } from '../../http/refusal.ts'
import { refusalOf } from '../../loop/refusals.ts'
import { nativeJobsOf } from '../../views/jobs/native/native-view.ts'
import { isOwn } from '../../views/jobs/visibility.ts'
import { admitReplacement, submit } from '../submit/submission.ts'
import { endpoint, isTrusted, ofJob, strictReaderOf } from './endpoint.ts'

const access = { socket: 'user', browser: 'none', remote: 'user' } as const

export const nativeJobEndpoints = [
  /** [NATIVE-1] */
  endpoint(
    'POST /v1/native-jobs',
    access,
    json(nativeRegistrationShape, 2 * jobNoteBytesMax),
    async (node, { job, id, stays, translated }, caller) => {
      if (!node.nativeWatch.isAvailable || !node.self.accounts?.inPlace) {
        return refused('conflict', 'this site does not run jobs in place; see accounts.in_place')
      }
      const native = {
        id,
        scheduler: node.info().scheduler,
        ...(stays !== undefined && { staysBecause: stays }),
        ...(translated && { isTranslated: true as const }),
      }
      const parts = { ...node, mustProve: !isTrusted(caller), viewer: viewerOf(caller) }
      const response = await submit(parts, { job }, native)
      node.nativeWatch.pollSoon()
      return response
    },
  ),

  endpoint(
    'GET /v1/native-jobs',
    access,
    query({ user: stringParam }),
    async (node, { user = '' }, caller) => {
      const reader = strictReaderOf(node, caller)
      const isVisible = ({ id }: Job): boolean =>
        reader === 'unrestricted' || isOwn(node.tables, id, reader.key)
      return ok({ scheduler: node.info().scheduler, ...nativeJobsOf(node.tables, user, isVisible) })
    },
  ),

  endpoint(
    'PUT /v1/jobs/:id/native',
    access,
    json(nativeUpdateShape, 16 * jobNoteBytesMax),
    ofJob(async (node, job, { id: _, ...update }, caller) => {
      const reader = strictReaderOf(node, caller)
      if (reader !== 'unrestricted' && !isOwn(node.tables, job.id, reader.key)) {
        return refused('not_owner', `only ${job.user} may report on job ${job.id}`)
      }
      const parts = { ...node, mustProve: !isTrusted(caller), viewer: viewerOf(caller) }
      const notes = await admitReplacement(parts, job.id, update.leave ?? {})
      if (!notes.ok) return notes
      const event = { kind: 'nativeUpdated', job: job.id, update, ...notes.value } as const
      const response = await node.watchers.request(node.loop, event)
      node.nativeWatch.pollSoon()
      return response.kind === 'done' ? ok(undefined) : refusalOf(response)
    }),
  ),
]
