// Derives a quote's key from the request, so that the same command finds it when selecting a plan.

import { sha256Hex } from '../../base/crypto.ts'
import { encode } from '../../base/encoding.ts'
import type { Hash } from '../../base/ids.ts'
import { unshape } from '../../base/shape.ts'
import type { Constraints } from '../jobs/constraints.ts'
import { withoutFacts } from '../jobs/job-facts.ts'
import type { JobDocument } from '../jobs/job.ts'

/**
 * Hashes the request without the parts that vary between runs: timestamps, inputs and variables.
 * `times` is the time constraints as typed, such as "2h from now", whose absolute value varies.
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
    data,
    ...request
  } = withoutFacts(document)
  const {
    deadline_ms: _deadline,
    start_by_ms: _start,
    notify: _notify,
    notify_to: _to,
    ...others
  } = constraints
  // Like those of other inputs, the pins and sizes may change.
  const needs = data && {
    data: { ...data, list: '', common_bytes: 0, task_bytes_max: 0, source_bytes: 0 },
  }
  return sha256Hex(
    'gridnode/v1/quote\n',
    encode(unshape({ ...request, ...needs, ...others, times })),
  )
}
