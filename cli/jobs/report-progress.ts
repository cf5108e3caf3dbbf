// [PROGRESS-2] Reports a long transfer of a job's files to its home, for `status`.

import { openTransferMeter, type TransferMeter } from '../../node/system/transfer-meter.ts'
import { progressGapMs, type ClientPhase } from '../../protocol/rules/jobs/data/progress-report.ts'
import type { Context } from '../base/command.ts'

export function reportProgress(context: Context, job: string): TransferMeter<ClientPhase> {
  return openTransferMeter((body) => {
    const signal = AbortSignal.timeout(progressGapMs)
    // The transfer itself reports an outage.
    context
      .client()
      .call('PUT /v1/jobs/:id/progress', { id: job, body, signal })
      .catch(() => undefined)
  })
}
