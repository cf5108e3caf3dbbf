// The endpoints for entering running tasks: streamed sessions [STREAM-1] and assignments [ASSIGN-1].

import { ok } from '../../../protocol/base/outcome.ts'
import { rentalsAssignedTo } from '../../../protocol/machine/home/rentals/assignments.ts'
import { viewerOf } from '../../http/caller.ts'
import { noParams, query, stringParam } from '../../http/params.ts'
import { viewOf } from '../../loop/tables.ts'
import { checkAssigneeProven } from '../../views/jobs/assignees.ts'
import { jobSummary } from '../../views/jobs/job-view.ts'
import { asSeen, maySee, provenName } from '../../views/jobs/visibility.ts'
import { endpoint, readerOf } from './endpoint.ts'

const rentalsMax = 100

export const sessionEndpoints = [
  /** The signed request in the first frame authorizes the session, whose job may be remote. */
  endpoint(
    'GET /v1/jobs/:id/session',
    { socket: 'user', browser: 'none', remote: 'submit' },
    noParams,
    async ({ sessions }, { id }, caller) => {
      const params = { job: id, viewer: viewerOf(caller) }
      return ok({ upgrade: (stream) => sessions.accept(stream, params) })
    },
  ),

  /** `user` is a parameter, because a reader who may see all jobs is not identified. */
  endpoint(
    'GET /v1/assignments',
    { socket: 'user', browser: 'none', remote: 'read' },
    query({ user: stringParam }),
    async (node, { user = '' }, caller) => {
      const { tables } = node
      const reader = readerOf(node, caller)
      if (reader !== 'unrestricted' && provenName(tables, reader) !== user) {
        return checkAssigneeProven(tables, reader) ?? ok([])
      }
      const rentals = rentalsAssignedTo(viewOf(tables), user)
        .filter(({ id }) => maySee(tables, id, reader, 'summary'))
        .sort((a, b) => a.rental!.startEpochMs - b.rental!.startEpochMs)
        .slice(0, rentalsMax)
      return ok(rentals.map((job) => asSeen(tables, reader, jobSummary(tables, job))))
    },
  ),
]
