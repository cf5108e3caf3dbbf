// Checks whether the scheduler can keep the terms of the site's interruptible prices [SPARE-5].

import type { Config } from '../config/config.ts'
import type { Driver, DriverFinding } from '../scheduler/driver.ts'
import { clock } from '../system/clock.ts'

/** The scheduler's settings rarely change. A reload repeats the check at once. */
const validMs = 5 * 60_000
const timeoutMs = 5_000

export function openPreemptionCheck(
  driver: Pick<Driver, 'checkPreemption'>,
): (config: Config) => Promise<DriverFinding | undefined> {
  let last: { config: Config; atMs: number; fault: DriverFinding | undefined } | undefined
  return async (config) => {
    const atMs = clock.monotonicMs()
    if (last?.config === config && atMs - last.atMs < validMs) return last.fault
    try {
      last = { config, atMs, fault: await firstFault(driver, config) }
    } catch {
      // The `scheduler` check reports a scheduler that does not respond.
    }
    return last?.fault
  }
}

async function firstFault(
  driver: Pick<Driver, 'checkPreemption'>,
  { prices }: Config,
): Promise<DriverFinding | undefined> {
  for (const { queue, notice_s: noticeSeconds } of prices?.rows ?? []) {
    if (noticeSeconds === undefined) continue
    const terms = { queue, noticeSeconds }
    const fault = await driver.checkPreemption?.(terms, clock.deadline(timeoutMs))
    if (fault) return fault
  }
  return undefined
}
