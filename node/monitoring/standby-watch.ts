// Tracks the standby of a leader through the file that the standby replaces every 10 s
// [FAILOVER-13]. Only a change of the file counts, so the clocks of the two machines need not agree.

import type { FailoverStatus, Finding, Takeover } from '../../protocol/api/health.ts'
import { formatDuration } from '../../protocol/base/units.ts'
import { clock } from '../system/clock.ts'
import type { HealthFacts, StandbyFacts } from './health-facts.ts'

export interface StandbyWatch {
  status(): FailoverStatus
  facts(): StandbyFacts
  stop(): void
}

interface StandbyWatchParts {
  readonly leader: string
  readonly takeover?: Takeover | undefined
  read():
    | { readonly machine: string; readonly version: string; readonly configDigest?: string }
    | undefined
  configDigest(): string
  /** Replaces the system clock in tests. */
  readonly clock?: Pick<typeof clock, 'monotonicMs' | 'every'>
}

const pollMs = 5_000
/** Three missed updates. */
const presentMsMax = 35_000
const unseenMsMax = 120_000
/** A deployment does not reach both machines at the same moment. */
const differingUpdatesMax = 2

export function openStandbyWatch(parts: StandbyWatchParts): StandbyWatch {
  const { leader, takeover, clock: time = clock } = parts
  const own = { leader, ...(takeover && { takeover }) }
  // The file that exists at startup may be this process's own.
  let [last, changedMs, hasChanged] = [parts.read(), time.monotonicMs(), false]
  let differingUpdates = 0
  const poll = (): void => {
    const found = parts.read()
    if (!found || JSON.stringify(found) === JSON.stringify(last)) return
    ;[last, changedMs, hasChanged] = [found, time.monotonicMs(), true]
    const differs = found.configDigest !== undefined && found.configDigest !== parts.configDigest()
    differingUpdates = differs ? differingUpdates + 1 : 0
  }
  const timer = time.every(pollMs, poll)
  const unseenMs = (): number => time.monotonicMs() - changedMs
  return {
    status() {
      poll()
      return last && hasChanged && unseenMs() < presentMsMax
        ? { ...own, standby: { machine: last.machine, version: last.version } }
        : own
    },
    facts: () => ({
      unseenMs: unseenMs(),
      lastMachine: last?.machine,
      ...(differingUpdates > differingUpdatesMax && { hasOtherConfig: true }),
    }),
    stop: () => timer.stop(),
  }
}

export function checkStandby({
  standby,
  now,
}: HealthFacts): Omit<Finding, 'check' | 'severity'> | undefined {
  if (!standby) return undefined
  const { unseenMs, lastMachine, hasOtherConfig } = standby
  if (unseenMs < unseenMsMax) {
    if (!hasOtherConfig) return undefined
    return {
      text: `the config files of the standby ${lastMachine} differ from this machine's`,
      todo: 'deploy the same files on both machines, then run on each: gridnode config check',
      count: 1,
    }
  }
  const last = lastMachine === undefined ? '' : `; the last was ${lastMachine}`
  return {
    text: `no standby was seen for ${formatDuration(Math.round(unseenMs / 1_000))}${last}`,
    todo: 'start the daemon on the other machine: systemctl start gridnode',
    count: 1,
    sinceEpochMs: Math.round(now - unseenMs),
  }
}
