// Names a quote by what was asked for, so that the same command finds it again when a plan is
// taken.

import { sha256Hex } from '../../base/crypto.ts'
import { encode } from '../../base/encoding.ts'
import type { Hash } from '../../base/ids.ts'
import { unshape } from '../../base/shape.ts'
import type { Constraints } from '../jobs/constraints.ts'
import type { JobDocument } from '../jobs/job.ts'

/**
 * Leaves out what differs between two runs of one command: moments, data, variables. `times` are
 * those of the wishes as they were typed, such as "2h from now", which is another moment each time.
 */
export function quoteKey(document: JobDocument, constraints: Constraints, times = ''): Hash {
  const {
    nonce: _nonce,
    environment: _environment,
    inputs: _inputs,
    inputs_bytes: _bytes,
    begin_ms: _begin,
    after: _after,
    inherits: _inherits,
    ...asked
  } = document
  const {
    deadline_ms: _deadline,
    start_by_ms: _start,
    notify: _notify,
    notify_to: _to,
    ...others
  } = constraints
  return sha256Hex('gridnode/v1/quote\n', encode(unshape({ ...asked, ...others, times })))
}
