// Verifies ledgers with worker threads for the signatures and a temporary file for inactive
// records. The checks are in protocol/accounting/verify/.

import type { LogFiles } from '../../protocol/accounting/verify/log-files.ts'
import {
  verifyLogs as verifyWith,
  type VerifyOptions,
  type VerifyReport,
} from '../../protocol/accounting/verify/verify.ts'
import { openSignaturePool, threadsFor } from './signature-pool.ts'

/**
 * @param options `threads` is the number of signature threads; the default depends on the ledger
 * size
 */
export async function verifyLogs(
  inputs: readonly LogFiles[],
  { threads, ...options }: VerifyOptions & { readonly threads?: number } = {},
): Promise<VerifyReport> {
  const { openSpill } = await import('../../node/ledger/spilled-records.ts')
  return verifyWith(inputs, {
    openPool: (entries) => openSignaturePool(threads ?? threadsFor(entries)),
    openSpill: () => openSpill(),
    ...options,
  })
}
