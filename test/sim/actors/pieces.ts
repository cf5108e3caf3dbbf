// Gives simulated jobs with data large inputs, so that placement by data runs under the simulator's
// invariants [PLACE-1] [PLACE-2]. It draws no random numbers, so other jobs are not affected.

import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import type { JobPieces } from '../../../protocol/rules/market/locality/pieces.ts'
import type { Staged } from '../../../protocol/rules/market/locality/staged.ts'

const bytes = 400 * 2 ** 20

/** All jobs with data share one source. */
export function simulatedPieces({ data }: JobDocument): { readonly pieces?: JobPieces } {
  const common = [{ id: 'ef'.repeat(16), from: 'urls', bytes } as const]
  return data ? { pieces: { common, task: { home: 0, urls: 0 } } } : {}
}

export const simulatedStaging: Staged = {
  urls: { bytes_done: bytes, bytes_total: bytes, ms: 3_000 },
}
