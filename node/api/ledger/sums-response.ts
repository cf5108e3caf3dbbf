// Converts the totals of a usage report to the form that the API returns.

import type { ReportSums } from '../../../protocol/accounting/report.ts'
import type { ReportSumsResponse } from '../../../protocol/api/report.ts'

export function sumsResponse(sums: ReportSums): ReportSumsResponse {
  const { tasks, failed, core_s, gib_s, amount, jobs } = sums
  const { cpu_ms, measured_s, gpu_s, waited_s, failed_s, discarded_s } = sums
  return {
    tasks,
    failed,
    coreSeconds: core_s,
    gibSeconds: gib_s,
    amount: String(amount),
    jobs,
    ...(sums.refunded !== undefined && { refunded: String(sums.refunded) }),
    ...(cpu_ms !== undefined && { cpuSeconds: Math.round(cpu_ms / 1_000) }),
    ...(measured_s !== undefined && { measuredSeconds: measured_s }),
    ...(gpu_s !== undefined && { gpuSeconds: gpu_s }),
    ...(waited_s !== undefined && { waitedSeconds: waited_s }),
    ...(failed_s !== undefined && { failedSeconds: failed_s }),
    ...(discarded_s !== undefined && { discardedSeconds: discarded_s }),
  }
}
