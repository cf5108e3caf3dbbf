// Streams a task's output as JSON Lines with positions, so that a command on another machine can
// resume after a broken connection [GATE-5].

import type { LogLine } from '../../../protocol/api/log-lines.ts'
import { toBase64 } from '../../../protocol/base/crypto.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { operations } from '../../http/openapi/operations.ts'
import { atMost, booleanParam, count, optional, query } from '../../http/params.ts'
import { taskLogPieces, type LogPiece } from '../../views/jobs/job-streams.ts'
import { ownDelivery } from '../delivery.ts'
import { logPartsOf } from '../job-requests.ts'
import { selectTask } from '../request-target.ts'
import { endpoint, logParams, ofJob } from './endpoint.ts'

/** Keeps a line far below the limit of clients. */
const lineBytesMax = 256 * 1024

export const logLineEndpoints = [
  endpoint(
    'GET /v1/jobs/:id/log/lines',
    { socket: 'user', browser: 'none', remote: 'read', stable: operations.streamLog },
    query({
      ...logParams,
      follow: booleanParam,
      tranche: optional('a tranche id', atMost(64)),
      offset: count({ min: 0, max: Number.MAX_SAFE_INTEGER, otherwise: 0 }),
    }),
    ofJob(async (node, job, params, caller) => {
      const task = selectTask(node.tables, job, params.task)
      if (!task.ok) return task
      const { stream, follow, offset, tranche = '' } = params
      const request = { job: job.id, task: task.value, stream, follow, offset, tranche }
      const pieces = taskLogPieces(logPartsOf(node), request, caller.signal)
      const delivery = offset === 0 ? ownDelivery(node, job, caller) : undefined
      return ok(logLines(delivery?.countedLog(request, pieces, caller.signal) ?? pieces))
    }, 'contents'),
  ),
]

async function* logLines(pieces: AsyncIterable<LogPiece>): AsyncIterable<LogLine> {
  for await (const { tranche, offset, bytes } of pieces) {
    for (let start = 0; start < bytes.length; start += lineBytesMax) {
      const part = bytes.subarray(start, start + lineBytesMax)
      yield { kind: 'data', tranche, next: offset + start + part.length, bytes: toBase64(part) }
    }
  }
  yield { kind: 'end' }
}
