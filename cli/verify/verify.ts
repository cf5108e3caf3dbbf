// Verifies ledgers with what a whole machine has: threads for the signatures, and the disk for
// records that need not be in memory. What is checked is in protocol/accounting/verify/.

import type { LogFiles } from '../../protocol/accounting/verify/log-files.ts'
import {
  verifyLogs as verifyWith,
  type VerifyOptions,
  type VerifyReport,
} from '../../protocol/accounting/verify/verify.ts'
import { openSignaturePool, threadsFor } from './signature-pool.ts'
import { openSpill } from './spilled-records.ts'

/**
 * @param options `threads`: for signatures, 0 for none; by default it depends on the size of the
 * logs
 */
export function verifyLogs(
  inputs: readonly LogFiles[],
  { threads, ...options }: VerifyOptions & { readonly threads?: number } = {},
): Promise<VerifyReport> {
  return verifyWith(inputs, {
    openPool: (entries) => openSignaturePool(threads ?? threadsFor(entries)),
    openSpill: () => openSpill(),
    ...options,
  })
}
