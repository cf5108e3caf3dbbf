// Stores the last proven time in the data directory, so that a start can judge the system clock.

import { readFileSync } from 'node:fs'
import { rename, writeFile } from 'node:fs/promises'
import { uptime } from 'node:os'
import { join } from 'node:path'
import type { View } from '../../protocol/base/tables.ts'
import type { CoreTables } from '../../protocol/machine/model/tables.ts'
import { signingTime } from '../../protocol/machine/model/time-doubt.ts'
import { directionOf } from '../../protocol/rules/ledger/ledger.ts'
import { everybody } from '../../protocol/rules/ledger/statement.ts'
import { clock } from '../system/clock.ts'
import { bootId } from '../system/machine-identity.ts'
import { openSiteClock, type ClockPorts, type ClockRecord } from './site-clock.ts'

const fileName = 'clock'

/** Returns when a daemon last ran on this database, or when it was created. */
export function recordOf(view: View<CoreTables>): ClockRecord | undefined {
  const site = view.get('ledgerHead', 'head')?.site
  const epochMs = view.get('timers', 'exchange/') ?? (site && directionOf(view, site, everybody).at)
  return epochMs ? { epochMs, boot: '', uptimeMs: 0 } : undefined
}

export function readClockRecord(
  directory: string,
  view: View<CoreTables>,
): ClockRecord | undefined {
  return storedRecord(directory) ?? recordOf(view)
}

function storedRecord(directory: string): ClockRecord | undefined {
  try {
    const record = JSON.parse(readFileSync(join(directory, fileName), 'utf8')) as ClockRecord
    const isValid = [record.epochMs, record.uptimeMs].every((one) => Number.isSafeInteger(one))
    return isValid ? record : undefined
  } catch {
    return undefined
  }
}

export async function writeClockRecord(directory: string, record: ClockRecord): Promise<void> {
  const path = join(directory, fileName)
  await writeFile(`${path}.new`, `${JSON.stringify(record)}\n`, { mode: 0o600, flush: true })
  await rename(`${path}.new`, path)
}

export function machineClocks(): Omit<ClockPorts, 'peerTimes' | 'save' | 'changed'> {
  return {
    systemMs: () => clock.systemNow(),
    monotonicMs: clock.monotonicMs.bind(clock),
    uptimeMs: () => uptime() * 1_000,
    boot: bootId(),
  }
}

/** Returns the site's time and the date of a statement, for a command that runs without the daemon. */
export function offlineTime(
  directory: string,
  view: View<CoreTables>,
): { readonly now: number; readonly at: number } {
  const siteClock = offlineClock(readClockRecord(directory, view))
  const now = siteClock.now()
  return { now, at: signingTime({ now, doubt: siteClock.doubt() }) }
}

function offlineClock(record: ClockRecord | undefined) {
  const ignore = (): void => undefined
  const ports = { ...machineClocks(), peerTimes: () => [], save: ignore, changed: ignore }
  return openSiteClock(record, ports)
}
