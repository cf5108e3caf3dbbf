// Gives a simulated machine a system clock that can be wrong and a monotonic clock that restarts at
// each boot. Its daemon reads both through the production site clock.

import { recordOf } from '../../../node/time/clock-record.ts'
import {
  openSiteClock,
  type ClockChange,
  type ClockRecord,
  type SiteClock,
} from '../../../node/time/site-clock.ts'
import { draft, type Tables } from '../../../protocol/base/tables.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import type { Machine } from './machine.ts'

/** Returns undefined for a machine whose daemon reads its skewed time directly. */
export function siteClockOf(
  machine: Machine,
  tables: Tables,
  changed: (change: ClockChange) => void,
): SiteClock | undefined {
  const { systemClock: clock, world, identity } = machine
  if (!clock) return undefined
  const uptimeMs = (): number => world.time.now() - clock.bootEpochMs
  return openSiteClock(clock.record ?? recordOf(draft<CoreTables>(tables)), {
    systemMs: () => world.time.now() + machine.skewMs + clock.errorMs,
    monotonicMs: uptimeMs,
    uptimeMs,
    boot: String(clock.bootEpochMs),
    peerTimes: () =>
      world
        .sites()
        .filter((site) => world.network.connected(identity.site, site))
        .flatMap((site) => world.machine(site)?.process?.clock?.now() ?? []),
    save: (record: ClockRecord) => void (clock.record = record),
    changed,
  })
}
