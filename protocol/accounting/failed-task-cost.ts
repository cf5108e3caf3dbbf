// What was spent for tasks that have failed. The ledger has one amount for many tasks, so it is
// shared out by their core time.

import { mulDivDown } from '../base/units.ts'

/** Of the same tasks. */
export interface Shared {
  readonly tasks: number
  readonly failed: number
  readonly coreSeconds: number
  /** Core-seconds of those that failed; absent: of none, or not known. */
  readonly failedSeconds?: number | undefined
  /** Microcredits. */
  readonly amount: bigint
}

export function lostOf({ tasks, failed, coreSeconds, failedSeconds, amount }: Shared): bigint {
  if (failed === 0 || tasks === 0) return 0n
  return failedSeconds === undefined || coreSeconds === 0
    ? mulDivDown(amount, BigInt(failed), BigInt(tasks))
    : mulDivDown(amount, BigInt(Math.min(failedSeconds, coreSeconds)), BigInt(coreSeconds))
}
