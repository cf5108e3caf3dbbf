// Implements `sbatch --test-only`: asks the sites whether one of them would run the job.

import { toHex } from '../../../protocol/base/crypto.ts'
import type { Context } from '../../base/command.ts'
import { exitCodes, failure } from '../../base/failure.ts'
import { printable } from '../../base/output.ts'
import { freshNonce, openUser } from '../../base/user-key.ts'
import type { BatchJob } from '../../batch/batch-plan.ts'
import { jobDocument } from '../../submit/job-request.ts'
import { requestQuote } from '../../submit/plan-selection.ts'
import { preflight } from '../../submit/preflight.ts'

/** The job's files, dependencies and times are not considered. */
export async function testJob(context: Context, batch: BatchJob): Promise<number> {
  const { terminal } = context
  const { name, signer } = openUser(terminal)
  const draft = jobDocument({
    ...batch,
    inputs: { treeHash: '0'.repeat(64), sizeBytes: 0 },
    user: { name, publicKeyHex: toHex(signer.key.publicKey) },
    nonce: freshNonce(),
    env: terminal.env,
  })
  const { document } = await preflight(context, draft, batch.options)
  const { sites } = await requestQuote(context, { document, constraints: {}, times: '' })
  // A site that is busy or silent now may run the job later.
  if (sites.length > 0 && sites.every(({ verdict }) => verdict === 'unfit')) {
    const reasons = sites.map(({ site, detail = '' }) => `\n  ${site}: ${printable(detail)}`)
    throw failure(
      'unfit',
      `allocation failure: Requested node configuration is not available${reasons.join('')}`,
    )
  }
  await terminal.err.write('sbatch: Job is valid; its site is selected at submission\n')
  return exitCodes.done
}
