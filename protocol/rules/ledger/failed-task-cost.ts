// Computes the cost of failed tasks. The ledger records one amount for many tasks, so the amount is
// apportioned by core time.

import { mulDivDown } from '../../base/units.ts'

/** Totals for one set of tasks. */
export interface TaskTotals {
  readonly tasks: number
  readonly failed: number
  readonly coreSeconds: number
  /** Core-seconds of the failed tasks; absent if there are none or the value is unknown. */
  readonly failedSeconds?: number | undefined
  /** Microcredits. */
  readonly amount: bigint
}

export function failedTaskCost({
  tasks,
  failed,
  coreSeconds,
  failedSeconds,
  amount,
}: TaskTotals): bigint {
  if (failed === 0 || tasks === 0) return 0n
  return failedSeconds === undefined || coreSeconds === 0
    ? mulDivDown(amount, BigInt(failed), BigInt(tasks))
    : mulDivDown(amount, BigInt(Math.min(failedSeconds, coreSeconds)), BigInt(coreSeconds))
}
